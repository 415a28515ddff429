// `moldau cluster takeover`: makes a restored, copied or stale database the owner of its bucket prefix.
//
//   assess --> block the database --> fence the old owner --> raise epochs --> adopt orphans --> unblock
//
// Invariants:
//   - Nothing changes unless the takeover is lossless or the caller accepts the loss.
//   - The database stays blocked until the last step, so an interrupted takeover can only be repeated.
import { sleep } from '@moldau/primitives';
import type { ObjectStore } from '@moldau/runtime';
import {
  assessTakeover,
  checkStoreIdentity,
  claimBucket,
  classifySessions,
  type Database,
  endSessions,
  Generations,
  type LogEnd,
  type LostRange,
  migrate,
  otherClusters,
  partitionKey,
  PostgresOwnership,
  type Statement,
} from '@moldau/broker/cluster-storage';
import type { MetadataChange, MetadataImage } from '@moldau/broker/metadata';
import type { RecoveryContext } from './open-recovery.ts';
import { listLogObjects } from './verify.ts';

/** Covers the leader changes that the old cluster made after it last listed its epochs in the bucket. */
const EPOCH_MARGIN = 1000;
/** More producer ids than a cluster allocates during one generation. */
const PRODUCER_IDS_PER_GENERATION = 2 ** 20;
/** The old brokers check the bucket once per interval. */
const FENCING_INTERVALS = 2;

const ADOPT: Statement = {
  name: '',
  text: `
    with adopted as (
      insert into objects (id, state) select unnest($1::uuid[]), 'doomed' on conflict do nothing returning 1
    )
    select count(*) as count from adopted`,
};

export interface TakeoverReport {
  /**
   * - `done`: the database now owns the bucket.
   * - `already-owner`: it already did. Nothing was changed.
   * - `needs-acceptance`: records are or may be lost. Nothing was changed.
   * - `in-use`: brokers are running on this database. Nothing was changed.
   */
  readonly outcome: 'done' | 'already-owner' | 'needs-acceptance' | 'in-use';
  readonly databaseGeneration: number;
  readonly bucketGeneration: number;
  /** True if the old cluster was shut down and the database has everything up to that shutdown. */
  readonly lossless: boolean;
  /** Lower bounds: the old cluster may have acknowledged more in its last seconds. */
  readonly lost: readonly LostRange[];
  /** Hosts of the brokers that are running on this database. */
  readonly runningHosts: readonly string[];
  /** Objects that only the old cluster referenced. They are deleted after the grace period. */
  readonly orphanedObjects: number;
}

/** @throws DatabaseError, ObjectStoreError, MetadataError (rejects) */
export async function takeOver(context: RecoveryContext, acceptDataLoss: boolean): Promise<TakeoverReport> {
  const { database, objects, metadata, storeId, clock, random } = context;
  await migrate(database);
  await checkStoreIdentity(database, objects);
  const tables = new PostgresOwnership(database);
  const generations = new Generations(objects, storeId);
  // Brokers that are still stopping add to the list of lost offsets, so this wait comes first.
  const { live, inherited } = await classifySessions(database, clock);
  const { state, head, isOwner, isLossless, lost, known } = await assessTakeover(tables, generations);
  const report = {
    databaseGeneration: state.generation,
    bucketGeneration: head?.generation ?? 0,
    lossless: isOwner || isLossless,
    lost: (isOwner ? [] : lost).map((range) => ({
      ...range,
      topic: range.topic ?? metadata.image.topicNamesById.get(range.topicId),
    })),
    runningHosts: [...new Set(live.map(({ host }) => host))],
    orphanedObjects: 0,
  };
  if (isOwner) return { ...report, outcome: 'already-owner' };
  if (live.length > 0) return { ...report, outcome: 'in-use' };
  if (!isLossless && !acceptDataLoss) return { ...report, outcome: 'needs-acceptance' };

  await tables.block(state, 'takeover', []);
  const { generation, token } = await claimBucket(tables, generations, random);
  await endSessions(metadata, inherited);
  await metadata.propose((image) => ({ changes: skipAhead(image, known, generation), response: undefined }));
  // Safety does not depend on this wait. It lets the old brokers exit before their objects are listed.
  if (head?.idle === false) await sleep(clock, FENCING_INTERVALS * head.intervalMs);
  const isShared = (await otherClusters(objects, storeId)).length > 0;
  const orphanedObjects = isShared ? 0 : await adoptOrphans(database, objects);
  await tables.finishTakeover(generation, token);
  return { ...report, orphanedObjects, outcome: 'done' };
}

/**
 * Moves leader epochs and producer ids past everything that the old cluster gave to clients. A higher epoch
 * makes consumers check for truncation (KIP-320). A reused producer id would make the broker drop a new
 * producer's records as duplicates of an old producer's.
 */
function skipAhead(
  image: MetadataImage,
  known: ReadonlyMap<string, LogEnd>,
  generation: number,
): MetadataChange[] {
  const changes: MetadataChange[] = [];
  for (const { name: topic, id: topicId, partitions } of image.topics.values()) {
    for (const [partition, state] of partitions.entries()) {
      const oldEpoch = known.get(partitionKey({ topicId, partition }))?.leaderEpoch ?? 0;
      const leaderEpoch = Math.max(state.leaderEpoch, oldEpoch) + EPOCH_MARGIN;
      changes.push({ kind: 'partition-changed', topic, partition, state: { ...state, leaderEpoch } });
    }
  }
  const floor = Math.max(image.nextProducerId, generation * PRODUCER_IDS_PER_GENERATION);
  return [...changes, { kind: 'producer-ids-allocated', next: floor + PRODUCER_IDS_PER_GENERATION }];
}

/** Marks the objects that have no row for deletion. Otherwise they would stay in the bucket forever. */
async function adoptOrphans(database: Database, objects: ObjectStore): Promise<number> {
  let count = 0;
  for await (const page of listLogObjects(objects)) {
    const [adopted] = await database.query<{ count: number }>(ADOPT, [page.map(({ id }) => id)]);
    count += adopted?.count ?? 0;
  }
  return count;
}
