// Read-only logs of partitions that another process leads, used for follower fetching (KIP-392). `Followers`
// opens these logs in batches, and polls PostgreSQL for all of them with one query.
//
// Invariants:
// - A followed log never writes. Opening it neither fences the leader nor materializes its journal.
// - Its `endOffset` advances only past batches that have been replayed, so the last stable offset is correct
//   for all offsets below `endOffset`.
import { InternalLimit } from '@moldau/primitives';
import { batchBaseOffset, batchLeaderEpoch } from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import type { AbortedTransaction } from '../aborted-transaction.ts';
import { EMPTY_SLICE } from '../chunk.ts';
import { LeaderEpochCache } from '../leader-epoch-cache.ts';
import {
  type FollowedLogs,
  type FoundBatch,
  LogError,
  type LogObserver,
  type LogSlice,
  type PartitionId,
  type PartitionLog,
  type ReadLimits,
} from '../partition-log.ts';
import { DatabaseError } from '../postgres/database.ts';
import { AbortedTransactions } from './aborted-transactions.ts';
import { OpenBatcher } from './open-batcher.ts';
import type { ReadScheduler } from './read/read-scheduler.ts';
import type { ReadCache, StoredLog } from './read-cache.ts';
import type { FollowedPartition, OffsetRange, Sequencer } from './sequencer/sequencer.ts';
import { replay } from './stored-batches.ts';

/**
 * A follower's log is reopened once it holds more than this many aborted transactions in memory. Reopening
 * frees the older entries, which the leader has saved in PostgreSQL.
 */
const MAX_ABORTED_IN_MEMORY = new InternalLimit('cluster.followed-aborted', 10_000);

export interface FollowedLogDeps {
  readonly sequencer: Sequencer;
  readonly cache: ReadCache;
}

export interface FollowersDeps extends FollowedLogDeps {
  readonly clock: Clock;
  readonly stored: ReadScheduler;
}

export class Followers implements FollowedLogs<FollowedPartitionLog> {
  readonly #deps: FollowersDeps;
  readonly #openBatcher: OpenBatcher<PartitionId, FollowedPartition | undefined>;
  /** The logs that were opened since the last `reopenAll`. */
  #current = new WeakSet<FollowedPartitionLog>();

  constructor(deps: FollowersDeps) {
    this.#deps = deps;
    this.#openBatcher = new OpenBatcher(deps.clock, (ids) => deps.sequencer.describe(ids));
  }

  async open(id: PartitionId, observer: LogObserver): Promise<FollowedPartitionLog | undefined> {
    const found = await wrapDatabaseErrors(() => this.#openBatcher.enqueue(id));
    if (found === undefined) return undefined;
    const log = new FollowedPartitionLog(this.#deps, id, found, observer);
    this.#current.add(log);
    const { endOffset } = await replay(this.#deps.stored, log, { ...found, claim: 0 }, observer).catch(
      (error: unknown) => log.rethrowReadError(error, found.startOffset),
    );
    log.endOffset = endOffset;
    log.storedEnd = endOffset;
    return log;
  }

  /** Makes the next `catchUp` report all logs as stale, because they can have records that are lost. */
  reopenAll(): void {
    this.#current = new WeakSet();
  }

  async catchUp(logs: readonly FollowedPartitionLog[]): Promise<readonly FollowedPartitionLog[]> {
    const ends = await wrapDatabaseErrors(() => this.#deps.sequencer.follow(logs.map(({ logId }) => logId)));
    if (logs.some((log) => !this.#current.has(log))) return logs;
    const stale = logs.filter(({ logId, needsReopen, snapshotOffset }) => {
      const end = ends.get(logId);
      // During a failover, a poll misses the previous leader's journal, which the snapshot can already cover.
      return needsReopen || end === undefined || end.nextOffset < snapshotOffset;
    });
    const changed = logs.filter(({ logId, startOffset, endOffset }) => {
      const end = ends.get(logId);
      return end !== undefined && (end.nextOffset > endOffset || end.startOffset > startOffset);
    });
    const results = await Promise.allSettled(changed.map((log) => log.follow(ends.get(log.logId)!)));
    return [...stale, ...changed.filter((_, i) => results[i]!.status === 'rejected')];
  }

  close(log: FollowedPartitionLog): void {
    this.#deps.cache.invalidate(log);
  }
}

/**
 * A read-only log that replays the leader's commits to its observer, which tracks producers, transactions and
 * the high watermark.
 */
export class FollowedPartitionLog implements PartitionLog, StoredLog {
  readonly id: PartitionId;
  readonly logId: number;
  readonly offlineError = undefined;
  readonly compactionPasses = 0;
  readonly epochs: LeaderEpochCache;
  readonly aborted: AbortedTransactions;
  readonly sizeInBytes: number;
  /** The offset of the producer snapshot at the time the log was opened. */
  readonly snapshotOffset: number;
  startOffset: number;
  endOffset: number;
  /** The confirmed end offset of the leader. It exceeds `endOffset` while the log replays new batches. */
  storedEnd: number;
  readonly #deps: FollowedLogDeps;
  readonly #observer: LogObserver;

  /**
   * The caller must replay the batches between the producer snapshot (`found.snapshot`) and
   * `found.nextOffset`.
   */
  constructor(deps: FollowedLogDeps, id: PartitionId, found: FollowedPartition, observer: LogObserver) {
    this.#deps = deps;
    this.#observer = observer;
    this.id = id;
    this.logId = found.logId;
    this.startOffset = found.startOffset;
    this.endOffset = found.nextOffset;
    this.storedEnd = found.nextOffset;
    this.sizeInBytes = found.sizeInBytes;
    this.snapshotOffset = found.snapshot?.offset ?? 0;
    this.epochs = new LeaderEpochCache(found.snapshot?.epochs);
    this.aborted = new AbortedTransactions(deps.sequencer, found);
  }

  /** True if the log should be reopened to free memory. */
  get needsReopen(): boolean {
    return this.aborted.recent > MAX_ABORTED_IN_MEMORY.value;
  }

  get durableEndOffset(): number {
    return this.endOffset;
  }

  get firstOffset(): number {
    return this.startOffset;
  }

  get latestEpoch(): number | undefined {
    return this.epochs.latest;
  }

  /**
   * Replays the committed batches up to `nextOffset`. If this fails, the batches replayed so far remain
   * applied.
   * @throws LogError
   */
  async follow({ startOffset, nextOffset }: OffsetRange): Promise<void> {
    this.storedEnd = Math.max(this.storedEnd, nextOffset);
    while (this.endOffset < nextOffset) {
      const chunk = await this.#deps.cache.load(this, this.endOffset);
      if (chunk === undefined) break;
      for (const at of chunk.starts) {
        const baseOffset = batchBaseOffset(chunk.bytes, at);
        // Skip batches that were already replayed. Also skip those at or after `nextOffset`, which might not
        // be confirmed as durable yet.
        if (baseOffset < this.endOffset || baseOffset >= nextOffset) continue;
        this.epochs.assign(batchLeaderEpoch(chunk.bytes, at), baseOffset);
        this.#observer.replay(chunk.bytes, at);
      }
      chunk.memory?.release();
      this.endOffset = Math.min(chunk.toOffset, nextOffset);
      this.#observer.durable(this.endOffset);
    }
    if (startOffset <= this.startOffset) return;
    this.startOffset = startOffset;
    this.epochs.truncateFromStart(startOffset);
    this.#observer.startMoved(startOffset);
  }

  read(offset: number, limits: ReadLimits): LogSlice | Promise<LogSlice> {
    const upToOffset = Math.min(limits.upToOffset, this.endOffset);
    if (offset >= upToOffset || offset < this.startOffset) return EMPTY_SLICE;
    const slice = this.#deps.cache.read(this, offset, { ...limits, upToOffset });
    return slice instanceof Promise
      ? slice.catch((error: unknown) => this.rethrowReadError(error, offset))
      : slice;
  }

  /** Throws a retriable error instead of `CORRUPT` if the leader has deleted `offset` since the last poll. */
  async rethrowReadError(error: unknown, offset: number): Promise<never> {
    if (!(error instanceof LogError) || error.code !== 'CORRUPT') throw error;
    const [current] = await wrapDatabaseErrors(() => this.#deps.sequencer.describe([this.id]));
    if (current !== undefined && current.startOffset <= offset) throw error;
    throw new LogError(
      'IO',
      `Offset ${offset} of ${this.id.topic}-${this.id.partition} was deleted during the read.`,
    );
  }

  prefetch(offset: number, reader: object): boolean {
    return this.#deps.cache.prefetch(this, offset, reader);
  }

  endOffsetForEpoch(epoch: number): { readonly epoch: number; readonly endOffset: number } | undefined {
    return this.epochs.endOffsetFor(epoch, this.endOffset);
  }

  recordAborted(transaction: AbortedTransaction): void {
    this.aborted.add(transaction);
  }

  abortedTransactions(
    fromOffset: number,
    upToOffset: number,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]> {
    const found = this.aborted.find(fromOffset, upToOffset);
    return found instanceof Promise ? wrapDatabaseErrors(() => found) : found;
  }

  append(): void {
    throw this.#notLeaderError();
  }

  importBatches(): void {
    throw this.#notLeaderError();
  }

  findByTimestamp(): Promise<FoundBatch | undefined> {
    return Promise.reject(this.#notLeaderError());
  }

  findMaxTimestamp(): Promise<FoundBatch | undefined> {
    return Promise.reject(this.#notLeaderError());
  }

  deleteBefore(): Promise<void> {
    return Promise.reject(this.#notLeaderError());
  }

  applyRetention(): Promise<number> {
    return Promise.reject(this.#notLeaderError());
  }

  compact(): Promise<never> {
    return Promise.reject(this.#notLeaderError());
  }

  configure(): void {}

  #notLeaderError(): LogError {
    return new LogError(
      'FENCED',
      `${this.id.topic}-${this.id.partition} is read-only on this broker, which is not its leader.`,
    );
  }
}

async function wrapDatabaseErrors<Result>(work: () => Promise<Result>): Promise<Result> {
  try {
    return await work();
  } catch (error) {
    if (!(error instanceof DatabaseError)) throw error;
    throw new LogError('IO', `Cannot read the leader's commits from PostgreSQL: ${error.message}`, {
      cause: error,
    });
  }
}
