// Exit codes that scripts can rely on. docs/reference/cli.md has the same table for users.

export const EXIT = {
  /** Everything succeeded. */
  ok: 0,
  /** The operation failed or was rejected. The error is on stderr. */
  failed: 1,
  /** Invalid arguments, options, profile or input file, or a missing `--yes`. Nothing was attempted. */
  usage: 2,
  /** The named topic, group, profile or other resource does not exist. */
  notFound: 3,
  /** Some items succeeded and some failed, or a user kept another password. stderr lists the failures. */
  partial: 4,
  /** No broker or schema registry was reachable, or authentication failed. */
  unreachable: 5,
  /**
   * A requested check failed: `apply --dry-run` found changes to make, `groups lag --max` found too
   * much lag, `schemas check` found an incompatibility, or `schemas diff --exit-code` or `cdc verify` found a
   * difference.
   */
  different: 6,
  /** Interrupted by Ctrl-C (128 + SIGINT, by shell convention). */
  interrupted: 130,
} as const;

export type ExitCode = (typeof EXIT)[keyof typeof EXIT];
