// Fetches that wait for records (long poll): each is woken by its partitions, or ends by its time.
//
// Must stay true: a wait ends exactly once, by records, by time, by the end of its connection or of the broker, and then holds
// nothing any more; there are never more than `waits` of them (a fetch beyond it is answered at once with what there is). Where their partitions are too many
// together, who asks for more than his share does not wait; the others still do.
import type { Clock, Timer } from '@moldau/runtime';
import type { PartitionWaiter } from '../../partition/partition-observer.ts';

/** Why a wait ended: look for records (more may still be missing), time is up, or nobody listens any more. */
export type WakeReason = 'records' | 'time' | 'closed';

/** What a fetch that waits takes in memory for each of its partitions, in bytes: the request, what is asked for, who is to be woken. */
export const WAITING_PARTITION_BYTES = 1000;

/** A partition, or one as a share group reads it. */
export interface WaitedFor {
  addWaiter(waiter: PartitionWaiter): void;
  removeWaiter(waiter: PartitionWaiter): void;
}

export interface WaitLimits {
  readonly waits: number;
  /** Of all waits together. */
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

  /** A wait over `partitions` of at most `maxWaitMs`, or undefined when too many wait already. */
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

  /** Ends every wait: the broker stops. */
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
  /** It was woken while its fetch was reading, perhaps behind the partition that has moved. */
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

  /** Something moved in a partition. Many of these in one turn make one look. */
  wake(): void {
    if (this.#woken) return;
    this.#woken = true;
    this.#clock.defer(() => this.#notify('records'));
  }

  /** Resolves at the next reason to look. */
  next(): Promise<WakeReason> {
    if (this.#ended !== undefined) return Promise.resolve(this.#ended);
    if (this.#missed) this.wake();
    return new Promise((resolve) => {
      this.#listener = resolve;
    });
  }

  /** Ends the wait and lets go of everything. */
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
