// Accounts for one category of memory that clients cause the process to hold (memory-plan.ts lists the
// categories).
//
// Reservations succeed immediately while the pool has capacity. When it is full, they wait in FIFO order.
// While any are waiting, a check every 250 ms evicts clients that have not sent or read for a second,
// starting with the one that has held the most memory for the longest time.
//
// A slow client is never evicted while the pool has capacity, or while it is waiting for the broker.
//
// Invariants:
// - Reserved bytes are released exactly once.
// - A waiting reservation is granted exactly once, unless it is cancelled.
// - A reservation larger than the whole pool is granted when the pool is empty.
import type { Clock, Timer } from '@moldau/runtime';

const LOOK_MS = 250;
/** A client that makes no progress for this long may be evicted. */
export const STALLED_MS = 1000;
/**
 * The fraction of its reservation that a client must transfer to count as making progress. This defeats
 * slowloris clients. At this rate the transfer takes about a minute.
 */
const LEAST_MOVE = 1 / 64;

/** The client on whose behalf memory is reserved. */
export interface Holder {
  /**
   * Returns the total bytes that the client has sent or read, or undefined while it is waiting for the
   * broker.
   */
  moved(): number | undefined;
  /** Must release all of the client's memory immediately. */
  expel(): void;
}

interface Asking {
  readonly bytes: number;
  readonly granted: () => void;
}

export class MemoryAccount {
  readonly maxBytes: number;
  readonly #clock: Clock;
  #used = 0;
  /**
   * The non-empty reservations. An array, because a Set would be rehashed every few requests as entries come
   * and go.
   */
  readonly #holds: Hold[] = [];
  readonly #asking = new Map<Hold, Asking>();
  #timer: Timer | undefined;

  constructor(clock: Clock, maxBytes: number) {
    this.#clock = clock;
    this.maxBytes = maxBytes;
  }

  get used(): number {
    return this.#used;
  }

  get full(): boolean {
    return this.#used >= this.maxBytes;
  }

  /** Creates an empty reservation. */
  open(holder: Holder): Hold {
    return new Hold(this, holder);
  }

  /** Internal: called by MemoryReservation. */
  change(hold: Hold, bytes: number): void {
    if (bytes === 0) return;
    if (hold.bytes === 0) hold.begin(this.#holds.push(hold) - 1);
    hold.bytes += bytes;
    this.#used += bytes;
    if (hold.bytes === 0) this.#remove(hold);
    if (bytes < 0 && this.#asking.size > 0) this.#grant();
    else if (bytes > 0 && this.#used > this.maxBytes) this.#watch();
  }

  #remove({ place }: Hold): void {
    const last = this.#holds.pop()!;
    if (last.place === place) return;
    last.place = place;
    this.#holds[place] = last;
  }

  /** Internal: called by MemoryReservation. */
  ask(hold: Hold, asking: Asking): boolean {
    if (this.#asking.size === 0 && this.#fits(asking.bytes)) {
      this.change(hold, asking.bytes);
      return true;
    }
    this.#asking.set(hold, asking);
    this.#watch();
    return false;
  }

  /** Internal: called by MemoryReservation. */
  forget(hold: Hold): void {
    if (this.#asking.delete(hold)) this.#grant();
  }

  #fits(bytes: number): boolean {
    return this.#used === 0 || (!this.full && this.#used + bytes <= this.maxBytes);
  }

  #grant(): void {
    for (const [hold, { bytes, granted }] of this.#asking) {
      if (!this.#fits(bytes)) return;
      this.#asking.delete(hold);
      this.change(hold, bytes);
      granted();
    }
  }

  get #short(): boolean {
    return this.#asking.size > 0 || this.#used > this.maxBytes;
  }

  #watch(): void {
    if (this.#timer !== undefined) return;
    this.#timer = this.#clock.setTimer(LOOK_MS, () => {
      this.#timer = undefined;
      this.#look();
      if (this.#short) this.#watch();
    });
  }

  #look(): void {
    const nowMs = this.#clock.monotonic();
    const stalled: Hold[] = [];
    for (const hold of this.#holds) if (hold.stalledMs(nowMs) >= STALLED_MS) stalled.push(hold);
    const cost = (hold: Hold): number => hold.bytes * hold.stalledMs(nowMs);
    stalled.sort((a, b) => cost(b) - cost(a));
    for (const hold of stalled) {
      if (!this.#short) return;
      hold.holder.expel();
    }
  }
}

/** The memory that one client holds in a pool. */
export class Hold {
  readonly account: MemoryAccount;
  readonly holder: Holder;
  /** Modified only by the pool. */
  bytes = 0;
  /** Position in the pool's array while the reservation is non-empty. Modified only by the pool. */
  place = 0;
  #moved = -1;
  #movedMs = 0;

  constructor(account: MemoryAccount, holder: Holder) {
    this.account = account;
    this.holder = holder;
  }

  /** Internal: the pool calls this when the reservation becomes non-empty. */
  begin(place: number): void {
    this.place = place;
    this.#moved = -1;
  }

  /** Accounts for memory that is already allocated, even if the pool is full. */
  take(bytes: number): void {
    this.account.change(this, bytes);
  }

  give(bytes: number): void {
    this.account.change(this, -bytes);
  }

  /**
   * Reserves more bytes and returns true if the pool has capacity. Otherwise returns false and calls
   * `onGranted` once they are reserved. Only one call may be pending at a time.
   */
  ask(bytes: number, granted: () => void): boolean {
    return this.account.ask(this, { bytes, granted });
  }

  /** Cancels the pending reserve() call, if any. */
  forget(): void {
    this.account.forget(this);
  }

  /** Returns how long the client has made no progress, measured between stall checks. */
  stalledMs(nowMs: number): number {
    const moved = this.holder.moved();
    if (moved === undefined || this.#moved < 0 || moved - this.#moved >= this.bytes * LEAST_MOVE) {
      this.#moved = moved ?? -1;
      this.#movedMs = nowMs;
    }
    return nowMs - this.#movedMs;
  }
}
