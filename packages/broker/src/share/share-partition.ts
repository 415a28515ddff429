// One share group's view of a partition, held by the partition leader. Tracks acquired records, persists
// state changes and wakes waiting fetches.
//
//   fetch --> nextOffset --> read the log --> acquire            not persisted
//   acknowledge, release, lock expiry --> InFlightRecords --> write to the share coordinator
//                                               ^                  |
//                                               +-- completeWrite -+--> respond, wake fetches
//
// One write is in flight at a time. Changes made meanwhile go into the next write.
//
// Invariants:
// - An acknowledgement succeeds only after it is persisted.
// - After a leader change or an offset reset, nothing more is written. `closed` becomes true and the next
//   request reloads the state.
// - One waiting fetch is woken at a time, and it wakes the next when it is done. This avoids a thundering
//   herd.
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
  /** Returns the group's current config. */
  config(): ShareGroupConfig;
  readonly deadLetters: Pick<DeadLetters, 'write'>;
  /** Called when records reach the delivery count limit without being accepted. */
  readonly onExhausted: (id: SharePartitionId, ranges: readonly OffsetRange[]) => void;
}

interface Write {
  readonly stored: StoredBatch[];
  readonly givenUp: GivenUp[];
  readonly done: ((error: ErrorCode) => void)[];
}

/** Write errors that mean that this instance is fenced or its state was deleted. */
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
  /** The ID of the next write. */
  #nextWrite = 1;
  #pending = emptyWrite();
  #writing = false;
  /** Resolves when all queued writes have completed. */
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

  /**
   * True after a leader change, an offset reset or the end of the group's last session. The state must be
   * reloaded.
   */
  get over(): boolean {
    return this.#over || this.partition.closed;
  }

  /** For tests and debugging. */
  get state(): RecordsInFlight {
    return this.#state;
  }

  /** Whether the group uses the read_committed isolation level. */
  get readsCommitted(): boolean {
    return this.#options.config().readCommitted;
  }

  /** Only records before this offset can be delivered. */
  get deliveredTo(): number {
    return this.readsCommitted ? this.partition.lastStableOffset : this.partition.highWatermark;
  }

  /** The offset to fetch from, or undefined if no record can be delivered now. */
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

  /** Resolves with undefined once the acknowledgement is persisted, or with an error. */
  async acknowledge(memberId: string, batches: readonly AcknowledgedBatch[]): Promise<Refusal | undefined> {
    if (this.over)
      return { error: ErrorCode.NOT_LEADER_OR_FOLLOWER, message: 'This broker is not the leader of the share partition.' };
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
      : { error: toldError(error), message: 'Failed to persist the acknowledgement with the share coordinator.' };
  }

  /** Releases the records of a member that has left. */
  async release(memberId: string): Promise<void> {
    if (!this.over) await this.#store(this.#state.release(memberId, this.#nextWrite, this.#limits));
  }

  /** Resolves when all queued writes have succeeded or failed, so that the stored state can be reloaded. */
  settled(): Promise<void> {
    return this.#writes;
  }

  /**
   * Persists the initial start offset. Otherwise a restart would recompute it and skip the records produced
   * meanwhile.
   */
  async storeStart(): Promise<ErrorCode> {
    return this.#store({ stored: [], givenUp: [] }, true);
  }

  addWaiter(waiter: PartitionWaiter): void {
    this.#waiters.add(waiter);
  }

  removeWaiter(waiter: PartitionWaiter): void {
    this.#waiters.delete(waiter);
  }

  /** Wakes one waiting fetch if records are available, or all of them if the partition is closed. */
  wake(): void {
    if (this.over) {
      for (const waiter of this.#waiters) waiter.wake();
      return;
    }
    const [first] = this.#waiters;
    if (first === undefined || this.nextOffset === undefined) return;
    // Rotate the waiters for round-robin fairness.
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
      // Capture the state before awaiting. Records archived meanwhile belong to the next write, after their
      // own dead letters.
      const state = {
        leaderEpoch: this.leaderEpoch,
        stateEpoch: this.#stateEpoch,
        startOffset: this.#state.startOffset,
        // Only storeStart() writes no batches. For DescribeShareGroupOffsets, -1 means that nothing was
        // consumed.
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

/** Translates a share coordinator error to the error that the member receives. */
export function toldError(error: ErrorCode): ErrorCode {
  return error === ErrorCode.FENCED_LEADER_EPOCH ? ErrorCode.NOT_LEADER_OR_FOLLOWER : error;
}
