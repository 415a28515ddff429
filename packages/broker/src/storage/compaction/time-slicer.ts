// Time slicing and I/O throttling for background work, so that it does not delay produce and fetch requests.
//
// Invariants: work yields to the event loop after at most `SLICE_MS`, plus the time for one record or batch.
import type { Clock } from '@moldau/runtime';

/** Longer slices would show up in request latency. */
const SLICE_MS = 1;
/** `shouldYield` reads the clock only once per this many records. */
const RECORDS_PER_CLOCK_READ = 64;

export class TimeSlicer {
  readonly #clock: Clock;
  readonly #bytesPerSecond: () => number;
  #endsAt: number;
  #records = 0;
  #bytes = 0;
  #since: number;

  /** @param bytesPerSecond returns the current I/O rate limit (`log.cleaner.io.max.bytes.per.second`) */
  constructor(clock: Clock, bytesPerSecond: () => number) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
    this.#since = clock.monotonic();
    this.#endsAt = this.#since + SLICE_MS;
  }

  /** True if the slice has ended. Cheap enough to check for every record. */
  get shouldYield(): boolean {
    this.#records += 1;
    if (this.#records < RECORDS_PER_CLOCK_READ) return false;
    return this.expired;
  }

  /** Like `shouldYield`, but always reads the clock. Check this for every batch. */
  get expired(): boolean {
    this.#records = 0;
    return this.#clock.monotonic() >= this.#endsAt;
  }

  /** Yields to the event loop and starts a new slice. */
  async yield(): Promise<void> {
    await this.#sleep(0);
  }

  /** Accounts for `bytes` of I/O and sleeps as long as the rate limit requires. */
  async throttle(bytes: number): Promise<void> {
    this.#bytes += bytes;
    const dueMs = (this.#bytes / this.#bytesPerSecond()) * 1000;
    const earlyMs = dueMs - (this.#clock.monotonic() - this.#since);
    // Shorter sleeps are not worth a timer.
    if (earlyMs >= 1) await this.#sleep(earlyMs);
    if (this.#bytes > 64 * 1024 * 1024 || dueMs === 0) this.#restart();
  }

  #restart(): void {
    this.#bytes = 0;
    this.#since = this.#clock.monotonic();
  }

  async #sleep(ms: number): Promise<void> {
    await new Promise<void>((resolve) => this.#clock.setTimer(ms, resolve));
    this.#records = 0;
    this.#endsAt = this.#clock.monotonic() + SLICE_MS;
  }
}
