// Migrates a cluster's PostgreSQL schema, its rows and its metadata to today's version.
//
//   wait until the old processes have stopped --> copy objects (only from version 8) --> lock all tables
//     --> 8 to 14 --> 14 to 17 --> 17 to 20 --> metadata
//
// The broker opens the transaction, records the new version and commits.
//
// Invariants:
// - Everything that an earlier release reads changes in that one transaction. The bucket only gains objects.
//   After an interruption, both releases therefore open the cluster.
// - No process of an earlier release keeps its session, and none can begin one afterwards.
import { sleep } from '@moldau/primitives';
import { type ClusterContext, ClusterMigrationError, startTask } from './cluster-context.ts';
import { migrateClusterMetadata } from './cluster-metadata.ts';
import { from8 } from './from-8.ts';
import { from14 } from './from-14.ts';
import { from17, readSecretsKey } from './from-17.ts';
import { copyUnmaskedObjects } from './unmasked-objects.ts';

const POLL_MS = 250;
/** The clock of a restored database can lag, which makes leases look longer than they are. */
const MAX_LEASE_WAIT_MS = 60_000;

/** The transaction waits for the bucket. The limit frees its locks if this machine fails meanwhile. */
const ALLOW_IDLE = `set local idle_in_transaction_session_timeout = '10min'`;

const LOCK_TABLES = `
  do $$ begin
    execute (select 'lock table ' || string_agg(oid::regclass::text, ', ' order by oid) from pg_class
      where relnamespace = (select relnamespace from pg_class where oid = 'migrations'::regclass)
        and relname in ('partitions', 'objects', 'batches', 'snapshots', 'metadata', 'changes', 'metadata_snapshot',
          'sessions', 'broker_ids', 'writers', 'journal', 'ownership', 'grace_restarts', 'identity'));
  end $$`;

/**
 * A process that was paused or cut off could still renew its expired lease. Without its session, it tries to
 * begin a new one, and exits. The rows stay, because their eviction removes their brokers from the metadata.
 */
const REVOKE_SESSIONS = `update sessions set id = 'migrated ' || id`;

interface Session {
  readonly id: string;
  readonly host: string;
  readonly renewals: number;
  readonly hasExpired: boolean;
}

/**
 * @param version the stored version, which is lower than the broker's
 * @throws ClusterMigrationError, ObjectStoreError, or the error of a query
 */
export async function migrateCluster(context: ClusterContext, version: number): Promise<void> {
  if (!(version >= 8 && version <= 14) && version !== 17)
    throw new ClusterMigrationError(
      'UNRELEASED_SCHEMA',
      `The cluster's schema has version ${version}, which no release has written. Nothing was changed. Use ` +
        'the build that wrote it, and mirror its topics into a new cluster.',
    );
  const { query } = context;
  await query(ALLOW_IDLE);
  const stopped = await waitUntilStopped(context);
  if (version <= 14) await copyUnmaskedObjects(context);
  await query(LOCK_TABLES);
  throwIfRenewed(stopped, await listSessions(context));
  if (version < 14) await from8(context, version);
  if (version <= 14) await from14(context);
  const secretsKey = await readSecretsKey(context);
  await from17(context, secretsKey);
  await migrateClusterMetadata(context, version <= 14 ? 1 : 2, secretsKey);
  await query(REVOKE_SESSIONS);
}

/** The lease of a killed process still lasts for some seconds. Only a renewal shows that a process runs. */
async function waitUntilStopped(context: ClusterContext): Promise<readonly Session[]> {
  const { clock } = context;
  const deadlineMs = clock.monotonic() + MAX_LEASE_WAIT_MS;
  const first = await listSessions(context);
  const hasLease = ({ hasExpired }: Session): boolean => !hasExpired;
  if (first.some(hasLease)) startTask(context, 'wait for the leases of the old processes to expire');
  for (let sessions = first; sessions.some(hasLease) && clock.monotonic() < deadlineMs;) {
    await sleep(clock, POLL_MS);
    sessions = await listSessions(context);
    throwIfRenewed(first, sessions);
  }
  return first;
}

function listSessions({ query }: ClusterContext): Promise<readonly Session[]> {
  return query('select id, host, renewals, lease_end < clock_timestamp() as "hasExpired" from sessions');
}

function throwIfRenewed(before: readonly Session[], after: readonly Session[]): void {
  const counts = new Map(before.map(({ id, renewals }) => [id, renewals]));
  if (after.every(({ id, renewals }) => renewals === counts.get(id))) return;
  const hosts = new Set(after.filter(({ hasExpired }) => !hasExpired).map(({ host }) => host));
  throw new ClusterMigrationError(
    'PROCESSES_RUNNING',
    `An earlier version of Moldau still runs this cluster, on ${[...hosts].sort().join(', ')}, and cannot ` +
      'run together with this one. Nothing was changed. Stop all processes of the cluster, and then start ' +
      'them with this version.',
  );
}
