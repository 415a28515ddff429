// The storage interface. The rest of the broker uses these types and does not depend on the storage engine.
//
//   log start offset          durable end offset         end offset
//        |                           |                        |
//   .....[ durable, readable ........][ appended, in memory ..)
//
// A log treats record batches (format v2) as opaque bytes and reads only their 61-byte header. Before
// appending, the caller validates each batch and sets its base offset, leader epoch and timestamps.
//
// Invariants:
// - Appended batches have contiguous offsets. Only compaction creates gaps.
// - `LogObserver.durable` is called only after the data below that offset would survive a power failure. The
//   durable offset of an open log never decreases.
// - A failed group commit discards all non-durable batches of every partition in the group and calls
//   `LogObserver.discarded`. Discarded batches are never read or reported as written.
// - `read` never returns data at or above the durable end offset.
import type { PostgresLoad } from '../instrumentation/health/health-report.ts';
import type { AbortedTransaction } from './aborted-transaction.ts';
import type { PooledBuffer } from './buffer-pool.ts';

/**
 * Identifies a partition. The topic name determines the directory. The topic ID distinguishes a recreated
 * topic with the same name.
 */
export interface PartitionId {
  readonly topic: string;
  /** 16 bytes as base64url. */
  readonly topicId: string;
  readonly partition: number;
  /** Set for a deleted topic that can be undeleted. Its name can belong to another topic. */
  readonly isDeleted?: true;
}

/** A record batch that is ready to be stored unchanged. */
export interface AppendedBatch {
  /**
   * The entire batch, including the header. The log does not copy these bytes. If `memory` is set, they must
   * not change until the log releases that buffer. Otherwise they must never change.
   */
  readonly bytes: Uint8Array;
  /** The pooled buffer that backs `bytes`, if any. The log retains it while the batch is in memory. */
  readonly memory?: PooledBuffer | undefined;
  readonly baseOffset: number;
  readonly lastOffset: number;
  readonly leaderEpoch: number;
  /** Milliseconds since the Unix epoch, or -1 if no record has a timestamp. */
  readonly maxTimestamp: number;
}

export interface LogSlice {
  /** Complete batches in offset order. Empty if there is no data at the requested offset. */
  readonly buffers: readonly Uint8Array[];
  readonly byteLength: number;
  /**
   * The pooled buffers that back `buffers`, retained on behalf of the reader. The reader should release each
   * one after use. A buffer that is never released is garbage collected instead of being reused.
   */
  readonly memory?: readonly PooledBuffer[] | undefined;
}

export interface ReadLimits {
  /** The read stops before the batch that would exceed this size. */
  readonly maxBytes: number;
  /** If true, the first batch is returned even if it exceeds `maxBytes`. */
  readonly atLeastOneBatch: boolean;
  /**
   * Only batches with a base offset below this offset are returned. It is usually the high watermark or the
   * last stable offset, and must not exceed the durable end offset.
   */
  readonly upToOffset: number;
  /**
   * If true, the local engine reads ahead only when the slice is released. A fetch sets this, because
   * verifying the next batches would delay its response.
   */
  readonly defersReadAhead?: boolean;
}

/** The result of a timestamp lookup. The caller decodes the batch to find the exact record. */
export interface FoundBatch {
  readonly bytes: Uint8Array;
  readonly baseOffset: number;
}

/** The config of one log, resolved from the topic and broker configs. Names and units follow Kafka. */
export interface LogConfig {
  readonly segmentBytes: number;
  /** A segment is also rolled at this size, but a batch may exceed it. See deadlines.ts. */
  readonly rollBytes: number;
  readonly segmentMs: number;
  readonly segmentJitterMs: number;
  readonly segmentIndexBytes: number;
  readonly indexIntervalBytes: number;
  /** `retention.ms`, or -1 for unlimited. */
  readonly retentionMs: number;
  /** True if no config sets `retentionMs`. The log then asks `LogObserver.limitExpiry`. */
  readonly isDefaultRetention?: boolean;
  /** `retention.bytes`, or -1 for unlimited. */
  readonly retentionBytes: number;
  readonly fileDeleteDelayMs: number;
  /** True if `cleanup.policy` includes `delete`. */
  readonly deletes: boolean;
  /** True if `cleanup.policy` includes `compact`. */
  readonly compacts: boolean;
  /** How long compaction keeps tombstones, and markers of transactions that have no data left. */
  readonly deleteRetentionMs: number;
  /** The minimum age at which a record becomes eligible for compaction. */
  readonly minCompactionLagMs: number;
  /** A log with an uncompacted record of this age is compacted regardless of its dirty ratio. */
  readonly maxCompactionLagMs: number;
  /** The fraction of uncompacted bytes (0 to 1) at which the log is compacted. */
  readonly minCleanableDirtyRatio: number;
}

/**
 * The position of an active producer's last batch. Compaction keeps the header of that batch even if it
 * removes all of the batch's records.
 */
export interface ProducerLastRecord {
  /** The last offset of the producer's last data batch, or -1 if only a marker is known. */
  readonly lastDataOffset: number;
  readonly epoch: number;
}

export interface CompactionResult {
  /**
   * False if there was nothing to compact, or if the compaction was aborted, for example because the log was
   * closed or removed.
   */
  readonly compacted: boolean;
  /** All offsets below this have been compacted. */
  readonly cleanedTo: number;
  readonly bytesBefore: number;
  readonly bytesAfter: number;
  /** The number of compaction passes. Each pass builds a new map from keys to their latest offsets. */
  readonly passes: number;
  /** The earliest time at which a kept tombstone can be removed, or Infinity if none was kept. */
  readonly deleteHorizonMs: number;
}

/**
 * Receives events from a log. The observer owns the producer state derived from the batches. The log stores
 * snapshots of that state and returns them during recovery. All methods are synchronous and must not throw.
 */
export interface LogObserver {
  /** Called when all offsets below `endOffset` have become durable. */
  durable(endOffset: number): void;
  /** Called when a commit has failed and the log has been truncated to `endOffset`. */
  discarded(endOffset: number, error: LogError): void;
  /** Called when retention or DeleteRecords has advanced the log start offset. */
  startMoved(startOffset: number): void;
  /** Called when `offlineError` has been set. */
  wentOffline?(): void;
  /**
   * Resolves to the offset before which a default retention may delete records, which is at most
   * `expiredEnd`. It is the only asynchronous method, and never rejects.
   */
  limitExpiry?(expiredEnd: number): Promise<number>;
  /** Returns the last stable offset. Records at or above it are not compacted. */
  stableEndOffset(): number;
  /** Returns the position of the producer's last batch, or undefined if the producer is not active. */
  lastRecordForProducer(producerId: number): ProducerLastRecord | undefined;
  /**
   * Returns the encoded producer state, or undefined if that state is empty. The log stores the result as a
   * snapshot. Called, for example, before a new segment starts and at checkpoints.
   * @param offset the current log end offset
   */
  takeSnapshot(offset: number): Uint8Array | undefined;
  /**
   * The first step of recovery. Resets the producer state to the snapshot taken at `offset`, or empties it if
   * `snapshot` is undefined. Returns false if the snapshot is unusable, in which case the log tries an older
   * one.
   */
  restore(snapshot: Uint8Array | undefined, offset: number): boolean;
  /**
   * The second step of recovery. Called for each batch after the snapshot, with the batch at position `at`.
   * `bytes` is reused after the call.
   */
  replay(bytes: Uint8Array, at: number): void;
}

/** Keeps expired tombstones and transaction markers for a reader that has not reached them. */
export interface TombstoneHold {
  /** The result is called for each expired tombstone or marker of one pass, and returns true to keep it. */
  startPass(): (offset: number, bytes: number) => boolean;
}

export interface PartitionLog {
  readonly id: PartitionId;
  /** The first offset that can be read. */
  readonly startOffset: number;
  /** Set if the partition is offline because its files are missing, corrupt or inaccessible. */
  readonly offlineError: LogError | undefined;
  /** True if the partition is offline only until its files can be used again. Its records are not lost. */
  readonly isInaccessible?: boolean;
  /** The offset of the next record to be appended. */
  readonly endOffset: number;
  /** All offsets below this survive a power failure. */
  readonly durableEndOffset: number;
  /** Bytes on disk and in memory, for DescribeLogDirs and retention. */
  readonly sizeInBytes: number;
  /**
   * Appends batches and adds them to the next group commit. The observer later receives `durable` or
   * `discarded`.
   * @throws LogError if the disk is full or the log has failed or is closed. Nothing is appended in that
   *   case.
   */
  append(batches: readonly AppendedBatch[]): void;
  /**
   * Resolves after verifying that this process was still the leader at the time of the call. Only the cluster
   * storage engine implements this method.
   * @throws LogError `FENCED` if the leader has changed, or `IO` if leadership cannot be verified
   */
  confirmLeadership?(): Promise<void>;
  /**
   * Like `append`, for batches copied from another log of this partition. The batches keep their original
   * leader epochs, which must not exceed the current epoch.
   */
  importBatches(batches: readonly AppendedBatch[]): void;
  /**
   * Reads complete batches, starting with the batch that contains `offset`. Returns synchronously if they are
   * in memory. `offset` must be between `startOffset` and `durableEndOffset`. The local engine also accepts a
   * lower offset. It then returns the deleted batches if it still has them, and otherwise later ones or none.
   * @throws LogError `CORRUPT`, `OFFLINE` or `IO`, either synchronously or as a rejection, or `FENCED` if a
   *   later leader has deleted the batches
   */
  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice>;
  /**
   * Starts loading the batches at `offset` from remote storage. Returns true if a `read` at that offset would
   * have to wait for them.
   * @param reader identifies the client, usually by its connection. Readers divide the read-ahead memory.
   */
  prefetch?(offset: number, reader: object): boolean;
  /**
   * Returns the first batch with a max timestamp at or after `timestamp`, or undefined if there is none.
   * @param fromOffset batches that end before this offset are ignored. The default and minimum is
   *   `startOffset`.
   */
  findByTimestamp(timestamp: number, fromOffset?: number): Promise<FoundBatch | undefined>;
  /**
   * Returns the batch with the largest timestamp, or undefined if there is none. If several batches have that
   * timestamp, returns the first. Ignores batches that end before `fromOffset`.
   */
  findMaxTimestamp(fromOffset?: number): Promise<FoundBatch | undefined>;
  /**
   * Returns the largest leader epoch at or below `epoch` and its end offset (OffsetForLeaderEpoch, KIP-101).
   * An epoch older than all known epochs ends where the first known epoch starts. Returns undefined if
   * `epoch` is negative or newer than `latestEpoch`, or if the log has no epochs.
   */
  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined;
  /** The epoch of the last batch, or undefined for an empty log. */
  readonly latestEpoch: number | undefined;
  /**
   * Records an aborted transaction whose marker was just appended or replayed. The entry becomes durable no
   * later than the segment that holds the marker. Until then, recovery rebuilds the entry by replaying the
   * marker.
   */
  recordAborted(transaction: AbortedTransaction): void;
  /**
   * Returns the aborted transactions that have records in [fromOffset, upToOffset), in marker order.
   * @throws LogError `CORRUPT` or `IO`
   */
  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]>;
  /**
   * The number of compaction passes that have started since the log was opened. A pass drops the aborted
   * transactions whose records an earlier pass has removed. If this number changes between the start of
   * `read` and the end of `abortedTransactions`, the list may therefore be incomplete for the batches read.
   */
  readonly compactionPasses: number;
  /**
   * No compaction has read or changed a batch at or after this offset. It rises before a pass starts. Only
   * the local engine has this property.
   */
  readonly compactedBelow?: number;
  /** Compaction has removed every record that a record before this offset supersedes. Local engine only. */
  readonly cleanedTo?: number;
  /**
   * Since the log was opened, no tombstone or marker at or after this offset has expired. It rises
   * before one is removed. Local engine only.
   */
  readonly expiredBelow?: number;
  /** Makes later compaction passes ask `hold`, which replaces an earlier one. Local engine only. */
  holdTombstones?(hold: TombstoneHold): void;
  /**
   * Advances the log start offset (DeleteRecords) and resolves once the change is durable. Segments entirely
   * below `offset` are deleted.
   */
  deleteBefore(offset: number): Promise<void>;
  /**
   * Deletes segments that exceed time or size retention or are below the log start offset. Resolves to the
   * number of deleted segments.
   */
  applyRetention(nowMs: number): Promise<number>;
  /**
   * Compacts all eligible records, regardless of the dirty ratio. Only one compaction of a log runs at a
   * time.
   * @param revisits if true, removes the expired tombstones even if no other record is eligible
   * @throws LogError `CORRUPT`, `IO` or `NO_SPACE` (the log is unchanged or partially compacted), or `FAILED`
   *   (the engine has stopped)
   */
  compact(nowMs: number, revisits?: boolean): Promise<CompactionResult>;
  /** Replaces the config. It takes effect at the next append or retention check. */
  configure(config: LogConfig): void;
}

interface MemoryUsage {
  readonly usedBytes: number;
  readonly limitBytes: number;
}

/** The memory that a storage engine uses for records. */
export interface StorageMemory {
  /** Batches that are not yet in a segment or an object. Producers are paused at the limit. */
  readonly unwritten: MemoryUsage;
  /** The most recent batches of all partitions. */
  readonly tail: MemoryUsage;
  /** Older batches that consumers have read. */
  readonly read: MemoryUsage;
}

/** The batches of a partition in another place, with the same offsets. */
export interface LogCopy {
  readonly startOffset: number;
  readonly endOffset: number;
  /** The leader epoch of the last batch, which shows whether the copy is of the log's history. */
  readonly lastEpoch: number;
  /**
   * Yields the verified batches from the one that contains `fromOffset` on. Compaction can have left gaps.
   */
  read(fromOffset: number): AsyncIterable<AppendedBatch>;
}

/** All logs of one process. They share the group commit and the memory budget. */
export interface LogStore {
  memoryUsage?(): StorageMemory;
  /**
   * True if the broker runs on a copy of a cluster's database (`--read-only`). Produce requests are then
   * rejected.
   */
  readonly readOnly?: boolean;
  /**
   * Opens and recovers a log. Calls `observer.restore` and `observer.replay` before it resolves. Creates no
   * files until the first append.
   * @param leaderEpoch the epoch in which this process leads the partition. The cluster engine does not
   *   append batches of other epochs. The local engine ignores this parameter.
   * @throws LogError `FENCED` if the epoch is stale. The cluster engine throws `OFFLINE` for a partition that
   *   stays closed until the `onRecovered` listener is called.
   */
  open(id: PartitionId, config: LogConfig, observer: LogObserver, leaderEpoch: number): Promise<PartitionLog>;
  /** Whether the log is closed, and opening it needs no I/O. Only the local engine has this method. */
  canOpenNow?(id: PartitionId): boolean;
  /** Like `open`, but returns undefined if opening needs I/O. The caller must then call `open`. */
  openNow?(id: PartitionId, config: LogConfig, observer: LogObserver): PartitionLog | undefined;
  /** Closes the log if it is open and frees its disk space. */
  remove(id: PartitionId): Promise<void>;
  /**
   * Closes the open log of a deleted topic, and frees its name but keeps its data. The log can then be opened
   * with `isDeleted`, or without it to take the name again.
   */
  retain(id: PartitionId): Promise<void>;
  /** Creates empty logs with `isDeleted` in place of removed ones. Only the local engine has this method. */
  createRetained?(ids: readonly PartitionId[]): Promise<void>;
  /**
   * Calls `listener` when a partition must be opened again, which the listener must do. The local engine
   * starts to retry the partitions whose files are inaccessible, and calls it when it has recovered one and
   * closed its offline log. The cluster engine calls it after a failover of PostgreSQL.
   */
  onRecovered?(listener: (id: PartitionId) => void): void;
  /**
   * Fills the lost offsets of an open, corrupt log from a copy, and then calls the `onRecovered` listener.
   * Only the local engine has this method.
   * @throws LogError `CORRUPT` if records would still be lost, another LogError or a DiskError if the disk
   *   fails, or an error of the copy. The partition then stays offline.
   */
  repair?(id: PartitionId, copy: LogCopy): Promise<void>;
  /** Lists the partitions that have data in the store, including those that are not open. */
  listPartitions(): Promise<readonly PartitionId[]>;
  /** Returns the free and total bytes of the underlying disk. */
  space(): Promise<{ readonly free: number; readonly total: number }>;
  /**
   * Tests the write and read paths to remote storage, and resolves to the problems found. Never rejects. The
   * local engine does not implement this method.
   */
  checkHealth?(): Promise<readonly StorageProblem[]>;
  /** How long this process's garbage collection has had unfinished work. Cluster engine only. */
  readonly gcBacklogMs?: number;
  /** The merge backlog divided by the limit above which producers are slowed down. Cluster engine only. */
  readonly mergeBacklogRatio?: number;
  /** The size and the write rate of all records. Only a cluster without a bucket has this property. */
  readonly postgresLoad?: PostgresLoad | undefined;
  /**
   * Records a producer's write. Returns how long its connection must wait before the next one, in ms, so that
   * merging can keep up. Cluster engine only.
   */
  throttleWrite?(bytes: number): number;
  /** How long the oldest erasure of deleted records is overdue, or 0. Cluster engine only. */
  readonly erasureOverdueMs?: number;
  /**
   * Tests one remote service, without examining stored data. Resolves to the reason if it fails, and never
   * rejects. The local engine does not implement this method.
   */
  probeService?(service: StorageService): Promise<string | undefined>;
  /** True while appends are rejected because the disk is full. Only the local engine has this property. */
  readonly isDiskFull?: boolean;
  /**
   * True while appends arrive faster than they can be stored. Appends are still accepted, but the caller
   * should pause producers.
   */
  readonly pressure: boolean;
  /** Calls `listener` when `pressure` changes. Returns a function that unsubscribes. */
  onPressure(listener: (pressure: boolean) => void): () => void;
  /** Commits pending appends, flushes buffered batches to the segments and closes all logs. */
  close(): Promise<void>;
}

/**
 * A log store whose data is shared by the processes of a cluster. Each process opens the logs of the
 * partitions that it leads.
 */
export interface SharedLogStore extends LogStore {
  /**
   * Closes a log after a change of leader or epoch, without deleting any data. Resolves once every appended
   * batch is durable or discarded.
   */
  release(id: PartitionId): Promise<void>;
  /** Read access to the partitions that other processes lead. */
  readonly followed: FollowedLogs;
}

/** The remote services of the cluster engine. */
export type StorageService = 'postgres' | 'object_store';

export interface StorageProblem {
  /** Set if the problem is that this service has failed its probe. */
  readonly service?: StorageService;
  /** The database, bucket or object that has the problem. Contains no credentials. */
  readonly location: string;
  readonly message: string;
}

/**
 * Read-only views of the partitions that other processes lead. To "follow" a log is to keep such a view up to
 * date: `catchUp` replays newly committed batches to the observers.
 */
export interface FollowedLogs<Log extends PartitionLog = PartitionLog> {
  /**
   * Opens a read-only view of a log, which can be read after its first `catchUp`. Concurrent calls are
   * batched. Resolves to undefined if the partition does not exist.
   * @throws LogError `IO` or `CORRUPT`
   */
  open(id: PartitionId, observer: LogObserver): Promise<Log | undefined>;
  /**
   * Replays the newly committed batches of all given logs to their observers. Resolves to the logs that can
   * no longer be updated. The caller must close those logs. A call without logs only frees memory.
   * @throws LogError `IO`
   */
  catchUp(logs: readonly Log[]): Promise<readonly Log[]>;
  close(log: Log): void;
}

/**
 * - `NO_SPACE`: the disk is full. Clients get KAFKA_STORAGE_ERROR. Appends resume when space is available.
 * - `FAILED`: an fsync failed or the engine has stopped. The broker must restart and recover.
 * - `IO`: a read failed.
 * - `CORRUPT`: stored data failed verification. The message names the file and position.
 * - `OFFLINE`: the partition is offline because its files are missing or corrupt, or because a failover of
 *   PostgreSQL may have lost its records. Other partitions are unaffected.
 * - `CLOSED`: the log was closed or removed.
 * - `UNAVAILABLE`: too much data is waiting for an unreachable database or object store, or the database is
 *   full or read-only. Appends resume when it works again.
 * - `FENCED`: the leader or epoch has changed and nothing was written. Clients get NOT_LEADER_OR_FOLLOWER.
 */
export type LogErrorCode =
  | 'NO_SPACE'
  | 'FAILED'
  | 'IO'
  | 'CORRUPT'
  | 'OFFLINE'
  | 'CLOSED'
  | 'UNAVAILABLE'
  | 'FENCED';

export class LogError extends Error {
  override readonly name = 'LogError';
  readonly code: LogErrorCode;
  constructor(code: LogErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

/** The retriable codes of DatabaseError and ObjectStoreError. */
const TRANSIENT_CODES: ReadonlySet<unknown> = new Set(['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'CONFLICT']);

/**
 * Returns true if the error is caused by a database or object storage outage. The caller should then retry.
 */
export function isOutage(error: unknown): boolean {
  if (!(error instanceof LogError)) return false;
  return (
    error.code === 'UNAVAILABLE' || TRANSIENT_CODES.has((error.cause as { code?: unknown } | undefined)?.code)
  );
}

/**
 * Returns true if a log has all batches of the copy, judging by its leader epochs (KIP-101).
 * @param epochEnd the log's `endOffsetForEpoch(copy.lastEpoch)`
 */
export function isInHistory(
  copy: Pick<LogCopy, 'endOffset' | 'lastEpoch'>,
  epochEnd: ReturnType<PartitionLog['endOffsetForEpoch']>,
): boolean {
  return epochEnd?.epoch === copy.lastEpoch && epochEnd.endOffset >= copy.endOffset;
}

/** The subset of the broker's logger that the storage layer uses. */
export interface StorageLogger {
  info?(details: Readonly<Record<string, unknown>>, message: string): void;
  warn(details: Readonly<Record<string, unknown>>, message: string): void;
  error?(details: Readonly<Record<string, unknown>>, message: string): void;
}

/**
 * Returns a map key that distinguishes a partition from that of an earlier topic with the same name. The
 * local engine's checkpoint file stores these keys, so their format must not change.
 */
export function partitionIdKey({ topicId, partition }: Pick<PartitionId, 'topicId' | 'partition'>): string {
  return `${topicId}-${partition}`;
}
