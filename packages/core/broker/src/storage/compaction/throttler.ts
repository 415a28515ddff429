// Limits the CPU time and I/O rate of background work, so that it does not delay produce and fetch requests.
//
// Invariants: work yields to the event loop after at most `SLICE_MS`, plus the time for one batch or
// `RECORDS_PER_CHECK` records.
import { CooperativeScheduler, sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';

/**
 * The length of a time slice: how long background work runs before it yields. Longer slices would increase
 * request latency.
 */
const SLICE_MS = 1;
/**
 * The number of records between checks of the clock. Reading the clock for every record would be too slow.
 */
const RECORDS_PER_CHECK = 64;

export class Throttler {
  readonly #clock: Clock;
  readonly #scheduler: CooperativeScheduler;
  readonly #bytesPerSecond: () => number;
  #records = 0;
  #bytes = 0;
  #since: number;

  /** @param bytesPerSecond returns the current I/O rate limit (`log.cleaner.io.max.bytes.per.second`) */
  constructor(clock: Clock, bytesPerSecond: () => number) {
    this.#clock = clock;
    this.#scheduler = new CooperativeScheduler(clock, SLICE_MS);
    this.#bytesPerSecond = bytesPerSecond;
    this.#since = clock.monotonic();
  }

  /** Counts one record. Returns true if the caller should now await `yieldIfNeeded`. */
  countRecord(): boolean {
    return ++this.#records >= RECORDS_PER_CHECK;
  }

  /** Returns a promise to await if the time slice has ended. Call this method after every batch. */
  yieldIfNeeded(): Promise<void> | undefined {
    this.#records = 0;
    // Background work also waits for a timer after yielding, so that it leaves the CPU partly idle.
    return this.#scheduler.yieldIfNeeded(this)?.then(() => sleep(this.#clock, 0));
  }

  /** Accounts for `bytes` of I/O and sleeps as long as the rate limit requires. */
  async throttle(bytes: number): Promise<void> {
    this.#bytes += bytes;
    const dueMs = (this.#bytes / this.#bytesPerSecond()) * 1000;
    const earlyMs = dueMs - (this.#clock.monotonic() - this.#since);
    // A delay below 1 ms is not worth a timer.
    if (earlyMs >= 1) await sleep(this.#clock, earlyMs);
    if (this.#bytes > 64 * 1024 * 1024 || dueMs === 0) {
      this.#bytes = 0;
      this.#since = this.#clock.monotonic();
    }
  }
}
