// A partition as one share group reads it, at the leader of the partition: who works on which records, stored as it changes, and who waits for some.
//
//   fetch --> nextOffset --> log --> acquire                               at once: nobody has to know of it after a crash
//   acknowledge, release, lock ran out --> RecordsInFlight --> write       one write at a time; what comes meanwhile goes with the next
//                                                 ^             |
//                                                 +-- settled --+--> members are answered, those that wait look again
//
// Must stay true:
//   - a member is told that its acknowledgement counts only once that is stored;
//   - where another leads the partition now, or the group began anew, nothing is stored any more: `over` is set, and whoever asks reads the state again;
//   - of those that wait one is woken at a time, who wakes the next when he is done: a thousand workers do not run for one record.
import { ErrorCode } from '@moldau/protocol/generated/errors.ts';
import type { Clock } from '@moldau/runtime';
import { EarliestTimer } from '../coordinator/earliest-timer.ts';
import type { SharePartitionId } from '../coordinator/share/share-records.ts';
import type { StoredBatch } from '../coordinator/share/stored-batches.ts';
import type { Partition } from '../partition/partition.ts';
import type { PartitionWaiter } from '../partition/partition-observer.ts';
import type { ShareGroupConfig } from '../settings/share-group-config.ts';
import type { DeadLetters } from './dead-letters.ts';
import {
  AcknowledgeType,
  type AcknowledgedBatch,
  type AcquiredRange,
  type Acquisition,
  type DeliveryLimits,
  type GivenUp,
  type OffsetRange,
  type Refusal,
  type StateChange,
} from './delivery.ts';
import { RecordsInFlight } from './records-in-flight.ts';
import type { ShareStateStore, StateRead } from './share-state-store.ts';

export interface SharePartitionOptions {
  readonly id: SharePartitionId;
  readonly partition: Partition;
  readonly leaderEpoch: number;
  readonly clock: Clock;
  readonly store: ShareStateStore;
  /** The group's settings of now. */
  config(): ShareGroupConfig;
  readonly deadLetters: Pick<DeadLetters, 'write'>;
  /** Records were delivered as often as may be, and nobody has accepted them. */
  readonly onExhausted: (id: SharePartitionId, ranges: readonly OffsetRange[]) => void;
}

interface Write {
  readonly stored: StoredBatch[];
  readonly givenUp: GivenUp[];
  readonly done: ((error: ErrorCode) => void)[];
}

/** Nobody else says this of a write: the state is another's now. */
const OVER: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.FENCED_LEADER_EPOCH,
  ErrorCode.FENCED_STATE_EPOCH,
  ErrorCode.INVALID_REQUEST,
  ErrorCode.UNKNOWN_TOPIC_OR_PARTITION,
]);

export class SharePartition implements PartitionWaiter {
  readonly partition: Partition;
  readonly leaderEpoch: number;
  readonly #options: SharePartitionOptions;
  readonly #stateEpoch: number;
  readonly #state: RecordsInFlight;
  readonly #waiters = new Set<PartitionWaiter>();
  readonly #expiry: EarliestTimer;
  /** The number of the write that is next to begin. */
  #nextWrite = 1;
  #pending = emptyWrite();
  #writing = false;
  /** Resolves when nothing is to be written any more. */
  #writes: Promise<void> = Promise.resolve();
  #over = false;

  constructor(options: SharePartitionOptions, { stateEpoch, startOffset, stateBatches }: StateRead) {
    this.#options = options;
    this.partition = options.partition;
    this.leaderEpoch = options.leaderEpoch;
    this.#stateEpoch = stateEpoch;
    this.#state = new RecordsInFlight(startOffset, stateBatches);
    this.#expiry = new EarliestTimer(options.clock, () => this.#expire());
    this.partition.addWaiter(this);
  }

  /** Another leads the partition, the group began anew, or nobody of the group is here: the state has to be read again. */
  get over(): boolean {
    return this.#over || this.partition.closed;
  }

  /** For tests and whoever looks into it. */
  get state(): RecordsInFlight {
    return this.#state;
  }

  /** Whether records of transactions count only once those are committed. */
  get readsCommitted(): boolean {
    return this.#options.config().readCommitted;
  }

  /** Records below may be delivered. */
  get deliveredTo(): number {
    return this.readsCommitted ? this.partition.lastStableOffset : this.partition.highWatermark;
  }

  /** From where the next records for a member are to be read; undefined: there is nothing for anybody now. */
  get nextOffset(): number | undefined {
    if (this.over) return undefined;
    this.#state.deletedBefore(this.partition.logStartOffset);
    const next = this.#state.nextOffset(this.#limits);
    return next === undefined || next >= this.deliveredTo ? undefined : next;
  }

  get #limits(): DeliveryLimits {
    return this.#options.config();
  }

  get #lockedUntilMs(): number {
    return this.#options.clock.monotonic() + this.#options.config().recordLockDurationMs;
  }

  acquire(acquisition: Omit<Acquisition, 'lockedUntilMs'>): readonly AcquiredRange[] {
    if (this.over) return [];
    const lockedUntilMs = this.#lockedUntilMs;
    const acquired = this.#state.acquire({ ...acquisition, lockedUntilMs }, this.#limits);
    if (acquired.length > 0) this.#expiry.setTo(lockedUntilMs);
    return acquired;
  }

  /** Undefined, once that is stored: it counts. */
  async acknowledge(memberId: string, batches: readonly AcknowledgedBatch[]): Promise<Refusal | undefined> {
    if (this.over)
      return { error: ErrorCode.NOT_LEADER_OR_FOLLOWER, message: 'The share partition is not led here.' };
    const renews = batches.some(({ acknowledgeTypes }) => acknowledgeTypes.includes(AcknowledgeType.RENEW));
    if (renews && !this.#options.config().renewsLocks)
      return {
        error: ErrorCode.INVALID_RECORD_STATE,
        message: 'Renewing acquisition locks is not enabled for the group.',
      };
    const by = { write: this.#nextWrite, renewedUntilMs: this.#lockedUntilMs };
    const change = this.#state.acknowledge(memberId, batches, by, this.#limits);
    if ('error' in change) return change;
    const error = await this.#store(change);
    return error === ErrorCode.NONE
      ? undefined
      : { error: toldError(error), message: 'It could not be stored.' };
  }

  /** The member is gone: others get what it has. */
  async release(memberId: string): Promise<void> {
    if (!this.over) await this.#store(this.#state.release(memberId, this.#nextWrite, this.#limits));
  }

  /** Everything that was to be stored is, or cannot be: what is read of the state then is all of it. */
  settled(): Promise<void> {
    return this.#writes;
  }

  /** Stores where the group begins: otherwise it would begin elsewhere after a restart, and leave out what came meanwhile. */
  async storeStart(): Promise<ErrorCode> {
    return this.#store({ stored: [], givenUp: [] }, true);
  }

  addWaiter(waiter: PartitionWaiter): void {
    this.#waiters.add(waiter);
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.#waiters.delete(waiter);
  }

  /** There may be something for somebody who waits. */
  wake(): void {
    if (this.over) {
      for (const waiter of this.#waiters) waiter.wake();
      return;
    }
    const [first] = this.#waiters;
    if (first === undefined || this.nextOffset === undefined) return;
    // The next time it is another's turn.
    this.#waiters.delete(first);
    this.#waiters.add(first);
    first.wake();
  }

  close(): void {
    this.#over = true;
    this.#expiry.cancel();
    this.partition.removeWaiter(this);
    this.wake();
  }

  #expire(): void {
    if (this.over) return;
    void this.#store(this.#state.expire(this.#options.clock.monotonic(), this.#limits));
    this.#expiry.setTo(this.#state.nextExpiryMs);
    this.wake();
  }

  #store({ stored, givenUp }: StateChange, always = false): Promise<ErrorCode> {
    const exhausted = givenUp.filter(({ reason }) => reason === 'exhausted');
    if (exhausted.length > 0) this.#options.onExhausted(this.#options.id, exhausted);
    if (stored.length === 0 && !always) return Promise.resolve(ErrorCode.NONE);
    const pending = this.#pending;
    for (const batch of stored) pending.stored.push(batch);
    for (const range of givenUp) pending.givenUp.push(range);
    return new Promise((resolve) => {
      pending.done.push(resolve);
      if (!this.#writing) this.#writes = this.#write();
    });
  }

  async #write(): Promise<void> {
    this.#writing = true;
    const { id, store, deadLetters } = this.#options;
    while (this.#pending.done.length > 0) {
      const { stored, givenUp, done } = this.#pending;
      const write = this.#nextWrite++;
      this.#pending = emptyWrite();
      // As it is now: what is given up meanwhile goes with the next write, behind letters of its own.
      const state = {
        leaderEpoch: this.leaderEpoch,
        stateEpoch: this.#stateEpoch,
        startOffset: this.#state.startOffset,
        // Only storeStart() writes no batches. -1 tells DescribeShareGroupOffsets that nothing was consumed.
        deliveryCompleteCount: stored.length === 0 ? -1 : this.#state.doneCount,
        stateBatches: stored,
      };
      if (givenUp.length > 0) await deadLetters.write(id, this.partition, givenUp);
      const error = await store.write(id, state);
      this.#state.settled(write, error === ErrorCode.NONE);
      if (OVER.has(error)) this.close();
      for (const resolve of done) resolve(error);
      if (error !== ErrorCode.NONE) this.#expiry.setTo(this.#state.nextExpiryMs);
      this.wake();
    }
    this.#writing = false;
  }
}

const emptyWrite = (): Write => ({ stored: [], givenUp: [], done: [] });

/** What a member is told when the coordinator said this. */
export function toldError(error: ErrorCode): ErrorCode {
  return error === ErrorCode.FENCED_LEADER_EPOCH ? ErrorCode.NOT_LEADER_OR_FOLLOWER : error;
}
