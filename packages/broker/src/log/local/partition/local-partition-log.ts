// One partition of the embedded log, as the broker, the group commit and the checkpointer use it: the newest batches in memory, all others in segment files.
//
//   append   memory only; the group commit makes it durable and calls `committed`
//   flush    durable batches to the segments, in large writes, unsynced
//   settle   flush, snapshot, sync: what a checkpoint may count on
//
// Must stay true: `durableEndOffset` moves only in `committed`; what a flush writes is durable in the write-ahead log already.
import {
  LogError,
  type AppendedBatch,
  type CompactionResult,
  type FoundBatch,
  type LogConfig,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../../partition-log.ts';
import type { AbortedTransaction } from '../../aborted-transaction.ts';
import type { PartitionCheckpoint } from '../checkpoint-file.ts';
import type { CompactedLog, Dirtiness } from '../../compaction/compactor.ts';
import { cleanableOf } from '../compaction/cleanable.ts';
import { compactLog } from '../compaction/compact-log.ts';
import { unlessDamaged } from './damage.ts';
import type { DirectTarget, DirectWrite } from '../wal/group-commit.ts';
import type { LogContext, LogMember } from '../log-context.ts';
import { LogState } from './log-state.ts';
import { readLog } from './partition-reader.ts';
import { PartitionWriter } from './partition-writer.ts';
import { dropSegments, hasSegmentBelowStart, startByRetention } from './retention.ts';
import { shouldRoll } from './segment-roll.ts';
import { settle } from './settle.ts';
import type { Tail } from '../../tail.ts';
import { findByTimestamp, findMaxTimestamp } from './time-search.ts';

export class LocalPartitionLog implements PartitionLog, LogMember, CompactedLog {
  readonly id: PartitionId;
  readonly walNumber: number;
  definedInEpoch = 0;
  waiting = false;
  readonly state: LogState;
  readonly tail: Tail;
  readonly #writer: PartitionWriter;

  constructor(context: LogContext, walNumber: number, checkpoint: PartitionCheckpoint, config: LogConfig) {
    this.id = checkpoint.id;
    this.walNumber = walNumber;
    this.state = new LogState(context, this, checkpoint, config);
    this.tail = this.state.tail;
    this.#writer = new PartitionWriter(this.state, checkpoint.active !== undefined);
  }

  get startOffset(): number {
    return this.state.startOffset;
  }

  get pendingStart(): number | undefined {
    return this.state.start.pending;
  }

  get endOffset(): number {
    return this.state.endOffset;
  }

  get durableEndOffset(): number {
    return this.state.durableEndOffset;
  }

  get sizeInBytes(): number {
    return this.state.sizeInBytes;
  }

  get latestEpoch(): number | undefined {
    return this.state.epochs.latest;
  }

  get damage(): LogError | undefined {
    return this.state.damage;
  }

  get dirtyFrom(): number {
    return this.state.dirtyFrom;
  }

  get name(): string {
    return this.state.folder;
  }

  get config(): LogConfig {
    return this.state.config;
  }

  get closed(): boolean {
    return this.state.closed;
  }

  configure(config: LogConfig): void {
    this.state.config = config;
  }

  append(batches: readonly AppendedBatch[]): void {
    const { state } = this;
    const { refusal } = state;
    if (refusal !== undefined) throw refusal;
    if (batches.length === 0) return;
    if (state.segments.active?.finished ?? true) state.beginSegment();
    else if (shouldRoll(state, batches)) state.sealActive();
    state.add(batches);
    state.context.commit.add(this);
  }

  bring(batches: readonly AppendedBatch[]): void {
    this.append(batches);
  }

  beginsSegment(offset: number): boolean {
    return this.state.newSegments.has(offset);
  }

  directTarget(from: number): DirectTarget | undefined {
    return this.#writer.directTarget(from);
  }

  writeDirect(upTo: number, target: DirectTarget): Promise<DirectWrite> {
    return this.#writer.writeDirect(upTo, target);
  }

  committed(upTo: number, start: number | undefined, sequence: number): void {
    const { state, tail } = this;
    if (state.gone) return;
    state.dirtySince(sequence);
    if (upTo > tail.durable) {
      tail.durable = upTo;
      state.durableEndOffset = tail.at(upTo - 1).lastOffset + 1;
      state.context.memory.committed(this, upTo);
      state.observer?.durable(state.durableEndOffset);
    }
    if (start !== undefined) this.#startDurable(start);
  }

  #startDurable(start: number): void {
    const { state } = this;
    state.start.durable(start);
    state.epochs.truncateFromStart(state.startOffset);
    state.observer?.startMoved(state.startOffset);
    state.start.answer();
  }

  /** Everything that is not durable is gone. */
  discard(error: LogError): void {
    const { state, tail } = this;
    if (state.gone) return;
    const had = tail.end > tail.durable;
    this.waiting = false;
    if (had) state.takeBack();
    state.start.discarded(error);
    if (had) state.observer?.discarded(state.endOffset, error);
  }

  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    return readLog(this.state, offset, limits);
  }

  findByTimestamp(timestamp: number, fromOffset = 0): Promise<FoundBatch | undefined> {
    return findByTimestamp(this.state, timestamp, fromOffset);
  }

  findMaxTimestamp(fromOffset = 0): Promise<FoundBatch | undefined> {
    return findMaxTimestamp(this.state, fromOffset);
  }

  endOffsetOfEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined {
    return this.state.epochs.endOffsetOf(epoch, this.state.durableEndOffset);
  }

  noteAborted(transaction: AbortedTransaction): void {
    this.state.aborted.note(transaction);
  }

  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    return this.state.aborted.find(fromOffset, upToOffset);
  }

  async deleteBefore(offset: number): Promise<void> {
    const { folder, startOffset, durableEndOffset } = this.state;
    if (offset <= startOffset) return;
    if (offset > durableEndOffset)
      throw new RangeError(`cannot delete ${folder} before ${offset}: it ends at ${durableEndOffset}`);
    await this.#moveStart(offset);
    // A failure has been told to the store; the segments go with the next retention.
    this.#dropBelowStart().catch(() => {});
  }

  async applyRetention(nowMs: number): Promise<number> {
    if (this.state.closed) return 0;
    const start = await startByRetention(this.state, nowMs);
    if (start > this.startOffset) await this.#moveStart(start);
    return this.#dropBelowStart();
  }

  /** Makes the new start durable, then tells the observer. */
  #moveStart(offset: number): Promise<void> {
    const { refusal, start, context } = this.state;
    if (refusal !== undefined) return Promise.reject(refusal);
    const moved = start.move(offset);
    context.commit.add(this);
    return moved;
  }

  /** Frees the segments below the start; resolves to how many. A checkpoint that does not name them comes first. */
  async #dropBelowStart(): Promise<number> {
    const { state } = this;
    if (!(await hasSegmentBelowStart(state))) return 0;
    // The start may move on meanwhile; the checkpoint covers this one.
    const start = state.startOffset;
    try {
      await state.context.checkpointed(this);
      const dropped = await this.#onFiles(async () => {
        if (state.gone) return 0;
        await this.#writer.flush();
        return dropSegments(state, start);
      });
      return dropped ?? 0;
    } catch (error) {
      throw error instanceof LogError ? error : state.context.writeFailed(error);
    }
  }

  dirtiness(nowMs: number): Promise<Dirtiness> {
    return cleanableOf(this.state, nowMs);
  }

  compact(nowMs: number): Promise<CompactionResult> {
    return compactLog(this.state, nowMs);
  }

  /** Writes what is durable to the segments. @throws DiskError; nothing is lost then, and it may be tried again */
  flush(): Promise<void> {
    return this.#onFiles(() => this.#writer.flush());
  }

  /** Brings everything durable into synced segments and remembers it as this partition's checkpoint. */
  settle(snapshot: boolean): Promise<void> {
    if (snapshot && this.state.damage === undefined) this.state.takeSnapshot();
    return this.state.io.run(() => settle(this.state, this.#writer));
  }

  checkpointed(): void {
    this.#writer.folderDurable = this.#writer.folderMade;
  }

  /**
   * Index files of all segments as complete as can be: what is missing in them is made again from the segments. Where there is no entry yet,
   * that is a few kilobytes to read, and no reason to make two files.
   */
  async writeAllIndexes(): Promise<void> {
    if (this.state.damage !== undefined) return;
    for (const segment of this.state.segments.known)
      if (!segment.finished && segment.written.indexEntries > 0) await segment.indexes.write(true);
  }

  /** Looks whether the newest segment is there: a start does not. */
  async lookOver(): Promise<void> {
    await this.#onFiles(async () => this.state.segments.active?.check());
  }

  #onFiles<T>(work: () => Promise<T>): Promise<T | undefined> {
    return this.state.io.run(() => unlessDamaged(this.state, work));
  }

  /** Takes nothing any more. */
  close(): void {
    this.state.closed = true;
  }

  /** Ends all work on files, now and for good: the folder is about to be taken away. */
  async detach(): Promise<void> {
    this.close();
    await this.state.io.run(async () => {
      this.state.gone = true;
    });
  }

  /** Lets go of all memory. */
  release(): void {
    this.close();
    const { context, segments } = this.state;
    const { held, unwritten } = this.tail.bytes();
    this.tail.abandon();
    context.memory.released(held, unwritten);
    for (const segment of segments.known) context.cache.forget(segment);
  }
}
