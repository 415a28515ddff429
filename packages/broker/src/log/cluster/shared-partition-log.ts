// The leader's log of one partition in the cluster engine. Committed batches are in rows and objects. The
// newest batches are also in memory.
//
//        rows and objects                     memory (the tail)
//   [row][row][row in an object][row][row] ....[ committed ][ pending or in flight )
//   startOffset                                             durableEndOffset       endOffset
//
// Invariants:
// - Only `committed` advances `durableEndOffset`.
// - Once fenced, the log rejects appends and discards all uncommitted batches.
import { ObjectStoreError } from '@moldau/runtime';
import { DatabaseError } from '../../database/database.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import type { CompactedLog, Dirtiness } from '../compaction/compactor.ts';
import { LeaderEpochs } from '../leader-epochs.ts';
import {
  LogError,
  type AppendedBatch,
  type CompactionResult,
  type FoundBatch,
  type LastOfProducer,
  type LogConfig,
  type LogObserver,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../partition-log.ts';
import { NOTHING } from '../piece.ts';
import { Serial } from '../serial.ts';
import { Tail, readTail } from '../tail.ts';
import type { TailMemory } from '../tail-memory.ts';
import { AbortedTransactions } from './aborted-transactions.ts';
import { cleanableOf, compactRows, type CompactionParts, type LogToCompact } from './compact-rows.ts';
import type { MergeMember } from './merger.ts';
import type { ReadCache } from './read-cache.ts';
import { expectStored, readStored, type StoredLog } from './read-stored.ts';
import { startByRetention } from './retention.ts';
import type { CommitMember } from './section.ts';
import type { OpenedPartition, Start } from './sequencer.ts';
import type { SnapshotMember, Snapshots } from './snapshots.ts';
import { findByTimestamp, findMaxTimestamp } from './time-search.ts';

/** The components shared by all logs of a store. */
export interface SharedLogContext extends CompactionParts {
  readonly memory: TailMemory<SharedPartitionLog>;
  readonly commit: { add(member: CommitMember): void; next(): Promise<void> };
  readonly snapshots: Pick<Snapshots, 'appended' | 'saveNow'>;
  readonly cache: ReadCache;
  /** Returns an error if appends must be rejected now, for example because too much data is pending. */
  refusal(): LogError | undefined;
}

export class SharedPartitionLog
  implements PartitionLog, StoredLog, CommitMember, SnapshotMember, MergeMember, CompactedLog, LogToCompact
{
  readonly id: PartitionId;
  readonly number: number;
  readonly leaderEpoch: number;
  readonly epochs: LeaderEpochs;
  readonly aborted: AbortedTransactions;
  readonly tail = new Tail();
  readonly openedMs: number;
  readonly damage = undefined;
  config: LogConfig;
  claim: number;
  untakenBytes = 0;
  waiting = false;
  uploads = 0;
  /** Starts at Infinity, so that the merger checks the previous leader's rows once. */
  unmergedRows = Infinity;
  bytesSinceRest = 0;
  startOffset: number;
  endOffset: number;
  durableEndOffset: number;
  sizeInBytes: number;
  /** The offset of the latest saved snapshot, where the next leader starts its replay. */
  #snapshotOffset: number;
  /** Serializes compactions. */
  readonly #compactions = new Serial();
  /**
   * The log start offset, including an advance that is still in progress. Offsets below it are no longer
   * read.
   */
  #wantedStart: number;
  /** True if the start offset has advanced since the last `#dropLeftovers`. */
  #startMoved = false;
  /** Set once the log is fenced or closed. */
  #ended: LogError | undefined;
  readonly #observer: LogObserver;
  readonly #context: SharedLogContext;

  constructor(
    context: SharedLogContext,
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
    this.number = opened.number;
    this.claim = opened.claim;
    this.#snapshotOffset = opened.snapshot?.offset ?? 0;
    this.openedMs = context.clock.now();
    this.startOffset = opened.startOffset;
    this.#wantedStart = opened.startOffset;
    this.endOffset = opened.nextOffset;
    this.durableEndOffset = opened.nextOffset;
    this.sizeInBytes = opened.sizeInBytes;
    this.epochs = new LeaderEpochs(opened.snapshot?.epochs);
    this.aborted = new AbortedTransactions(context.sequencer, opened);
  }

  get gone(): boolean {
    return this.#ended !== undefined;
  }

  get latestEpoch(): number | undefined {
    return this.epochs.latest;
  }

  configure(config: LogConfig): void {
    this.config = config;
  }

  append(batches: readonly AppendedBatch[]): void {
    if (batches.some(({ leaderEpoch }) => leaderEpoch !== this.leaderEpoch))
      throw this.#ended ?? this.#fence();
    this.bring(batches);
  }

  bring(batches: readonly AppendedBatch[]): void {
    const refusal = this.#ended ?? this.#context.refusal();
    if (refusal !== undefined) throw refusal;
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
    this.#context.commit.add(this);
    this.#context.snapshots.appended(this, bytes);
  }

  async confirm(): Promise<void> {
    if (!(await this.#reading(() => this.#context.sequencer.isLed(this)))) this.fenced();
    if (this.#ended !== undefined) throw this.#ended;
  }

  committed(upTo: number): void {
    const { tail } = this;
    let bytes = 0;
    for (let i = tail.durable; i < upTo; i++) bytes += tail.at(i).bytes.length;
    this.durableEndOffset = tail.at(upTo - 1).lastOffset + 1;
    tail.durable = upTo;
    tail.written = upTo;
    this.unmergedRows += 1;
    this.bytesSinceRest += bytes;
    this.#context.memory.committed(this, upTo);
    this.#context.memory.written(bytes);
    this.#observer.durable(this.durableEndOffset);
  }

  fenced(): void {
    this.end(this.#fence());
  }

  /** Stops accepting appends and discards the uncommitted batches. */
  end(reason: LogError): void {
    if (this.#ended !== undefined) return;
    this.#ended = reason;
    const { tail } = this;
    if (tail.end > tail.durable) {
      const bytes = tail.discard();
      this.#context.memory.discarded(bytes);
      this.sizeInBytes -= bytes;
      this.endOffset = this.durableEndOffset;
      this.epochs.truncateFromEnd(this.endOffset);
      this.#observer.discarded(this.endOffset, reason);
    }
  }

  /** Fences the log and frees its memory. */
  release(): void {
    this.end(this.#fence());
    const { held, unwritten } = this.tail.bytes();
    this.tail.abandon();
    this.#context.memory.released(held, unwritten);
    this.#context.cache.forget(this);
  }

  takeSnapshot(): Uint8Array | undefined {
    return this.#observer.takeSnapshot(this.endOffset);
  }

  snapshotSaved(offset: number): void {
    this.aborted.stored(offset);
    this.#snapshotOffset = Math.max(this.#snapshotOffset, offset);
  }

  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    const upToOffset = Math.min(limits.upToOffset, this.durableEndOffset);
    if (offset >= upToOffset || offset < this.#wantedStart) return NOTHING;
    const bounded = { ...limits, upToOffset };
    const number = this.tail.find(offset);
    if (number !== undefined) return readTail(this.tail, number, bounded);
    return readStored(this.#context.cache, this, offset, bounded);
  }

  expectRead(offset: number): boolean {
    return expectStored(this.#context.cache, this, offset);
  }

  get firstOffset(): number {
    return this.#wantedStart;
  }

  /** The first offset in the in-memory tail. */
  get storedEnd(): number {
    const { tail } = this;
    return tail.evicted < tail.end ? tail.at(tail.evicted).baseOffset : this.durableEndOffset;
  }

  findByTimestamp(timestamp: number, fromOffset = 0): Promise<FoundBatch | undefined> {
    return this.#reading(() => findByTimestamp(this.#context, this, timestamp, fromOffset));
  }

  findMaxTimestamp(fromOffset = 0): Promise<FoundBatch | undefined> {
    return this.#reading(() => findMaxTimestamp(this.#context, this, fromOffset));
  }

  endOffsetOfEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined {
    return this.epochs.endOffsetOf(epoch, this.durableEndOffset);
  }

  noteAborted(transaction: AbortedTransaction): void {
    this.aborted.note(transaction);
  }

  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const found = this.aborted.find(fromOffset, upToOffset);
    return found instanceof Promise ? this.#reading(() => found) : found;
  }

  async deleteBefore(offset: number): Promise<void> {
    if (offset <= this.startOffset) return;
    if (offset > this.durableEndOffset)
      throw new RangeError(`Cannot delete records before offset ${offset}: the log end offset is ${this.durableEndOffset}.`);
    this.#wantedStart = Math.max(this.#wantedStart, offset);
    const start = await this.#moveStart(offset);
    if (start === undefined) this.fenced();
    if (this.#ended !== undefined) throw this.#ended;
    this.sizeInBytes -= start!.freedBytes;
    if (start!.startOffset <= this.startOffset) return;
    this.#startMoved = true;
    this.startOffset = start!.startOffset;
    this.epochs.truncateFromStart(this.startOffset);
    this.#observer.startMoved(this.startOffset);
  }

  /** A merge that overlapped a start offset change may have left a row below the start offset. */
  async #dropLeftovers(): Promise<void> {
    if (!this.#startMoved) return;
    this.#startMoved = false;
    const start = await this.#moveStart(this.startOffset);
    this.sizeInBytes -= start?.freedBytes ?? 0;
  }

  /** Retries until the outcome is known. Otherwise consumers could find a gap after the start offset. */
  async #moveStart(offset: number): Promise<Start | undefined> {
    const { sequencer, database, snapshots, commit } = this.#context;
    for (let attempt = 1; this.#ended === undefined; attempt++) {
      try {
        // The next leader replays from the snapshot. If a marker after the snapshot were deleted, its
        // transaction would stay open forever.
        if (offset > this.#snapshotOffset) await snapshots.saveNow(this, () => commit.next());
        if (!this.gone) return await sequencer.moveStart(this, offset);
      } catch (error) {
        await database.pause(attempt, error);
      }
    }
    throw this.#ended;
  }

  async applyRetention(nowMs: number): Promise<number> {
    if (this.#ended !== undefined) return 0;
    await this.#dropLeftovers();
    if (!this.config.deletes) return 0;
    const found = await startByRetention(this.#context.sequencer, this, this.config, nowMs);
    await this.deleteBefore(found.startOffset);
    return found.rows;
  }

  get name(): string {
    return `${this.id.topic}-${this.id.partition}`;
  }

  get closed(): boolean {
    return this.gone;
  }

  get compactableEnd(): number {
    return Math.min(this.#observer.stableEndOffset(), this.durableEndOffset, this.#snapshotOffset);
  }

  lastOfProducer(producerId: number): LastOfProducer | undefined {
    return this.#observer.lastOfProducer(producerId);
  }

  dirtiness(nowMs: number): Promise<Dirtiness> {
    return this.#reading(() => cleanableOf(this.#context, this, nowMs));
  }

  compact(nowMs: number): Promise<CompactionResult> {
    return this.#reading(() => this.#compactions.run(() => compactRows(this.#context, this, nowMs)));
  }

  compacted(from: number, to: number, markers: readonly number[], bytes: number): void {
    const { cache, memory } = this.#context;
    this.aborted.compacted(from, to, markers);
    this.sizeInBytes += bytes;
    // Drop cached copies, which may contain aborted records whose aborted-transaction entries were just
    // removed.
    cache.forget(this);
    memory.released(this.tail.evictTo(this.tail.writtenBelow(to)), 0);
  }

  async #reading<T>(work: () => Promise<T>): Promise<T> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof DatabaseError || error instanceof ObjectStoreError)) throw error;
      throw new LogError('IO', `Cannot read ${this.name}: ${error.message}`, { cause: error });
    }
  }

  #fence(): LogError {
    return new LogError('FENCED', `This broker is no longer the leader of ${this.name} in this epoch.`);
  }
}
