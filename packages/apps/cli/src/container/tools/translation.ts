// Describes how a command line of one of Kafka's scripts becomes `moldau` commands.
import type { ParseArgsOptionsConfig } from 'node:util';

/** The parsed options. A flag has the value `['true']`. */
export type Values = Readonly<Record<string, readonly string[] | undefined>>;

export interface Invocation {
  readonly argv: readonly string[];
  /** Variables that hold passwords, which must not be arguments. */
  readonly environment?: Readonly<Record<string, string>>;
}

export interface Translation {
  /** The flag or subcommand that selects this translation. Undefined if the script has only one action. */
  readonly action?: string;
  /** The supported options, besides those for the connection. */
  readonly options: ParseArgsOptionsConfig;
  /** The number of positional arguments. Default: 0. */
  readonly positionals?: number;
  /** @throws CommandFailure if the options have no equivalent */
  translate(values: Values, positionals: readonly string[]): readonly Invocation[];
}

/** Declares options that take a value, and flags. */
export function declareOptions(
  withValue: readonly string[],
  flags: readonly string[] = [],
): ParseArgsOptionsConfig {
  return Object.fromEntries([
    ...withValue.map((name) => [name, { type: 'string' }] as const),
    ...flags.map((name) => [name, { type: 'boolean' }] as const),
  ]);
}
