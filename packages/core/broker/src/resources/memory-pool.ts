// Accounts for one category of memory that clients cause the process to hold (memory-budget.ts lists the
// categories).
//
// Reservations succeed immediately while the pool has capacity. When the pool is full, reservations wait in
// FIFO order. While any reservation is waiting or the pool is over its limit, a check runs every 250 ms and
// evicts clients that have sent or read almost no data for a second. The client with the largest product of
// reserved bytes and stall time is evicted first.
// A slow client is never evicted while the pool has capacity, or while the client is waiting for the broker.
// Invariants:
// - Reserved bytes are released exactly once.
// - A waiting reservation is granted exactly once, unless it is cancelled.
// - A reservation larger than the whole pool is granted when the pool is empty.
import type { Clock, Timer } from '@moldau/runtime';

const STALL_CHECK_INTERVAL_MS = 250;
/** A client that makes no progress for this long becomes a candidate for eviction. */
export const STALLED_MS = 1000;
/**
 * The fraction of its reserved bytes that a client must transfer within `STALLED_MS` to count as making
 * progress. This defeats slowloris clients. At the minimum rate, transferring all reserved bytes takes about
 * a minute.
 */
const MIN_PROGRESS_FRACTION = 1 / 64;

/** The client on whose behalf memory is reserved. */
export interface MemoryOwner {
  /**
   * Returns the total bytes that the client has sent or read, or undefined while the client is waiting for
   * the broker.
   */
  transferredBytes(): number | undefined;
  /** Evicts the client. Must release all of the client's memory immediately. */
  evict(): void;
}

interface PendingReservation {
  readonly bytes: number;
  readonly onGranted: () => void;
}

export class MemoryPool {
  readonly maxBytes: number;
  readonly #clock: Clock;
  #used = 0;
  /**
   * The non-empty reservations. This is an array, because a Set would be rehashed every few requests as
   * reservations are added and removed.
   */
  readonly #reservations: MemoryReservation[] = [];
  readonly #pending = new Map<MemoryReservation, PendingReservation>();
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
  createReservation(owner: MemoryOwner): MemoryReservation {
    return new MemoryReservation(this, owner);
  }

  /** Internal: called by MemoryReservation. */
  adjust(reservation: MemoryReservation, bytes: number): void {
    if (bytes === 0) return;
    if (reservation.bytes === 0) reservation.activate(this.#reservations.push(reservation) - 1);
    reservation.bytes += bytes;
    this.#used += bytes;
    if (reservation.bytes === 0) this.#remove(reservation);
    if (bytes < 0 && this.#pending.size > 0) this.#grantPending();
    else if (bytes > 0 && this.#used > this.maxBytes) this.#scheduleStallCheck();
  }

  #remove({ index }: MemoryReservation): void {
    const last = this.#reservations.pop()!;
    if (last.index === index) return;
    last.index = index;
    this.#reservations[index] = last;
  }

  /** Internal: called by MemoryReservation. */
  reserve(reservation: MemoryReservation, pending: PendingReservation): boolean {
    if (this.#pending.size === 0 && this.#fits(pending.bytes)) {
      this.adjust(reservation, pending.bytes);
      return true;
    }
    this.#pending.set(reservation, pending);
    this.#scheduleStallCheck();
    return false;
  }

  /** Internal: called by MemoryReservation. */
  cancelPending(reservation: MemoryReservation): void {
    if (this.#pending.delete(reservation)) this.#grantPending();
  }

  #fits(bytes: number): boolean {
    return this.#used === 0 || (!this.full && this.#used + bytes <= this.maxBytes);
  }

  #grantPending(): void {
    for (const [reservation, { bytes, onGranted }] of this.#pending) {
      if (!this.#fits(bytes)) return;
      this.#pending.delete(reservation);
      this.adjust(reservation, bytes);
      onGranted();
    }
  }

  get #isExhausted(): boolean {
    return this.#pending.size > 0 || this.#used > this.maxBytes;
  }

  #scheduleStallCheck(): void {
    if (this.#timer !== undefined) return;
    this.#timer = this.#clock.setTimer(STALL_CHECK_INTERVAL_MS, () => {
      this.#timer = undefined;
      this.#evictStalled();
      if (this.#isExhausted) this.#scheduleStallCheck();
    });
  }

  #evictStalled(): void {
    const nowMs = this.#clock.monotonic();
    const stalled: MemoryReservation[] = [];
    for (const reservation of this.#reservations)
      if (reservation.updateStallTime(nowMs) >= STALLED_MS) stalled.push(reservation);
    const cost = (reservation: MemoryReservation): number =>
      reservation.bytes * reservation.updateStallTime(nowMs);
    stalled.sort((a, b) => cost(b) - cost(a));
    for (const reservation of stalled) {
      if (!this.#isExhausted) return;
      reservation.owner.evict();
    }
  }
}

/** The memory that one client holds in a pool. */
export class MemoryReservation {
  readonly pool: MemoryPool;
  readonly owner: MemoryOwner;
  /** The number of reserved bytes. Modified only by the pool. */
  bytes = 0;
  /** Position in the pool's array while the reservation is non-empty. Modified only by the pool. */
  index = 0;
  #transferredBytes = -1;
  #lastProgressMs = 0;

  constructor(pool: MemoryPool, owner: MemoryOwner) {
    this.pool = pool;
    this.owner = owner;
  }

  /** Internal: the pool calls this when the reservation becomes non-empty. */
  activate(index: number): void {
    this.index = index;
    this.#transferredBytes = -1;
  }

  /** Accounts for memory that is already allocated, even if the pool is full. */
  forceReserve(bytes: number): void {
    this.pool.adjust(this, bytes);
  }

  release(bytes: number): void {
    this.pool.adjust(this, -bytes);
  }

  /**
   * If the pool has capacity and no other reservation is waiting, reserves `bytes` more bytes and returns
   * true. Otherwise returns false, and calls `onGranted` once the bytes have been reserved. Do not call this
   * again while an earlier call is pending.
   */
  reserve(bytes: number, onGranted: () => void): boolean {
    return this.pool.reserve(this, { bytes, onGranted });
  }

  /** Cancels the pending reserve() call, if any. */
  cancelPending(): void {
    this.pool.cancelPending(this);
  }

  /**
   * Samples the client's progress, and returns how long the client has made no progress, in milliseconds. The
   * result is only as precise as the interval between stall checks.
   */
  updateStallTime(nowMs: number): number {
    const transferredBytes = this.owner.transferredBytes();
    if (
      transferredBytes === undefined ||
      this.#transferredBytes < 0 ||
      transferredBytes - this.#transferredBytes >= this.bytes * MIN_PROGRESS_FRACTION
    ) {
      this.#transferredBytes = transferredBytes ?? -1;
      this.#lastProgressMs = nowMs;
    }
    return nowMs - this.#lastProgressMs;
  }
}
