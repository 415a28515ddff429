// `moldau takeover --cluster`: continues the cluster on a database that can lack acknowledged records.
//
// After a failover of PostgreSQL, only some partitions may be in doubt. The command then brings those back,
// while the brokers run. A restored, copied or blocked database needs a whole takeover:
//
//   assess --> block the database --> fence the old owner --> raise epochs --> mark orphans --> unblock
//
// Only one database is allowed to own a bucket prefix. The owner proves its ownership by periodically writing
// a "revision" to the bucket, which is a numbered object that can also list end offsets. "The old cluster"
// is the previous owner. Without a bucket, nothing can fence it, and there are no orphans.
//
// Blocking the database keeps brokers from starting on it. Orphans are objects that this database does not
// reference.
//
// Invariants:
// - Nothing changes unless the takeover is lossless or the caller accepts the loss.
// - The database stays blocked until the last step. After an interruption, the takeover must be run again
//   before brokers can start.
import { forEachConcurrent, sleep } from '@moldau/primitives';
import {
  acceptLoss,
  assessTakeover,
  checkStoreIdentity,
  claimBucket,
  classifySessions,
  createRecord,
  endSessions,
  Revisions,
  type LostRange,
  otherClusters,
  type PartitionKey,
  PostgresOwnership,
  type Statement,
} from '@moldau/broker/cluster-storage';
import { isFullCopy, type MetadataImage, NewHistory, planTakeover } from '@moldau/broker/metadata';
import { type RecoveryContext, requireBucket } from './open-recovery.ts';
import { retryingStorage } from './retrying-storage.ts';
import { listLogObjects } from './verify.ts';

/**
 * How long to wait for the old cluster's brokers to notice the takeover, as a multiple of the interval
 * between two revisions. Those brokers check the bucket once per interval.
 */
const FENCING_INTERVALS = 2;

/** The first characters of object IDs. A large bucket is listed faster in concurrent parts. */
const ID_PREFIXES = '0123456789abcdef'.split('');

const MARK_ORPHANS: Statement = {
  name: '',
  text: `
    with adopted as (
      insert into objects (id, state) select unnest($1::uuid[]), 'doomed' on conflict do nothing returning 1
    )
    select count(*) as count from adopted`,
};

export interface TakeoverReport {
  /**
   * The result of the takeover:
   * - `done`: the database is now the cluster's.
   * - `accepted`: the database already was the cluster's, and its partitions in doubt are served again.
   * - `already-owner`: the database already was the cluster's. Only the owner epoch was raised.
   * - `full-copy`: the cluster has a full mirror, which its broker must end. Nothing was changed.
   * - `dry-run`: nothing was changed.
   * - `needs-acceptance`: the takeover would or might lose records, and the caller did not accept data loss.
   *   Nothing was changed.
   * - `in-use`: brokers are running on this database. Nothing was changed.
   */
  readonly outcome:
    | 'done'
    | 'accepted'
    | 'dry-run'
    | 'already-owner'
    | 'full-copy'
    | 'needs-acceptance'
    | 'in-use';
  /** False if the cluster uses no bucket, so that the takeover cannot stop the old cluster. */
  readonly hasBucket: boolean;
  /**
   * About when the database was copied, in ms since the Unix epoch. Undefined unless it is a copy of a
   * running cluster.
   */
  readonly copiedAtMs: number | undefined;
  /** The partitions that are offline because a failover may have lost their records, as `topic-index`. */
  readonly inDoubt: readonly string[];
  /**
   * True if the takeover loses no records. That is the case if the database already is the cluster's and no
   * partition is in doubt, or if the old cluster has shut down and the database has all of its records.
   */
  readonly lossless: boolean;
  /**
   * The offsets that the old cluster acknowledged but this database lacks. The list can be incomplete,
   * because the old cluster might have acknowledged more records in its last seconds.
   */
  readonly lost: readonly LostRange[];
  /** Hosts of the brokers that are running on this database. */
  readonly runningHosts: readonly string[];
  /**
   * The number of objects that the takeover marked for deletion because this database does not reference
   * them. They are deleted after a grace period. No objects are marked if another cluster shares the bucket
   * prefix.
   */
  readonly orphanedObjects: number;
}

/**
 * Performs the takeover, unless the report's `outcome` says otherwise.
 *
 * @throws DatabaseError, ObjectStoreError or MetadataError
 */
export async function takeOver(
  context: RecoveryContext,
  acceptDataLoss: boolean,
  dryRun = false,
): Promise<TakeoverReport> {
  const { database, metadata, objects, storeId, clock, random } = context;
  const tables = new PostgresOwnership(database);
  if (objects !== undefined) await checkStoreIdentity(database, objects, storeId!);
  const revisions = objects && new Revisions(objects, storeId!);
  // classifySessions() waits until each broker has renewed its lease or let it expire. Do that before the
  // assessment, because brokers that are still stopping can add to the lost offsets.
  const { live, inherited } = await classifySessions(database, clock);
  const { seen, head, isOwner, isLossless, lost } = await assessTakeover(tables, revisions);
  // Running brokers have checked the database against the bucket, so the command does not need it.
  const onlyDoubts = seen.doubts.length > 0 && (live.length > 0 ? seen.blocked === null : isOwner);
  const bucket = onlyDoubts && live.length > 0 ? undefined : requireBucket(context);
  const report = {
    hasBucket: storeId !== undefined,
    copiedAtMs:
      isOwner || onlyDoubts || live.length > 0 || inherited.length === 0 ? undefined : seen.lastUsedAtMs,
    inDoubt: namePartitions(seen.doubts, metadata.image),
    lossless: seen.doubts.length === 0 && (isOwner || isLossless),
    lost: (isOwner && !onlyDoubts ? [] : lost)
      .map((range) => ({
        ...range,
        topic: range.topic ?? metadata.image.topicNamesById.get(range.topicId),
      }))
      .sort(
        (a, b) => (a.topic ?? a.topicId).localeCompare(b.topic ?? b.topicId) || a.partition - b.partition,
      ),
    runningHosts: [...new Set(live.map(({ host }) => host))],
    orphanedObjects: 0,
  };
  if (isOwner && !onlyDoubts) {
    if (isFullCopy(metadata.image)) return { ...report, outcome: 'full-copy' };
    // Sinks follow a log that a repair has shortened only at a higher epoch.
    if (!dryRun)
      await metadata.propose((image) => ({
        changes: planTakeover(image, clock.now()),
        response: undefined,
      }));
    return { ...report, outcome: 'already-owner' };
  }
  if (dryRun) return { ...report, outcome: 'dry-run' };
  if (live.length > 0 && !onlyDoubts) return { ...report, outcome: 'in-use' };
  if (!report.lossless && !acceptDataLoss) return { ...report, outcome: 'needs-acceptance' };
  if (onlyDoubts) {
    await acceptLoss(metadata, seen.doubts, clock.now());
    return { ...report, outcome: 'accepted' };
  }

  await tables.block(seen, 'takeover', []);
  const claim = revisions && (await claimBucket(tables, revisions, random));
  await endSessions(metadata, inherited);
  // A higher leader epoch makes consumers check for truncation (KIP-320). A reused producer id would make the
  // broker drop a new producer's records as duplicates of an old producer's.
  const history = new NewHistory(clock.now(), clock.now());
  await metadata.propose((image) => ({
    changes: [...history.planMetadataChanges(image), ...planTakeover(image, clock.now())],
    response: undefined,
  }));
  // Give the old cluster's brokers time to exit, so that the search for orphans below also finds the last
  // objects that they wrote. Safety does not depend on this wait.
  if (head?.idle === false) await sleep(clock, FENCING_INTERVALS * head.intervalMs);
  const isOnlyUser =
    bucket !== undefined && (await otherClusters(bucket.objects, bucket.storeId)).length === 0;
  const orphanedObjects = isOnlyUser ? await markOrphansForDeletion(context) : 0;
  await tables.finishTakeover(createRecord(seen), claim);
  return { ...report, orphanedObjects, outcome: 'done' };
}

/** The user's topics come first, because the command shows only the start of the list. */
function namePartitions(partitions: readonly PartitionKey[], { topicNamesById }: MetadataImage): string[] {
  return partitions
    .map(({ topicId, partition }) => `${topicNamesById.get(topicId) ?? topicId}-${partition}`)
    .sort(
      (a, b) =>
        Number(a.startsWith('_')) - Number(b.startsWith('_')) || a.localeCompare(b, 'en', { numeric: true }),
    );
}

/**
 * Marks for deletion every object that the database does not know. Otherwise those objects would stay in the
 * bucket forever. Returns the number of marked objects.
 */
async function markOrphansForDeletion(context: RecoveryContext): Promise<number> {
  const { database, objects } = retryingStorage(context);
  let count = 0;
  await forEachConcurrent(ID_PREFIXES, ID_PREFIXES.length, async (prefix) => {
    for await (const page of listLogObjects(objects, prefix)) {
      const [marked] = await database.query<{ count: number }>(MARK_ORPHANS, [page.map(({ id }) => id)]);
      count += marked?.count ?? 0;
    }
  });
  return count;
}
