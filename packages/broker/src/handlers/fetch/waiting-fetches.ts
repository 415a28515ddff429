// Delayed fetches (long polls), the equivalent of Kafka's fetch purgatory. Each is woken by its partitions or
// by its timeout.
//
// Invariants:
// - A delayed fetch ends exactly once, and then holds no resources.
// - There are at most `maxFetches`. A fetch beyond that limit completes immediately with the available
//   records.
// - Once the total partition limit is reached, only fetches with at most an equal share of it may wait.
import type { Clock, Timer } from '@moldau/runtime';
import type { PartitionWaiter } from '../../partition/partition-observer.ts';

/** Why a delayed fetch woke: records may be available, it timed out, or the connection or broker closed. */
export type WakeReason = 'records' | 'time' | 'closed';

/**
 * The memory that a delayed fetch uses per partition: the request, the fetch target and the waiter
 * registration.
 */
export const WAITING_PARTITION_BYTES = 1000;

/** A partition or a share partition. */
export interface WaitedFor {
  addWaiter(waiter: PartitionWaiter): void;
  removeWaiter(waiter: PartitionWaiter): void;
}

export interface WaitLimits {
  readonly waits: number;
  /** Across all delayed fetches. */
  readonly maxPartitions: number;
}

export class WaitingFetches {
  readonly #clock: Clock;
  readonly #limits: WaitLimits;
  readonly #waits = new Set<Wait>();
  #partitions = 0;

  constructor(clock: Clock, limits: WaitLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get size(): number {
    return this.#waits.size;
  }

  /** Registers a delayed fetch. Returns undefined if a limit is reached. */
  open(partitions: ReadonlySet<WaitedFor>, maxWaitMs: number): Wait | undefined {
    const { waits, maxPartitions } = this.#limits;
    const { size } = partitions;
    if (this.#waits.size >= waits) return undefined;
    if (this.#partitions + size > maxPartitions && size > maxPartitions / (this.#waits.size + 1))
      return undefined;
    const wait = new Wait(this.#clock, [...partitions], maxWaitMs, () => {
      this.#waits.delete(wait);
      this.#partitions -= size;
    });
    this.#waits.add(wait);
    this.#partitions += size;
    return wait;
  }

  /** Ends all delayed fetches, at shutdown. */
  close(): void {
    for (const wait of this.#waits) wait.end('closed');
  }
}

export class Wait implements PartitionWaiter {
  readonly #clock: Clock;
  readonly #partitions: readonly WaitedFor[];
  readonly #timer: Timer;
  readonly #onEnd: () => void;
  #woken = false;
  /** Set if a wakeup arrived during a read, possibly for a partition that the read had already passed. */
  #missed = false;
  #ended: WakeReason | undefined;
  #listener: ((reason: WakeReason) => void) | undefined;

  constructor(clock: Clock, partitions: readonly WaitedFor[], maxWaitMs: number, onEnd: () => void) {
    this.#clock = clock;
    this.#partitions = partitions;
    this.#onEnd = onEnd;
    for (const partition of partitions) partition.addWaiter(this);
    this.#timer = clock.setTimer(maxWaitMs, () => this.end('time'));
  }

  /** Called when a partition advances. Wakeups in one event loop iteration are coalesced. */
  wake(): void {
    if (this.#woken) return;
    this.#woken = true;
    this.#clock.defer(() => this.#notify('records'));
  }

  /** Resolves at the next wakeup. */
  next(): Promise<WakeReason> {
    if (this.#ended !== undefined) return Promise.resolve(this.#ended);
    if (this.#missed) this.wake();
    return new Promise((resolve) => {
      this.#listener = resolve;
    });
  }

  /** Ends the wait and unregisters it from its partitions. */
  end(reason: WakeReason): void {
    if (this.#ended !== undefined) return;
    this.#ended = reason;
    this.#timer.cancel();
    for (const partition of this.#partitions) partition.removeWaiter(this);
    this.#onEnd();
    this.#notify(reason);
  }

  #notify(reason: WakeReason): void {
    this.#woken = false;
    const listener = this.#listener;
    this.#listener = undefined;
    this.#missed = listener === undefined;
    listener?.(reason);
  }
}
