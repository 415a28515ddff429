// `moldau cluster repair` finds the unreadable offsets of a partition. On request, it replaces them with
// empty batches, so that the partition can be opened and consumed again.
//
// In a cluster, a partition is a series of rows in the PostgreSQL table `batches`. Each row covers a range of
// offsets, and its bytes are either in object storage or in the row itself.
//
// The command can run while brokers are running. After the repair, a leader that failed to open the partition
// succeeds at its next attempt.
//
// An unreadable row is rebuilt from its intact batches:
//
//   stored    [ batch ][ corrupt .......... ][ batch ]
//   rebuilt   [ batch ][empty][abort][empty ][ batch ]
//
// Empty batches replace the lost offsets, and consumers skip them. Lost abort markers are recreated, because
// a read_committed consumer discards a producer's records until it sees the marker.
//
// Invariants:
// - An outage is never mistaken for data loss. Data counts as lost only if its object is missing or its bytes
//   repeatedly fail verification.
// - A row is replaced only if it has not changed since it was examined.
// - No object is written or deleted.
// - A rebuilt row covers every offset of the original row exactly once.
// - Only batches that pass their checksum are kept.
import type { MetadataStore } from '@moldau/broker/metadata';
import {
  bucketRequiredError,
  checkStoreIdentity,
  MISSING_BUCKET,
  readStoreId,
  type Database,
  FencedSequencer,
  fetchVerifiedRow,
  type FollowedPartition,
  maskSeed,
  newObjectId,
  objectKey,
  openPostgresMetadataStore,
  packBySize,
  PostgresSequencer,
  type Queries,
  type RowLocation,
  type Sequencer,
  type Span,
  type Statement,
  type StoredRow,
  toggleMask,
} from '@moldau/broker/cluster-storage';
import { silentLogger } from '@moldau/broker/logger';
import {
  type AbortedTransaction,
  emptyBatches,
  LogError,
  plausibleBatchSize,
  recordsMaxTimestamp,
} from '@moldau/broker/storage';
import {
  BATCH_BASE_OFFSET_AT,
  BATCH_LEADER_EPOCH_AT,
  batchBaseOffset,
  batchLastOffset,
  batchLeaderEpoch,
  BatchVerifier,
  buildEndTransactionBatch,
} from '@moldau/protocol/records';
import { type Clock, type ObjectStore, ObjectStoreError, type Random } from '@moldau/runtime';

/** A range of offsets that includes both ends. */
interface InclusiveOffsetRange {
  readonly firstOffset: number;
  readonly lastOffset: number;
}

const ROW_LIMITS = { maxRows: 1000, maxBytes: 8 * 1024 * 1024 };
/**
 * The maximum size of a rebuilt row. It is small because the bytes are stored in PostgreSQL, where a row is
 * always read in full.
 */
const REBUILT_ROW_BYTES = 256 * 1024;

const statement = (text: string): Statement => ({ name: '', text });
/**
 * Locks the partition's entry in the `partitions` table. This blocks compaction, retention and the background
 * merging of rows in `batches`.
 */
const LOCK = statement(
  'select start_offset as start from partitions where id = $1 and not deleted for update',
);
const OVERLAPPING = statement(`
  select base_offset as "baseOffset", next_offset as "nextOffset", object_id as object, length from batches
  where partition_id = $1 and base_offset < $3 and next_offset > $2`);
const DELETE = statement('delete from batches where partition_id = $1 and base_offset = $2');
const INSERT = statement(`
  insert into batches (partition_id, base_offset, next_offset, max_timestamp, length, position, bytes, level)
  values ($1, $2, $3, $4, $5, 0, $6, $7)`);
const RESIZE = statement(
  'update partitions set removed_bytes = removed_bytes - $2, rows_from = least(rows_from, $3) where id = $1',
);

export interface ClusterRepairOptions {
  readonly database: Database;
  /** Undefined if the cluster uses no bucket. */
  readonly objects: ObjectStore | undefined;
  readonly clock: Clock;
  readonly random: Random;
  readonly topic: string;
  readonly partition: number;
  /** If true, the lost offsets are replaced with empty batches. If false, they are only reported. */
  readonly acceptDataLoss: boolean;
}

export interface LostOffsets extends InclusiveOffsetRange {
  readonly reason: string;
}

/**
 * Examines the partition, and repairs it if `acceptDataLoss` is set. After an error, it is safe to call this
 * again.
 *
 * @returns the lost offsets, or undefined if there is no such partition
 * @throws DatabaseError, MetadataError or ObjectStoreError
 */
export async function repairClusterPartition(
  options: ClusterRepairOptions,
): Promise<LostOffsets[] | undefined> {
  const { database, random, topic, partition } = options;
  // Make sure that the bucket belongs to this cluster. In the wrong bucket, every object would look lost.
  const storeId = await readStoreId(database);
  if (storeId !== undefined) {
    if (options.objects === undefined) throw bucketRequiredError(database.name);
    await checkStoreIdentity(database, options.objects, storeId);
  }
  const metadata = await openPostgresMetadataStore({ ...options, logger: silentLogger(), onFatal: () => {} });
  const tables = new PostgresSequencer(database);
  try {
    const topicId = metadata.image.topics.get(topic)?.id;
    const sequencer = new FencedSequencer(tables, newObjectId(random));
    // The rows in `batches` must cover all offsets.
    await sequencer.materializer.materializeAll();
    const [partitionState] = topicId === undefined ? [] : await sequencer.describe([{ topicId, partition }]);
    if (partitionState === undefined) return undefined;
    const lost = await repairRows(options, sequencer, partitionState);
    if (options.acceptDataLoss && lost.length > 0) await bumpLeaderEpoch(metadata, topic, partition);
    return lost;
  } finally {
    tables.close();
    await metadata.close();
  }
}

export interface UnreadableRow {
  /** The partition's `id` in the PostgreSQL table `partitions`, called `logId` elsewhere in this file. */
  readonly partition: number;
  readonly row: Span & Pick<RowLocation, 'object'>;
  /** The row's bytes, as they are stored. Empty if the object is missing. */
  readonly bytes: Uint8Array;
  /** The leader epoch of the last batch before the row. */
  readonly leaderEpoch: number;
  /** Aborted transactions whose markers are in the row, in offset order. */
  readonly aborted: readonly AbortedTransaction[];
}

export interface SalvagedRow {
  readonly batches: readonly Uint8Array[];
  readonly lost: readonly InclusiveOffsetRange[];
}

/** Rebuilds an unreadable row from its intact batches. */
export function salvageRow(unreadable: UnreadableRow): SalvagedRow {
  const { row, aborted } = unreadable;
  const batches: Uint8Array[] = [];
  const lost: InclusiveOffsetRange[] = [];
  let { leaderEpoch } = unreadable;
  let next = row.baseOffset;
  const fillWithEmpty = (end: number): void => {
    for (const { bytes } of emptyBatches(next, end, leaderEpoch)) batches.push(bytes);
    next = end;
  };
  const fill = (end: number, isLost: boolean): void => {
    if (end === next) return;
    if (isLost) lost.push({ firstOffset: next, lastOffset: end - 1 });
    for (const { lastOffset, producerId } of aborted) {
      if (lastOffset < next || lastOffset >= end) continue;
      fillWithEmpty(lastOffset);
      batches.push(abortMarker(lastOffset, producerId, leaderEpoch, Math.abs(row.maxTimestamp)));
      next += 1;
    }
    fillWithEmpty(end);
  };
  let position = 0;
  for (const { at, batch } of intactBatches(unreadable)) {
    // An offset gap means data loss only if bytes were skipped before this batch. Otherwise compaction left
    // the gap.
    fill(batchBaseOffset(batch, 0), at > position);
    batches.push(batch);
    leaderEpoch = batchLeaderEpoch(batch, 0);
    next = batchLastOffset(batch, 0) + 1;
    position = at + batch.length;
  }
  fill(row.nextOffset, position === 0 || position < row.length);
  return { batches, lost };
}

function* intactBatches({
  partition,
  row,
  bytes,
}: UnreadableRow): Generator<{ at: number; batch: Uint8Array }> {
  const seed = row.object === undefined ? undefined : maskSeed(row.object, partition);
  let next = row.baseOffset;
  for (let at = 0; at < bytes.length;) {
    const size = plausibleBatchSize(bytes, at, next) ?? Infinity;
    const fits = at + size <= bytes.length && batchLastOffset(bytes, at) < row.nextOffset;
    const batch = fits ? Buffer.from(bytes.subarray(at, at + size)) : undefined;
    if (batch !== undefined && seed !== undefined) toggleMask(batch, 0, seed);
    // If `seed` is defined, the stored CRC is masked: it is XORed with a hash of the object id, partition and
    // base offset. A valid masked CRC therefore also confirms the base offset. A plain CRC does not cover the
    // base offset, so without a seed we trust only the contiguous batches at the start of the row.
    const isOffsetTrusted = batch !== undefined && (seed !== undefined || batchBaseOffset(batch, 0) === next);
    if (isOffsetTrusted && new BatchVerifier(batch).hasValidCrc(0)) {
      yield { at, batch };
      next = batchLastOffset(batch, 0) + 1;
      at += size;
    } else if (seed === undefined) return;
    else at += 1;
  }
}

function abortMarker(offset: number, producerId: number, leaderEpoch: number, timestamp: number): Uint8Array {
  // The coordinator epoch and the producer epoch are placeholders. Every aborted transaction that the
  // database lists is older than the latest producer snapshot, so no leader replays this marker to rebuild
  // producer state.
  const marker = { type: 'abort', coordinatorEpoch: 0, producerId, producerEpoch: 0, timestamp } as const;
  const batch = Buffer.from(buildEndTransactionBatch(marker));
  batch.writeBigInt64BE(BigInt(offset), BATCH_BASE_OFFSET_AT);
  batch.writeInt32BE(leaderEpoch, BATCH_LEADER_EPOCH_AT);
  return batch;
}

async function repairRows(
  options: ClusterRepairOptions,
  sequencer: Sequencer,
  partitionState: FollowedPartition,
): Promise<LostOffsets[]> {
  const { database, objects = MISSING_BUCKET, acceptDataLoss } = options;
  const { logId, snapshot } = partitionState;
  const lost: LostOffsets[] = [];
  let leaderEpoch = 0;
  for await (const row of listRows(sequencer, partitionState)) {
    const result = await examineRow(objects, logId, row);
    if (result.reason === undefined) {
      leaderEpoch = result.lastEpoch ?? leaderEpoch;
      continue;
    }
    const { bytes, reason } = result;
    const snapshotEpoch = snapshot?.epochs.findLast(({ startOffset }) => startOffset <= row.baseOffset);
    leaderEpoch = Math.max(leaderEpoch, snapshotEpoch?.epoch ?? 0);
    const aborted = await sequencer.aborted(logId, row.baseOffset, row.nextOffset, Number.MAX_SAFE_INTEGER);
    const salvaged = salvageRow({ partition: logId, row, bytes, leaderEpoch, aborted });
    const isCurrent = await database.transaction(async (queries) => {
      if (!(await lockIfUnchanged(queries, logId, row))) return false;
      if (acceptDataLoss) await replaceRow(queries, logId, row, salvaged.batches);
      return true;
    });
    if (isCurrent) lost.push(...salvaged.lost.map((range) => ({ ...range, reason })));
    leaderEpoch = batchLeaderEpoch(salvaged.batches.at(-1)!, 0);
  }
  return lost;
}

/**
 * Yields all rows of the partition in offset order. A range of offsets that no row covers is yielded as a
 * placeholder with neither an object nor bytes.
 */
async function* listRows(sequencer: Sequencer, partitionState: FollowedPartition): AsyncGenerator<StoredRow> {
  const none = { object: undefined, bytes: undefined, parts: undefined, position: 0, length: 0 };
  const gap = (baseOffset: number, nextOffset: number): StoredRow =>
    ({ ...none, baseOffset, nextOffset, maxTimestamp: -1, level: 0 }) as const;
  for (let offset = partitionState.startOffset; offset < partitionState.nextOffset;) {
    const rows = await sequencer.rows(partitionState.logId, offset, ROW_LIMITS);
    if (rows.length === 0) {
      yield gap(offset, partitionState.nextOffset);
      return;
    }
    for (const row of rows) {
      if (row.baseOffset > offset) yield gap(offset, row.baseOffset);
      yield row;
      offset = row.nextOffset;
    }
  }
}

type RowCheckResult =
  | { readonly reason: undefined; readonly lastEpoch: number | undefined }
  | { readonly reason: string; readonly bytes: Uint8Array };

async function examineRow(objects: ObjectStore, logId: number, row: StoredRow): Promise<RowCheckResult> {
  const { object, position: start, length } = row;
  const noBytes = new Uint8Array();
  if (object === undefined && row.bytes === undefined)
    return { reason: 'no row in PostgreSQL', bytes: noBytes };
  try {
    const { bytes, starts } = await fetchVerifiedRow({ objects }, logId, row, row.bytes);
    const last = starts.at(-1);
    return { reason: undefined, lastEpoch: last === undefined ? undefined : batchLeaderEpoch(bytes, last) };
  } catch (error) {
    if (error instanceof ObjectStoreError && error.code === 'NOT_FOUND')
      return { reason: `object ${objectKey(object!)} is missing`, bytes: noBytes };
    if (!(error instanceof LogError)) throw error;
    if (object === undefined) return { reason: 'the row in PostgreSQL is corrupt', bytes: row.bytes! };
    const bytes = await objects.get(objectKey(object), { start, length });
    return { reason: `object ${objectKey(object)} is corrupt`, bytes };
  }
}

async function lockIfUnchanged(queries: Queries, logId: number, row: StoredRow): Promise<boolean> {
  const [locked] = await queries.query<{ start: number }>(LOCK, [logId]);
  if (locked === undefined || locked.start >= row.nextOffset) return false;
  type Current = Pick<StoredRow, 'baseOffset' | 'nextOffset' | 'length'> & { object: string | null };
  const [current] = await queries.query<Current>(OVERLAPPING, [logId, row.baseOffset, row.nextOffset]);
  if (current === undefined) return row.length === 0;
  const { baseOffset, nextOffset, length, object } = current;
  const isSameRange = baseOffset === row.baseOffset && nextOffset === row.nextOffset;
  return isSameRange && length === row.length && (object ?? undefined) === row.object;
}

async function replaceRow(
  queries: Queries,
  logId: number,
  row: StoredRow,
  batches: readonly Uint8Array[],
): Promise<void> {
  await queries.query(DELETE, [logId, row.baseOffset]);
  let addedBytes = -row.length;
  for (const group of packBySize(batches, REBUILT_ROW_BYTES)) {
    const bytes = Buffer.concat(group);
    const maxTimestamp = group.reduce((max, batch) => Math.max(max, recordsMaxTimestamp(batch, 0)), -1);
    await queries.query(INSERT, [
      logId,
      batchBaseOffset(bytes, 0),
      batchLastOffset(group.at(-1)!, 0) + 1,
      // If no batch has a timestamp, keep the old row's time, from which retention counts.
      maxTimestamp >= 0 ? maxTimestamp : row.maxTimestamp,
      bytes.length,
      bytes,
      row.level,
    ]);
    addedBytes += bytes.length;
  }
  await queries.query(RESIZE, [logId, addedBytes, row.baseOffset]);
}

/**
 * Bumps the leader epoch. This makes the leader reload the partition's size, and resume row merges and
 * compaction.
 */
function bumpLeaderEpoch(metadata: MetadataStore, topic: string, partition: number): Promise<void> {
  return metadata.propose((image) => {
    const before = image.topics.get(topic)?.partitions[partition];
    if (before === undefined) return { changes: [], response: undefined };
    const state = { ...before, leaderEpoch: before.leaderEpoch + 1 };
    return { changes: [{ kind: 'partition-changed', topic, partition, state }], response: undefined };
  });
}
