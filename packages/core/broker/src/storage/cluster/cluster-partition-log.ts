// The leader's log of one partition in the cluster engine. Committed batches are stored as rows of the
// PostgreSQL table `batches`. A row holds the bytes of consecutive batches, or their location in object
// storage. The newest batches are also in memory.
//        rows and objects                     memory (the tail)
//   [row][row][row in an object][row][row] ....[ committed ][ pending or in flight )
//   startOffset                                             durableEndOffset       endOffset
//
// Invariants:
// - Only the `committed()` method advances `durableEndOffset`.
// - Once fenced, the log rejects appends and discards all uncommitted batches.
import { Mutex } from '@moldau/primitives';
import { batchBaseOffset, batchLastOffset } from '@moldau/protocol/records';
import { ObjectStoreError } from '@moldau/runtime';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { recordsMaxTimestamp } from '../batches.ts';
import { EMPTY_SLICE } from '../chunk.ts';
import type { CompactableLog, Dirtiness } from '../compaction/compactor.ts';
import { LeaderEpochCache } from '../leader-epoch-cache.ts';
import {
  type AppendedBatch,
  type CompactionResult,
  type FoundBatch,
  type LogConfig,
  LogError,
  type LogObserver,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ProducerLastRecord,
  type ReadLimits,
} from '../partition-log.ts';
import { DatabaseError } from '../postgres/database.ts';
import { type TailMemory } from '../tail-memory.ts';
import { readTail, Tail } from '../tail.ts';
import { AbortedTransactions } from './aborted-transactions.ts';
import {
  type CompactableRows,
  type CompactionDeps,
  compactRows,
  type DirtinessCheck,
  findCleanableRows,
  mayBeDue,
} from './maintenance/compact-rows.ts';
import { ExpiredBatches } from './maintenance/expired-batches.ts';
import { ExpiredRows } from './maintenance/expired-rows.ts';
import type { MergeMember } from './maintenance/merge-plan.ts';
import type { ReadScheduler } from './read/read-scheduler.ts';
import type { ReadCache, StoredLog } from './read-cache.ts';
import type { MoveStartResult, OpenedPartition, Sequencer } from './sequencer/sequencer.ts';
import type { SnapshotManager, SnapshotMember } from './snapshots.ts';
import { readChunks } from './stored-batches.ts';
import type { CommitMember } from './uploads.ts';

/** The components shared by all logs of a store. */
export interface ClusterLogContext extends CompactionDeps {
  readonly memory: TailMemory<ClusterPartitionLog>;
  readonly commit: { add(member: CommitMember): void; next(): Promise<void> };
  readonly snapshots: Pick<SnapshotManager, 'appended' | 'saveNow'>;
  readonly cache: ReadCache;
  /** Returns true while the log's writes fail because the database is full or read-only. */
  isDatabaseFull(): boolean;
  /** Returns the partition's first offset that is only in the journal, or Infinity. */
  journalStart(logId: number): number;
  /** Returns an error if appends must be rejected now, for example because too much data is pending. */
  appendError(): LogError | undefined;
  onAppended(bytes: number): void;
  /** Called when a log has grown, or has a new config. */
  watchRetention(log: ClusterPartitionLog): void;
}

export class ClusterPartitionLog
  implements
    PartitionLog,
    StoredLog,
    CommitMember,
    SnapshotMember,
    MergeMember,
    CompactableLog,
    CompactableRows
{
  readonly id: PartitionId;
  readonly logId: number;
  readonly leaderEpoch: number;
  readonly epochs: LeaderEpochCache;
  readonly aborted: AbortedTransactions;
  compactionPasses = 0;
  compactingEnd = 0;
  readonly tail = new Tail();
  readonly offlineError = undefined;
  config: LogConfig;
  /**
   * The fencing token that each commit for this partition must carry. It is renewed after a commit is
   * rejected or its outcome is unknown.
   */
  claim: number;
  /** Bytes that have been appended but not yet picked up by a commit or an upload. */
  untakenBytes = 0;
  uploads = 0;
  rollbacks = 0;
  startOffset: number;
  endOffset: number;
  durableEndOffset: number;
  sizeInBytes: number;
  /** The offset of the latest saved producer snapshot, where the next leader starts its replay. */
  #snapshotOffset: number;
  /** The offset after the last batch of `importBatches`. */
  #importedEnd = 0;
  /** Serializes compactions. */
  readonly #compactionMutex = new Mutex();
  readonly #expiredBatches = new ExpiredBatches();
  #expiredRows = new ExpiredRows();
  #lastDirtinessCheck: DirtinessCheck | undefined;
  /**
   * The log start offset, including an advance that is not yet committed to PostgreSQL. Reads below this
   * offset return nothing.
   */
  #pendingStartOffset: number;
  /** True if the start offset has advanced since the last `#deleteRowsBeforeStart`. */
  #startMoved = false;
  /** The part of `MoveStartResult.freedBytes` that has been subtracted from `sizeInBytes`. */
  #freedBytes = 0;
  /** Why the log was fenced or closed. Undefined while the log is active. */
  #terminationError: LogError | undefined;
  readonly #observer: LogObserver;
  readonly #context: ClusterLogContext;

  constructor(
    context: ClusterLogContext,
    id: PartitionId,
    leaderEpoch: number,
    opened: OpenedPartition,
    config: LogConfig,
    observer: LogObserver,
  ) {
    this.#context = context;
    this.config = config;
    this.#observer = observer;
    this.id = id;
    this.leaderEpoch = leaderEpoch;
    this.logId = opened.logId;
    this.claim = opened.claim;
    this.#snapshotOffset = opened.snapshot?.offset ?? 0;
    this.startOffset = opened.startOffset;
    this.#pendingStartOffset = opened.startOffset;
    this.endOffset = opened.nextOffset;
    this.durableEndOffset = opened.nextOffset;
    this.sizeInBytes = opened.sizeInBytes;
    this.epochs = new LeaderEpochCache(opened.snapshot?.epochs);
    this.aborted = new AbortedTransactions(context.sequencer, opened);
  }

  get inactive(): boolean {
    return this.#terminationError !== undefined;
  }

  get latestEpoch(): number | undefined {
    return this.epochs.latest;
  }

  configure(config: LogConfig): void {
    this.config = config;
    this.#context.watchRetention(this);
  }

  append(batches: readonly AppendedBatch[]): void {
    if (batches.some(({ leaderEpoch }) => leaderEpoch !== this.leaderEpoch))
      throw this.#terminationError ?? this.#fencedError();
    this.#push(batches);
  }

  importBatches(batches: readonly AppendedBatch[]): void {
    this.#push(batches);
    this.#importedEnd = this.endOffset;
  }

  #push(batches: readonly AppendedBatch[]): void {
    const error = this.#terminationError ?? this.#context.appendError();
    if (error !== undefined) throw error;
    if (batches.length === 0) return;
    let bytes = 0;
    for (const batch of batches) {
      this.tail.push(batch);
      this.epochs.assign(batch.leaderEpoch, batch.baseOffset);
      bytes += batch.bytes.length;
    }
    this.endOffset = batches.at(-1)!.lastOffset + 1;
    this.untakenBytes += bytes;
    this.sizeInBytes += bytes;
    this.#context.memory.appended(bytes);
    this.#context.onAppended(bytes);
    this.#context.commit.add(this);
    this.#context.snapshots.appended(this, bytes);
  }

  async confirmLeadership(): Promise<void> {
    if (!(await this.#wrapReadErrors(() => this.#context.sequencer.isLeader(this)))) this.fenced();
    if (this.#terminationError !== undefined) throw this.#terminationError;
  }

  /** Called when the tail's batches before index `upTo` have been committed. Advances `durableEndOffset`. */
  committed(upTo: number): void {
    const { tail } = this;
    const from = tail.durable;
    const bytes = tail.sizeBetween(from, upTo);
    this.durableEndOffset = tail.lastOffsetAt(upTo - 1) + 1;
    tail.durable = upTo;
    tail.written = upTo;
    this.#context.memory.committed(this, from, upTo);
    this.#context.memory.written(bytes);
    this.#context.watchRetention(this);
    this.#observer.durable(this.durableEndOffset);
  }

  /** Terminates the log. Called when this process finds that it is no longer the partition's leader. */
  fenced(): void {
    this.terminate(this.#fencedError());
  }

  /** Stops accepting appends and discards the uncommitted batches. */
  terminate(reason: LogError): void {
    if (this.#terminationError !== undefined) return;
    this.#terminationError = reason;
    this.#discard(reason);
  }

  /** Discards the uncommitted batches, unless one was imported. An import would continue after the gap. */
  rollBack(reason: LogError): void {
    if (this.#importedEnd <= this.durableEndOffset) this.#discard(reason);
  }

  #discard(reason: LogError): void {
    const { tail } = this;
    if (tail.end <= tail.durable) return;
    const bytes = tail.discard();
    this.rollbacks += 1;
    this.untakenBytes = 0;
    this.sizeInBytes -= bytes;
    this.endOffset = this.durableEndOffset;
    this.epochs.truncateFromEnd(this.endOffset);
    this.aborted.truncateFromEnd(this.endOffset);
    this.#context.memory.discarded(bytes);
    this.#observer.discarded(this.endOffset, reason);
  }

  /** Fences the log and frees its memory. */
  release(): void {
    this.terminate(this.#fencedError());
    const { held, unwritten } = this.tail.bytes();
    this.tail.abandon();
    this.#context.memory.released(held, unwritten);
    this.#context.cache.invalidate(this);
  }

  takeSnapshot(): Uint8Array | undefined {
    return this.#observer.takeSnapshot(this.endOffset);
  }

  snapshotSaved(offset: number): void {
    this.aborted.markSaved(offset);
    this.#snapshotOffset = Math.max(this.#snapshotOffset, offset);
  }

  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    const upToOffset = Math.min(limits.upToOffset, this.durableEndOffset);
    if (offset >= upToOffset || offset < this.#pendingStartOffset) return EMPTY_SLICE;
    const bounded = { ...limits, upToOffset };
    const index = this.tail.find(offset);
    if (index !== undefined) return readTail(this.tail, index, bounded);
    const slice = this.#context.cache.read(this, offset, bounded);
    if (!(slice instanceof Promise)) return slice;
    return slice.catch(async (error: unknown) => {
      // A former leader finds a gap where its successor has deleted records.
      if (error instanceof LogError && error.code === 'CORRUPT') await this.confirmLeadership();
      throw error;
    });
  }

  prefetch(offset: number, reader: object): boolean {
    return this.#context.cache.prefetch(this, offset, reader);
  }

  get firstOffset(): number {
    return this.#pendingStartOffset;
  }

  /**
   * The first offset in the in-memory tail. Earlier offsets must be read from PostgreSQL or object storage.
   */
  get storedEnd(): number {
    const { tail } = this;
    return tail.evicted < tail.end ? tail.at(tail.evicted).baseOffset : this.durableEndOffset;
  }

  findByTimestamp(timestamp: number, fromOffset = 0): Promise<FoundBatch | undefined> {
    return this.#wrapReadErrors(() => findByTimestamp(this.#context, this, timestamp, fromOffset));
  }

  findMaxTimestamp(fromOffset = 0): Promise<FoundBatch | undefined> {
    return this.#wrapReadErrors(() => findMaxTimestamp(this.#context, this, fromOffset));
  }

  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined {
    return this.epochs.endOffsetFor(epoch, this.durableEndOffset);
  }

  recordAborted(transaction: AbortedTransaction): void {
    this.aborted.add(transaction);
  }

  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const found = this.aborted.find(fromOffset, upToOffset);
    return found instanceof Promise ? this.#wrapReadErrors(() => found) : found;
  }

  async deleteBefore(offset: number): Promise<void> {
    if (offset <= this.startOffset) return;
    if (offset > this.durableEndOffset)
      throw new RangeError(
        `Cannot delete records before offset ${offset}: the log end offset is ${this.durableEndOffset}.`,
      );
    this.#pendingStartOffset = Math.max(this.#pendingStartOffset, offset);
    const start = await this.#moveStart(offset);
    if (start === undefined) this.fenced();
    if (this.#terminationError !== undefined) throw this.#terminationError;
    if (start!.startOffset <= this.startOffset) return;
    this.#startMoved = true;
    this.startOffset = start!.startOffset;
    this.epochs.truncateFromStart(this.startOffset);
    this.#observer.startMoved(this.startOffset);
  }

  /**
   * Deletes rows below the start offset. Such a row can exist if a background merge of small rows ran while
   * the start offset was advancing. Also subtracts the erased bytes, so that `retention.bytes` is exact.
   */
  async #deleteRowsBeforeStart(): Promise<void> {
    const { deletes, retentionBytes } = this.config;
    const isTooLarge = deletes && retentionBytes >= 0 && this.sizeInBytes > retentionBytes;
    if (!this.#startMoved && !isTooLarge) return;
    this.#startMoved = false;
    await this.#moveStart(this.startOffset);
  }

  /**
   * Advances the start offset in PostgreSQL. Retries until the outcome is known, because a failed call may
   * still have deleted the records. If this log kept its old start offset after such a deletion, consumers
   * would find a gap. Resolves to undefined if this process has been fenced.
   */
  async #moveStart(offset: number): Promise<MoveStartResult | undefined> {
    const { sequencer, database, snapshots, commit } = this.#context;
    for (let attempt = 1; this.#terminationError === undefined; attempt++) {
      try {
        // Save a newer producer snapshot before deleting records beyond the current snapshot. The next leader
        // replays the log from the snapshot. If a transaction marker after the snapshot were deleted, that
        // leader would consider the transaction open forever.
        if (offset > this.#snapshotOffset) await snapshots.saveNow(this, () => commit.next());
        if (this.inactive) continue;
        const moved = await sequencer.moveStart(this, offset);
        database.recordSuccess();
        const freedBytes = Math.max(this.#freedBytes, moved?.freedBytes ?? 0);
        this.sizeInBytes -= freedBytes - this.#freedBytes;
        this.#freedBytes = freedBytes;
        return moved;
      } catch (error) {
        if (!(error instanceof DatabaseError)) throw error;
        await database.backOff(attempt, error);
      }
    }
    throw this.#terminationError;
  }

  async applyRetention(nowMs: number): Promise<number> {
    if (this.#terminationError !== undefined) return 0;
    await this.#deleteRowsBeforeStart();
    if (!this.config.deletes) return 0;
    let rows = 0;
    for (let hasMore = true; hasMore;) {
      const found = await this.#expiredRows.find(this.#context.sequencer, this, nowMs, this.#deletableEnd);
      const limit = await this.#limitExpiry(found.startOffset);
      if (limit < found.startOffset) return rows + (await this.#applySizeLimit(nowMs, limit));
      await this.deleteBefore(found.startOffset);
      rows += found.rows;
      hasMore = found.hasMore;
    }
    if (this.#context.isDatabaseFull()) return rows;
    const end = await this.#expiredBatches.findEnd(this.#context.stored, this, nowMs);
    await this.deleteBefore(await this.#limitExpiry(end));
    return rows;
  }

  /** A default retention waits for sinks, unless the database is full. */
  async #limitExpiry(end: number): Promise<number> {
    if (end <= this.startOffset || this.config.isDefaultRetention !== true || this.#context.isDatabaseFull())
      return end;
    return Math.max(this.startOffset, (await this.#observer.limitExpiry?.(end)) ?? end);
  }

  /** Deletes the records before `offset`, and those that exceed `retention.bytes`, which does not wait. */
  async #applySizeLimit(nowMs: number, offset: number): Promise<number> {
    const { logId, startOffset, durableEndOffset, sizeInBytes } = this;
    const config = { retentionBytes: this.config.retentionBytes, retentionMs: -1 };
    const log = { logId, startOffset, durableEndOffset, sizeInBytes, config };
    const found = await new ExpiredRows().find(this.#context.sequencer, log, nowMs, this.#deletableEnd);
    await this.deleteBefore(Math.max(offset, found.startOffset));
    return found.rows;
  }

  /**
   * The offset up to which retention may delete rows. In a full database, a deletion must not wait for a
   * snapshot or a materialization, which need the space that it would free.
   */
  get #deletableEnd(): number {
    if (!this.#context.isDatabaseFull()) return Infinity;
    return Math.min(this.#snapshotOffset, this.#context.journalStart(this.logId));
  }

  get name(): string {
    return `${this.id.topic}-${this.id.partition}`;
  }

  get closed(): boolean {
    return this.inactive;
  }

  get compactableEnd(): number {
    return Math.min(this.#observer.stableEndOffset(), this.durableEndOffset, this.#snapshotOffset);
  }

  lastOfProducer(producerId: number): ProducerLastRecord | undefined {
    return this.#observer.lastRecordForProducer(producerId);
  }

  async dirtiness(nowMs: number): Promise<Dirtiness> {
    const last = this.#lastDirtinessCheck;
    if (last !== undefined && !mayBeDue(this.#context, this, last, nowMs)) return { isDue: false, ratio: 0 };
    const found = await this.#wrapReadErrors(() => findCleanableRows(this.#context, this, nowMs));
    this.#lastDirtinessCheck = found.isDue ? undefined : found.check;
    return found;
  }

  compact(nowMs: number, revisits = false): Promise<CompactionResult> {
    return this.#wrapReadErrors(() =>
      this.#compactionMutex.run(() => compactRows(this.#context, this, nowMs, revisits)),
    );
  }

  onCompacted(from: number, to: number, markers: readonly number[], bytes: number): void {
    const { cache, memory } = this.#context;
    this.aborted.onCompacted(from, to, markers);
    this.sizeInBytes += bytes;
    this.#lastDirtinessCheck = undefined;
    // The first row may have lost its newest record.
    this.#expiredRows = new ExpiredRows();
    // Drop cached batches. They might still contain aborted records, and the aborted-transaction entries that
    // hide those records were just removed.
    cache.invalidate(this);
    memory.released(this.tail.evictTo(this.tail.writtenBelow(to)), 0);
  }

  async #wrapReadErrors<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof DatabaseError || error instanceof ObjectStoreError)) throw error;
      throw new LogError('IO', `Cannot read ${this.name}: ${error.message}`, { cause: error });
    }
  }

  #fencedError(): LogError {
    return new LogError('FENCED', `This broker is no longer the leader of ${this.name} in this epoch.`);
  }
}

interface TimeSearchDeps {
  readonly sequencer: Pick<Sequencer, 'findByTimestamp' | 'findMaxTimestamp'>;
  readonly stored: ReadScheduler;
}

interface SearchedLog {
  readonly logId: number;
  readonly startOffset: number;
  readonly durableEndOffset: number;
}

/**
 * Returns the first batch at or after `fromOffset` that has a record whose timestamp is at least `timestamp`.
 *
 * A query finds the row by its max timestamp, and then the batch headers in that row identify the batch.
 *
 * @throws LogError or DatabaseError
 */
async function findByTimestamp(
  { sequencer, stored }: TimeSearchDeps,
  log: SearchedLog,
  timestamp: number,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  for (let from = Math.max(log.startOffset, fromOffset); from < log.durableEndOffset;) {
    const row = await sequencer.findByTimestamp(log.logId, from, timestamp);
    if (row === undefined) return undefined;
    const found = await findInRow(
      stored,
      log.logId,
      Math.max(from, row.baseOffset),
      row.nextOffset,
      timestamp,
    );
    if (found !== undefined) return found;
    from = row.nextOffset;
  }
  return undefined;
}

/**
 * Returns the first batch with the largest timestamp.
 * @throws LogError or DatabaseError
 */
async function findMaxTimestamp(
  { sequencer, stored }: TimeSearchDeps,
  log: SearchedLog,
  fromOffset: number,
): Promise<FoundBatch | undefined> {
  const start = Math.max(log.startOffset, fromOffset);
  const row = await sequencer.findMaxTimestamp(log.logId, start);
  if (row === undefined) return undefined;
  const from = Math.max(start, row.baseOffset);
  const found = await findInRow(stored, log.logId, from, row.nextOffset, row.maxTimestamp);
  if (found !== undefined) return found;
  // The row's max timestamp belongs to a batch before `start`, so it does not count. Search the rest of this
  // row, and all later rows.
  let largest = (await sequencer.findMaxTimestamp(log.logId, row.nextOffset))?.maxTimestamp ?? -1;
  for await (const { bytes, starts } of readChunks(stored, log.logId, from, row.nextOffset))
    for (const at of starts) largest = Math.max(largest, recordsMaxTimestamp(bytes, at));
  return largest < 0 ? undefined : findByTimestamp({ sequencer, stored }, log, largest, start);
}

async function findInRow(
  stored: ReadScheduler,
  logId: number,
  from: number,
  end: number,
  timestamp: number,
): Promise<FoundBatch | undefined> {
  for await (const { bytes, starts, byteLength } of readChunks(stored, logId, from, end)) {
    const index = starts.findIndex(
      (at) => recordsMaxTimestamp(bytes, at) >= timestamp && batchLastOffset(bytes, at) >= from,
    );
    if (index >= 0) {
      const batch = bytes.subarray(starts[index], starts[index + 1] ?? byteLength);
      return { bytes: batch, baseOffset: batchBaseOffset(batch, 0) };
    }
  }
  return undefined;
}
