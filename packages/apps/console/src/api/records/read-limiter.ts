// Limits the load that reading records puts on the cluster and on the console's own event loop.
//
// Invariants:
// - All reads of one console share one budget, so ten searches cost the brokers as much as one.
// - Readers are served in FIFO order, one slice of records at a time, so a long search cannot starve a short
//   read.
import { sleep } from '@moldau/primitives';
import type { Clock } from '@moldau/runtime';
import { ApiError } from '../api-error.ts';

const MAX_BYTES_PER_SECOND = 32 * 1024 * 1024;
const MAX_RECORDS_PER_SECOND = 200_000;
/** The share of the event loop's time that filtering and decoding may use. */
const MAX_CPU_SHARE = 0.5;
/** How much unused budget accumulates, in ms. It lets a short read finish without waiting. */
const BURST_MS = 100;

/** The maximum number of concurrent reads of each kind. Each buffers a few MiB. */
const MAX_READS = { scan: 32, follow: 128, timeline: 8 } as const;
type ReadKind = keyof typeof MAX_READS;
/** The share of MAX_READS that one user may hold. */
const MAX_USER_SHARE = 0.5;

interface Cost {
  readonly bytes: number;
  readonly records: number;
  readonly cpuMs: number;
}

export class ReadLimiter {
  readonly #reads = new Set<{ readonly kind: ReadKind; readonly user: object | string }>();
  /** The monotonic time at which all work so far is paid for. */
  #paidUntil = -Infinity;

  /**
   * Registers a read until `signal` is aborted.
   *
   * @param user the user's name, or the user's client if the name is unknown
   * @throws ApiError 429 if too many reads are in progress
   */
  admit(kind: ReadKind, user: object | string, signal: AbortSignal): void {
    signal.throwIfAborted();
    const same = [...this.#reads].filter((read) => read.kind === kind);
    const own = same.filter((read) => read.user === user);
    if (same.length >= MAX_READS[kind] || own.length >= MAX_READS[kind] * MAX_USER_SHARE)
      throw new ApiError(
        429,
        'TOO_MANY_READS',
        `${same.length} reads are in progress. Stop one, or retry later.`,
      );
    const read = { kind, user };
    this.#reads.add(read);
    signal.addEventListener('abort', () => this.#reads.delete(read), { once: true });
  }

  /** Charges finished work, and waits until the budget covers it. Always yields to the event loop. */
  async pace(clock: Clock, { bytes, records, cpuMs }: Cost, signal: AbortSignal): Promise<void> {
    const now = clock.monotonic();
    const costMs = Math.max(
      (1000 * bytes) / MAX_BYTES_PER_SECOND,
      (1000 * records) / MAX_RECORDS_PER_SECOND,
      cpuMs / MAX_CPU_SHARE,
    );
    this.#paidUntil = Math.max(this.#paidUntil, now - cpuMs - BURST_MS) + costMs;
    if (this.#paidUntil > now) await sleep(clock, this.#paidUntil - now, signal);
    else await new Promise<void>((resolve) => clock.defer(resolve));
  }
}
