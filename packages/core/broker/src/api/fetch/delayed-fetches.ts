// Delayed fetches (long polls), the equivalent of Kafka's fetch purgatory. A delayed fetch is woken by one of
// its partitions or by its timeout.
//
// Invariants:
// - A delayed fetch ends exactly once, and then holds no resources.
// - At most `maxFetches` fetches wait. Any further fetch completes immediately with the available records.
// - A fetch that would raise the total number of held partitions above `maxPartitions` may wait only if
//   its own partition count is at most `maxPartitions` divided by the number of waiting fetches, including
//   itself.
import type { Clock, Timer } from '@moldau/runtime';
import type { PartitionWaiter } from '../../partition/partition.ts';

/** Why a delayed fetch woke: records may be available, it timed out, or the connection or broker closed. */
export type WakeReason = 'records' | 'time' | 'closed';

/** The estimated memory that a delayed fetch uses for each of its partitions. */
export const DELAYED_FETCH_PARTITION_BYTES = 1000;

/** The ChangeTracker of a fetch or a session. */
interface WatchedPartitions {
  addWaiter(waiter: PartitionWaiter): void;
  removeWaiter(waiter: PartitionWaiter): void;
}

export interface DelayedFetchLimits {
  readonly maxFetches: number;
  /** The maximum number of held partitions, summed over all delayed fetches. */
  readonly maxPartitions: number;
}

export class DelayedFetches {
  readonly #clock: Clock;
  readonly #limits: DelayedFetchLimits;
  readonly #fetches = new Set<DelayedFetch>();
  #partitions = 0;

  constructor(clock: Clock, limits: DelayedFetchLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get size(): number {
    return this.#fetches.size;
  }

  /** The total number of partitions that the delayed fetches hold in memory. */
  get partitions(): number {
    return this.#partitions;
  }

  /**
   * Registers a delayed fetch. Returns undefined if a limit is reached.
   * @param size the partitions that the fetch holds in memory. Those of a session count towards its cache.
   */
  open(partitions: WatchedPartitions, maxWaitMs: number, size = 0): DelayedFetch | undefined {
    const { maxFetches, maxPartitions } = this.#limits;
    if (this.#fetches.size >= maxFetches) return undefined;
    if (this.#partitions + size > maxPartitions && size > maxPartitions / (this.#fetches.size + 1))
      return undefined;
    const delayedFetch = new DelayedFetch(this.#clock, partitions, maxWaitMs, () => {
      this.#fetches.delete(delayedFetch);
      this.#partitions -= size;
    });
    this.#fetches.add(delayedFetch);
    this.#partitions += size;
    return delayedFetch;
  }

  /** Ends all delayed fetches, at shutdown. */
  close(): void {
    for (const delayedFetch of this.#fetches) delayedFetch.end('closed');
  }
}

export class DelayedFetch implements PartitionWaiter {
  readonly #clock: Clock;
  readonly #partitions: WatchedPartitions;
  readonly #timer: Timer;
  readonly #onEnd: () => void;
  #wakeupScheduled = false;
  /**
   * True if a wakeup arrived while the Fetch handler was reading partitions instead of awaiting `next()`. The
   * handler must then read again, because the new records may be in a partition that it had already read.
   */
  #missedWakeup = false;
  #endReason: WakeReason | undefined;
  #listener: ((reason: WakeReason) => void) | undefined;

  constructor(clock: Clock, partitions: WatchedPartitions, maxWaitMs: number, onEnd: () => void) {
    this.#clock = clock;
    this.#partitions = partitions;
    this.#onEnd = onEnd;
    partitions.addWaiter(this);
    this.#timer = clock.setTimer(maxWaitMs, () => this.end('time'));
  }

  /**
   * Called when a watched partition may have new records. Wakeups in one event loop iteration are coalesced.
   */
  wake(): void {
    if (this.#wakeupScheduled) return;
    this.#wakeupScheduled = true;
    this.#clock.defer(() => this.#notify('records'));
  }

  /** Resolves at the next wakeup. */
  next(): Promise<WakeReason> {
    if (this.#endReason !== undefined) return Promise.resolve(this.#endReason);
    if (this.#missedWakeup) this.wake();
    return new Promise((resolve) => {
      this.#listener = resolve;
    });
  }

  /** Ends this delayed fetch and unregisters it from its partitions. */
  end(reason: WakeReason): void {
    if (this.#endReason !== undefined) return;
    this.#endReason = reason;
    this.#timer.cancel();
    this.#partitions.removeWaiter(this);
    this.#onEnd();
    this.#notify(reason);
  }

  #notify(reason: WakeReason): void {
    this.#wakeupScheduled = false;
    const listener = this.#listener;
    this.#listener = undefined;
    this.#missedWakeup = listener === undefined;
    listener?.(reason);
  }
}
