// One share group's view of a partition, held by the partition leader. Tracks acquired records, persists
// state changes and wakes waiting fetches.
//   fetch --> nextOffset --> read the log --> acquire            persisted later, and only for workers
//   acknowledge, release, lock expiry --> InFlightRecords --> write to the share coordinator
//                                               ^                  |
//                                               +-- completeWrite -+--> respond, wake fetches
// Only one write is in flight at a time. Changes made during a write go into the next write.
//
// Invariants:
// - An acknowledgement succeeds only after it is persisted.
// - A record is stored as archived only after its dead letter, which is retried until it succeeds.
// - After a leader change or an offset reset, `closed` becomes true and no acknowledgement is accepted. The
//   next request reloads the state.
// - Only one waiting fetch is woken at a time. When that fetch is done, it wakes the next one. This avoids a
//   thundering herd.
import { ErrorCode } from '@moldau/protocol';
import type { Clock, Random, Timer } from '@moldau/runtime';
import { EarliestTimer } from '../coordinator/runtime/earliest-timer.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import { type StateBatch, StoredDeliveryState } from '../coordinator/share/state-batches.ts';
import type { TrackedPartition } from '../partition/change-tracker.ts';
import type { Partition, PartitionWaiter } from '../partition/partition.ts';
import type { ShareGroupConfig } from '../config/definitions/group-configs.ts';
import type { DeadLetterWriter } from './dead-letter-writer.ts';
import {
  AcknowledgeType,
  type AcknowledgedBatch,
  type AcquiredRange,
  type Acquisition,
  type ArchivedRange,
  type BackoffEnd,
  type Claim,
  type DeliveryLimits,
  type OffsetRange,
  type AcknowledgeError,
  type StateChange,
} from './delivery.ts';
import { InFlightRecords } from './in-flight-records.ts';
import { releaseBackoff } from './release-backoff.ts';
import type { ShareStateStore, StateRead } from './share-state-store.ts';

export interface SharePartitionOptions {
  readonly id: SharePartitionId;
  readonly partition: Partition;
  readonly leaderEpoch: number;
  readonly clock: Clock;
  readonly random: Random;
  readonly store: ShareStateStore;
  /** Returns the group's current config. */
  config(isWorker?: boolean): ShareGroupConfig;
  readonly deadLetters: Pick<DeadLetterWriter, 'write' | 'findIdsTopic'>;
  /** Called when records reach the delivery count limit without being accepted. */
  readonly onExhausted: (id: SharePartitionId, ranges: readonly OffsetRange[]) => void;
  /** Called when the log has deleted a range in which the group had not finished `count` offsets. */
  readonly onLost: (id: SharePartitionId, range: OffsetRange, count: number) => void;
}

interface PendingWrite {
  readonly stored: StateBatch[];
  readonly done: ((error: ErrorCode) => void)[];
}

/**
 * Write errors after which this SharePartition must close, because it has been fenced or its state was
 * deleted.
 */
const FATAL_WRITE_ERRORS: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.FENCED_STATE_EPOCH,
  ErrorCode.INVALID_REQUEST,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]);

/** The delay before a failed dead letter is retried. It grows by this much with each failure. */
const DEAD_LETTER_RETRY_MS = 1000;
const MAX_DEAD_LETTER_RETRY_MS = 10_000;

/** How long after an acquisition a worker's locks are stored. Quick jobs are done by then. */
const STORE_LOCKS_MS = 100;
/** How long workers have to claim the locks that the previous leader had not stored. */
const CLAIM_GRACE_MS = 2500;

export class SharePartition implements PartitionWaiter {
  readonly partition: Partition;
  readonly leaderEpoch: number;
  /** Whether a worker has used this share partition since it was loaded. */
  servesWorkers = false;
  /** Called when an expiry has ended the last lock. */
  onUnlocked: (() => void) | undefined;
  readonly #options: SharePartitionOptions;
  readonly #stateEpoch: number;
  readonly #state: InFlightRecords;
  readonly #waiters = new Set<TrackedPartition<SharePartition>>();
  readonly #lockExpiryTimer: EarliestTimer;
  readonly #storeLocksTimer: EarliestTimer;
  /** The workers whose locks may not be stored yet, each with the number of its latest acquisition. */
  readonly #unstoredHolders = new Map<string, number>();
  #acquisitions = 0;
  /** The ID of the next write. */
  #nextWriteId = 1;
  #pending = emptyWrite();
  #writing = false;
  /** Resolves when all queued writes have completed. */
  #writes: Promise<void> = Promise.resolve();
  #closed = false;
  /** Resolves when the queued attempts to write dead letters have finished. */
  #deadLetterWrites: Promise<void> = Promise.resolve();
  /** Set from a failed attempt to write dead letters until an attempt succeeds. */
  #retry:
    | { failures: number; timer?: Timer | undefined; readonly ended: PromiseWithResolvers<void> }
    | undefined;
  #writesDeadLetters = true;
  /** Set while the group's rate limit or the wait for claims allows no delivery. */
  #throttleTimer: Timer | undefined;

  constructor(options: SharePartitionOptions, { stateEpoch, startOffset, stateBatches }: StateRead) {
    this.#options = options;
    this.partition = options.partition;
    this.leaderEpoch = options.leaderEpoch;
    this.#stateEpoch = stateEpoch;
    const { deliveryCountLimit } = options.config();
    this.#state = new InFlightRecords(startOffset, stateBatches, deliveryCountLimit, {
      backoffEnd: this.#backoffEnd,
      storedLocksEndMs: this.#lockedUntilMs,
    });
    this.#storeLocksTimer = new EarliestTimer(
      options.clock,
      () => void this.#storeLocks(new Map(this.#unstoredHolders)),
    );
    this.#lockExpiryTimer = new EarliestTimer(options.clock, () => this.#expire());
    this.#lockExpiryTimer.setTo(this.#state.nextExpiryMs);
    this.partition.addWaiter(this);
    void this.#queueDeadLetters();
  }

  /**
   * True after a leader change, an offset reset, a fatal write error or the end of the group's last session.
   * A closed SharePartition must be replaced with a newly loaded one.
   */
  get closed(): boolean {
    return this.#closed || this.partition.closed;
  }

  /**
   * True if the group has finished every record. Only an event of the partition, or `close`, can end that.
   * Locks, backoffs, rate limits and pauses concern unfinished records.
   */
  get isIdle(): boolean {
    const { highWatermark, log } = this.partition;
    return !this.closed && log.offlineError === undefined && this.#state.startOffset >= highWatermark;
  }

  get groupId(): string {
    return this.#options.id.groupId;
  }

  /** The delivery state of the records. Callers must only read it. */
  get state(): InFlightRecords {
    return this.#state;
  }

  /** Whether the group uses the read_committed isolation level. */
  get readsCommitted(): boolean {
    return this.#options.config(this.servesWorkers).readCommitted;
  }

  /** Only records before this offset can be delivered. */
  get fetchLimitOffset(): number {
    return this.readsCommitted ? this.partition.lastStableOffset : this.partition.highWatermark;
  }

  /** The offset to fetch from, or undefined if no record can be delivered now. */
  get nextOffset(): number | undefined {
    if (this.closed) return undefined;
    this.followLogStart();
    if (this.#throttleTimer !== undefined || this.#options.config().isPaused) return undefined;
    const next = this.#state.nextOffset(this.#limits);
    return next === undefined || next >= this.fetchLimitOffset ? undefined : next;
  }

  get #limits(): DeliveryLimits {
    const { id, deadLetters } = this.#options;
    const hasJobIds = (): boolean => deadLetters.findIdsTopic(id, this.partition) !== undefined;
    return { ...this.#options.config(), hasJobIds };
  }

  get #lockedUntilMs(): number {
    return this.#options.clock.monotonic() + this.#options.config().recordLockDurationMs;
  }

  readonly #backoffEnd: BackoffEnd = (deliveryCount) => {
    const { clock, random } = this.#options;
    const delayMs = releaseBackoff(this.#options.config().releaseBackoff, deliveryCount, random);
    return delayMs === 0 ? 0 : clock.monotonic() + delayMs;
  };

  acquire(acquisition: Omit<Acquisition, 'lockedUntilMs'>): readonly AcquiredRange[] {
    if (this.closed || this.#options.config().isPaused) return [];
    const lockedUntilMs = this.#lockedUntilMs;
    const acquired = this.#state.acquire({ ...acquisition, lockedUntilMs }, this.#limits);
    if (acquired.length > 0) this.#lockExpiryTimer.setTo(lockedUntilMs);
    void this.#persist(this.#state.takeSkipped());
    return acquired;
  }

  /** Delivers nothing at first, if a worker can have received a record from the previous leader. */
  serveWorkers(): void {
    if (this.servesWorkers) return;
    this.servesWorkers = true;
    if (this.leaderEpoch === 0) return;
    const { log, highWatermark } = this.partition;
    const previousEnd = log.endOffsetForEpoch(this.leaderEpoch - 1)?.endOffset ?? highWatermark;
    if (this.#state.startOffset < previousEnd) this.throttle(CLAIM_GRACE_MS);
  }

  /** Stores a worker's locks soon, so that the next leader gives its jobs to no other member. */
  storeLocksOf(memberId: string): void {
    this.#unstoredHolders.set(memberId, ++this.#acquisitions);
    this.#storeLocksTimer.setTo(this.#options.clock.monotonic() + STORE_LOCKS_MS);
  }

  /**
   * Resolves once a worker's locks are stored, or with an error. Await it before confirming a renewal or a
   * claim, because the worker then sends nothing for longer than the next leader would wait for its claim.
   */
  async confirmLocksOf(memberId: string): Promise<ErrorCode> {
    const acquisition = this.#unstoredHolders.get(memberId);
    if (acquisition === undefined) return ErrorCode.NONE;
    return toMemberError(await this.#storeLocks(new Map([[memberId, acquisition]])));
  }

  /** Returns whether the claim is granted. */
  claim(memberId: string, claim: Claim): boolean {
    const lock = { memberId, lockedUntilMs: this.#lockedUntilMs };
    if (this.closed || !this.#isInLog(claim) || !this.#state.claim(claim, lock, this.#limits)) return false;
    this.#lockExpiryTimer.setTo(lock.lockedUntilMs);
    this.storeLocksOf(memberId);
    return true;
  }

  /** After a restore or a mirror's failover, the offset can belong to another record. */
  #isInLog({ offset, leaderEpoch }: Claim): boolean {
    const end = this.partition.log.endOffsetForEpoch(leaderEpoch);
    return end?.epoch === leaderEpoch && offset < Math.min(end.endOffset, this.partition.highWatermark);
  }

  /** Makes a worker's records available without counting a delivery, except for the `kept` offsets. */
  async returnRecords(memberId: string, kept: readonly number[] = []): Promise<void> {
    const held = withoutOffsets(this.#state.heldBy(new Set([memberId])), kept);
    await this.acknowledge(
      memberId,
      held.map((range) => ({ ...range, acknowledgeTypes: [AcknowledgeType.RETURN] })),
    );
  }

  /** Resolves with undefined once the acknowledgement is persisted, or with an error. */
  async acknowledge(
    memberId: string,
    batches: readonly AcknowledgedBatch[],
  ): Promise<AcknowledgeError | undefined> {
    if (this.closed)
      return {
        error: ErrorCode.NOT_LEADER_OR_FOLLOWER,
        message: 'This broker is not the leader of the share partition.',
      };
    const hasRenewal = batches.some(({ acknowledgeTypes }) =>
      acknowledgeTypes.includes(AcknowledgeType.RENEW),
    );
    if (hasRenewal && !this.#options.config().renewsLocks)
      return {
        error: ErrorCode.INVALID_RECORD_STATE,
        message: 'Renewing acquisition locks is not enabled for the group.',
      };
    const options = {
      writeId: this.#nextWriteId,
      renewedUntilMs: this.#lockedUntilMs,
      backoffEnd: this.#backoffEnd,
    };
    const change = this.#state.acknowledge(memberId, batches, options, this.#limits);
    if ('error' in change) return change;
    let error = await this.#store(change);
    if (error === ErrorCode.NONE && hasRenewal) error = await this.confirmLocksOf(memberId);
    return error === ErrorCode.NONE
      ? undefined
      : {
          error: toMemberError(error),
          message: 'Failed to persist the acknowledgement with the share coordinator.',
        };
  }

  /** Releases the records of a member that has left. */
  async release(memberId: string): Promise<void> {
    if (!this.closed) await this.#store(this.#state.release(memberId, this.#nextWriteId, this.#limits));
  }

  /**
   * Resolves when all queued writes have succeeded or failed, so that the stored state can be reloaded. Also
   * waits for failed dead letters, until they are written or `stopDeadLetters` is called.
   */
  async flushed(): Promise<void> {
    await this.#writes;
    await this.#deadLetterWrites;
    await this.#retry?.ended.promise;
    await this.#deadLetterWrites;
  }

  /** Leaves the remaining dead letters to the SharePartition that next loads the stored state. */
  stopDeadLetters(): void {
    this.#writesDeadLetters = false;
    this.#endRetry();
  }

  /**
   * Persists the initial start offset. Without this write, the broker would compute a new start offset after
   * a restart, and could skip the records between the old and the new start offset.
   */
  async storeStartOffset(): Promise<ErrorCode> {
    return this.#persist([], true);
  }

  /** Skips the records that the log has deleted. It persists that, so that a loss is reported once. */
  followLogStart(): void {
    const firstOffset = this.#state.startOffset;
    const { logStartOffset } = this.partition;
    if (logStartOffset <= firstOffset || this.closed) return;
    const lost = this.#state.advanceLogStartOffset(logStartOffset);
    const range = { firstOffset, lastOffset: logStartOffset - 1 };
    if (lost > 0) this.#options.onLost(this.#options.id, range, lost);
    void this.#persist([{ ...range, deliveryState: StoredDeliveryState.ARCHIVED, deliveryCount: 0 }]);
  }

  /** Archives the waiting records before `endOffset`. Resolves once that is persisted. */
  async purge(endOffset: number): Promise<{ ranges: readonly OffsetRange[]; endOffset: number } | ErrorCode> {
    // The records that workers have returned for a pause wait only once that is persisted.
    if (this.#options.config().isPaused) await this.#writes;
    if (this.closed) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    this.followLogStart();
    const { stored } = this.#state.purge(endOffset, this.#nextWriteId);
    const error = await this.#persist(stored);
    return error === ErrorCode.NONE ? { ranges: stored, endOffset } : toMemberError(error);
  }

  /** Offers no records to fetches for `delayMs`. */
  throttle(delayMs: number): void {
    if (this.closed) return;
    this.#throttleTimer ??= this.#options.clock.setTimer(delayMs, () => {
      this.#throttleTimer = undefined;
      this.wake();
    });
  }

  addWaiter(waiter: TrackedPartition<SharePartition>): void {
    this.#waiters.add(waiter);
  }

  removeWaiter(waiter: TrackedPartition<SharePartition>): void {
    this.#waiters.delete(waiter);
  }

  /**
   * Makes every session visit this partition, unless it is idle. Wakes the fetch that has waited longest if
   * records are available, or all fetches if the partition is closed.
   */
  wake(): void {
    if (this.closed) {
      for (const waiter of this.#waiters) waiter.wake();
      return;
    }
    if (this.isIdle) return;
    let first: TrackedPartition<SharePartition> | undefined;
    for (const waiter of this.#waiters) {
      waiter.activate();
      if (waiter.turn < (first?.turn ?? Infinity)) first = waiter;
    }
    if (first !== undefined && this.nextOffset !== undefined) first.wake();
  }

  close(): void {
    this.#closed = true;
    this.#lockExpiryTimer.cancel();
    this.#throttleTimer?.cancel();
    this.#storeLocksTimer.cancel();
    this.partition.removeWaiter(this);
    this.wake();
  }

  #expire(): void {
    if (this.closed) return this.onUnlocked?.();
    void this.#store(this.#state.expire(this.#options.clock.monotonic(), this.#limits));
    this.#lockExpiryTimer.setTo(this.#state.nextExpiryMs);
    this.wake();
    if (this.#state.acquiredCount === 0) this.onUnlocked?.();
  }

  async #storeLocks(holders: ReadonlyMap<string, number>): Promise<ErrorCode> {
    if (this.closed) return ErrorCode.NOT_LEADER_OR_FOLLOWER;
    const held = this.#state.heldBy(new Set(holders.keys()));
    const error = await this.#persist(
      held.map((range) => ({ ...range, deliveryState: StoredDeliveryState.ACQUIRED })),
    );
    for (const [memberId, acquisition] of holders)
      if (error === ErrorCode.NONE && this.#unstoredHolders.get(memberId) === acquisition)
        this.#unstoredHolders.delete(memberId);
    return error;
  }

  async #store({ stored, archived }: StateChange): Promise<ErrorCode> {
    const exhausted = archived.filter(({ reason }) => reason === 'exhausted');
    if (exhausted.length > 0) this.#options.onExhausted(this.#options.id, exhausted);
    const persisted = this.#persist(stored);
    if (archived.length > 0) await this.#queueDeadLetters(persisted);
    return persisted;
  }

  /**
   * Queues an attempt to write the pending dead letters, which starts once `after` has resolved. The attempt
   * is skipped if a retry is scheduled.
   */
  #queueDeadLetters(after?: Promise<unknown>): Promise<void> {
    this.#deadLetterWrites = Promise.all([this.#deadLetterWrites, after]).then(() =>
      this.#retry?.timer === undefined ? this.#writeDeadLetters() : undefined,
    );
    return this.#deadLetterWrites;
  }

  async #writeDeadLetters(): Promise<void> {
    const { id, deadLetters, clock } = this.#options;
    const pending = (): ArchivedRange[] =>
      this.#writesDeadLetters && !this.partition.closed ? this.#state.awaitingDeadLetters() : [];
    for (let ranges = pending(); ranges.length > 0; ranges = pending()) {
      const { written, isComplete } = await deadLetters.write(id, this.partition, ranges);
      const error = await this.#persist(this.#state.archive(written, this.#nextWriteId).stored);
      if ((isComplete && error === ErrorCode.NONE) || !this.#writesDeadLetters) continue;
      const retry = (this.#retry ??= { failures: 0, ended: Promise.withResolvers() });
      retry.failures += 1;
      retry.timer = clock.setTimer(
        Math.min(retry.failures * DEAD_LETTER_RETRY_MS, MAX_DEAD_LETTER_RETRY_MS),
        () => {
          retry.timer = undefined;
          void this.#queueDeadLetters();
        },
      );
      return;
    }
    this.#endRetry();
  }

  #endRetry(): void {
    this.#retry?.timer?.cancel();
    this.#retry?.ended.resolve();
    this.#retry = undefined;
  }

  #persist(stored: readonly StateBatch[], evenIfEmpty = false): Promise<ErrorCode> {
    if (stored.length === 0 && !evenIfEmpty) return Promise.resolve(ErrorCode.NONE);
    const pending = this.#pending;
    for (const batch of stored) pending.stored.push(batch);
    return new Promise((resolve) => {
      pending.done.push(resolve);
      if (!this.#writing) this.#writes = this.#write();
    });
  }

  async #write(): Promise<void> {
    this.#writing = true;
    const { id, store } = this.#options;
    while (this.#pending.done.length > 0) {
      const { stored, done } = this.#pending;
      const writeId = this.#nextWriteId++;
      this.#pending = emptyWrite();
      const state = {
        leaderEpoch: this.leaderEpoch,
        stateEpoch: this.#stateEpoch,
        startOffset: this.#state.startOffset,
        // Only storeStartOffset() writes an empty list of batches. In that case `deliveryCompleteCount` is
        // -1, which DescribeShareGroupOffsets interprets as "nothing consumed yet".
        deliveryCompleteCount: stored.length === 0 ? -1 : this.#state.doneCount,
        stateBatches: stored,
      };
      const error = await store.write(id, state);
      this.#state.completeWrite(writeId, error === ErrorCode.NONE);
      if (FATAL_WRITE_ERRORS.has(error)) {
        this.close();
        this.stopDeadLetters();
      }
      for (const resolve of done) resolve(error);
      // A failed write leaves its records locked, and a successful one can start a backoff.
      if (!this.closed) this.#lockExpiryTimer.setTo(this.#state.nextExpiryMs);
      this.wake();
    }
    this.#writing = false;
  }
}

/** Removes offsets from sorted ranges. */
function withoutOffsets(ranges: readonly OffsetRange[], offsets: readonly number[]): OffsetRange[] {
  const descending = offsets.toSorted((a, b) => b - a);
  const rest: OffsetRange[] = [];
  for (const range of ranges) {
    let { firstOffset } = range;
    while ((descending.at(-1) ?? Infinity) <= range.lastOffset) {
      const offset = descending.pop()!;
      if (offset > firstOffset) rest.push({ firstOffset, lastOffset: offset - 1 });
      firstOffset = Math.max(firstOffset, offset + 1);
    }
    if (firstOffset <= range.lastOffset) rest.push({ firstOffset, lastOffset: range.lastOffset });
  }
  return rest;
}

const emptyWrite = (): PendingWrite => ({ stored: [], done: [] });

/** Translates a share coordinator error to the error that the member receives. */
export function toMemberError(error: ErrorCode): ErrorCode {
  return error === ErrorCode.FENCED_LEADER_EPOCH ? ErrorCode.NOT_LEADER_OR_FOLLOWER : error;
}
