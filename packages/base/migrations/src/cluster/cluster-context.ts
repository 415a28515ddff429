// What the steps of a cluster's migration receive from the broker, and how they fail.
import type { Clock, ObjectStore, Random } from '@moldau/runtime';

/** Runs SQL. A text without values may have several statements. `bigint` columns become numbers. */
export type Query = <Row extends object>(
  text: string,
  values?: readonly (null | number | string | Uint8Array | readonly (number | string)[])[],
) => Promise<readonly Row[]>;

export interface ClusterContext {
  /** Runs in the migration's transaction, which holds the lock that every starting process takes. */
  readonly query: Query;
  /** Runs on another connection, and commits at once. */
  readonly commit: Query;
  /** The cluster's bucket. The broker has checked that the cluster is registered in it. */
  readonly objects: ObjectStore;
  /** Encrypts the secrets key with `password.encoder.secret`, if the broker has one. */
  readonly encryptKey: (base64: string) => string;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Record<'info' | 'warn', (details: Record<string, unknown>, message: string) => void>;
}

/** The migration cannot run. The earlier release still opens the database. */
export class ClusterMigrationError extends Error {
  override readonly name = 'ClusterMigrationError';
  readonly code: 'PROCESSES_RUNNING' | 'UNRELEASED_SCHEMA' | 'KEY_LOST';

  constructor(code: ClusterMigrationError['code'], message: string) {
    super(message);
    this.code = code;
  }
}

const PROGRESS_INTERVAL_MS = 5000;

/** Logs the start of a task. The returned function logs how many items are done, every few seconds. */
export function startTask(
  { clock, logger }: Pick<ClusterContext, 'clock' | 'logger'>,
  task: string,
  total?: number,
): (done: number) => void {
  let loggedAtMs = -Infinity;
  const report = (done?: number): void => {
    if (clock.monotonic() - loggedAtMs < PROGRESS_INTERVAL_MS) return;
    loggedAtMs = clock.monotonic();
    logger.info({ event: 'cluster.migration_progress', task, done, total }, 'migrating the cluster');
  };
  report();
  return report;
}
