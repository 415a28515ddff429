// A read-only log in a process that does not lead the partition, used for follower fetching (KIP-392). It
// replays the leader's commits to its observer, which tracks producers, transactions and the high watermark.
//
// Invariants:
// - It never writes.
// - `endOffset` advances only over replayed batches, so the last stable offset is correct for everything
//   below it.
import { batchBaseOffset, batchLeaderEpoch } from '@moldau/protocol/records/batch-header.ts';
import { DatabaseError } from '../../database/database.ts';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { LeaderEpochs } from '../leader-epochs.ts';
import {
  LogError,
  type FoundBatch,
  type LogObserver,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../partition-log.ts';
import { NOTHING } from '../piece.ts';
import { AbortedTransactions } from './aborted-transactions.ts';
import type { ReadCache } from './read-cache.ts';
import { expectStored, readStored, type StoredLog } from './read-stored.ts';
import type { Ends, FollowedPartition, Sequencer } from './sequencer.ts';

/**
 * Reopen the log once it holds this many aborted transactions in memory. The leader has saved the older ones
 * in PostgreSQL.
 */
const MANY_ABORTED = 10_000;

export interface FollowedLogParts {
  readonly sequencer: Sequencer;
  readonly cache: ReadCache;
}

export class FollowedPartitionLog implements PartitionLog, StoredLog {
  readonly id: PartitionId;
  readonly number: number;
  readonly damage = undefined;
  readonly epochs: LeaderEpochs;
  readonly aborted: AbortedTransactions;
  readonly sizeInBytes: number;
  startOffset: number;
  endOffset: number;
  readonly #parts: FollowedLogParts;
  readonly #observer: LogObserver;

  /** The caller must replay the batches between the snapshot and `found.nextOffset`. */
  constructor(parts: FollowedLogParts, id: PartitionId, found: FollowedPartition, observer: LogObserver) {
    this.#parts = parts;
    this.#observer = observer;
    this.id = id;
    this.number = found.number;
    this.startOffset = found.startOffset;
    this.endOffset = found.nextOffset;
    this.sizeInBytes = found.sizeInBytes;
    this.epochs = new LeaderEpochs(found.snapshot?.epochs);
    this.aborted = new AbortedTransactions(parts.sequencer, found);
  }

  /** True if the log should be reopened to free memory. */
  get worn(): boolean {
    return this.aborted.recent > MANY_ABORTED;
  }

  get durableEndOffset(): number {
    return this.endOffset;
  }

  get firstOffset(): number {
    return this.startOffset;
  }

  get storedEnd(): number {
    return this.endOffset;
  }

  get latestEpoch(): number | undefined {
    return this.epochs.latest;
  }

  /**
   * Replays the committed batches up to `nextOffset`.
   * @throws LogError. Batches replayed before the error remain applied.
   */
  async follow({ startOffset, nextOffset }: Ends): Promise<void> {
    const { cache } = this.#parts;
    while (this.endOffset < nextOffset) {
      const known = cache.find(this, this.endOffset);
      const piece = known ?? (await cache.load(this, this.endOffset));
      if (piece === undefined) break;
      for (const [i, at] of piece.starts.entries()) {
        // Batches at or after `nextOffset` may not be confirmed as durable yet.
        if (piece.baseOffsets[i]! < this.endOffset || piece.baseOffsets[i]! >= nextOffset) continue;
        this.epochs.assign(batchLeaderEpoch(piece.bytes, at), batchBaseOffset(piece.bytes, at));
        this.#observer.replay(piece.bytes, at);
      }
      if (known === undefined) piece.memory?.release();
      this.endOffset = Math.min(piece.toOffset, nextOffset);
      this.#observer.durable(this.endOffset);
    }
    if (startOffset <= this.startOffset) return;
    this.startOffset = startOffset;
    this.epochs.truncateFromStart(startOffset);
    this.#observer.startMoved(startOffset);
  }

  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    const upToOffset = Math.min(limits.upToOffset, this.endOffset);
    if (offset >= upToOffset || offset < this.startOffset) return NOTHING;
    return readStored(this.#parts.cache, this, offset, { ...limits, upToOffset });
  }

  expectRead(offset: number): boolean {
    return expectStored(this.#parts.cache, this, offset);
  }

  endOffsetOfEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined {
    return this.epochs.endOffsetOf(epoch, this.endOffset);
  }

  noteAborted(transaction: AbortedTransaction): void {
    this.aborted.note(transaction);
  }

  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const found = this.aborted.find(fromOffset, upToOffset);
    return found instanceof Promise ? asLogErrors(() => found) : found;
  }

  append(): void {
    throw this.#notLed();
  }

  bring(): void {
    throw this.#notLed();
  }

  findByTimestamp(): Promise<FoundBatch | undefined> {
    return Promise.reject(this.#notLed());
  }

  findMaxTimestamp(): Promise<FoundBatch | undefined> {
    return Promise.reject(this.#notLed());
  }

  deleteBefore(): Promise<void> {
    return Promise.reject(this.#notLed());
  }

  applyRetention(): Promise<number> {
    return Promise.reject(this.#notLed());
  }

  compact(): Promise<never> {
    return Promise.reject(this.#notLed());
  }

  configure(): void {}

  #notLed(): LogError {
    return new LogError('FENCED', `${this.id.topic}-${this.id.partition} is read-only on this broker, which is not its leader.`);
  }
}

export async function asLogErrors<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    throw new LogError('IO', `Cannot read the leader's commits from PostgreSQL: ${error.message}`, {
      cause: error,
    });
  }
}
