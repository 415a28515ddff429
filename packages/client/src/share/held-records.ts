// Tracks the records that this member has acquired and not yet acknowledged. Their count limits fetching.
//
// Invariants: a record whose acquisition lock has expired is dropped and never delivered, because another
// member may have it.

import type { AcquiredBytes } from './acquired-records.ts';
import type { ShareBroker } from './share-broker.ts';
import { sharePartitionKey, type SharePartition } from './share-session.ts';

export interface Held {
  readonly topic: string;
  readonly partition: SharePartition;
  readonly broker: ShareBroker;
  readonly bytes: AcquiredBytes;
  /** Monotonic time at which the acquisition lock expires, in ms. */
  lockedUntil: number;
}

/** Fraction of the lock duration kept as a safety margin, because the lock started earlier on the broker. */
const MARGIN = 0.05;

export class HeldRecords {
  readonly #held = new Map<string, Held>();
  #waiting: Held[] = [];
  #next = 0;

  /** Number of acquired, unacknowledged records. */
  get size(): number {
    return this.#held.size;
  }

  /** Number of records not yet delivered. */
  get waiting(): number {
    return this.#waiting.length - this.#next;
  }

  add(records: readonly Held[], now: number, lock: number): void {
    if (this.waiting === 0) {
      this.#waiting = [];
      this.#next = 0;
    }
    for (const held of records) {
      held.lockedUntil = now + lock * (1 - MARGIN);
      this.#held.set(keyOf(held.partition, held.bytes.offset), held);
      this.#waiting.push(held);
    }
  }

  /** Returns the next record whose lock is still valid, if any. */
  take(now: number): Held | undefined {
    while (this.#next < this.#waiting.length) {
      const held = this.#waiting[this.#next++]!;
      if (held.lockedUntil > now) return held;
      this.acknowledged(held);
    }
    return undefined;
  }

  acknowledged({ partition, bytes, broker }: Held): void {
    const key = keyOf(partition, bytes.offset);
    if (this.#held.get(key)?.broker === broker) this.#held.delete(key);
  }

  renewed(partition: SharePartition, offsets: readonly number[], now: number, lock: number): void {
    for (const offset of offsets) {
      const held = this.#held.get(keyOf(partition, offset));
      if (held !== undefined) held.lockedUntil = now + lock * (1 - MARGIN);
    }
  }

  /** Drops the records whose locks have expired. */
  expire(now: number): void {
    for (const [key, held] of this.#held) if (held.lockedUntil <= now) this.#held.delete(key);
  }
}

function keyOf(partition: SharePartition, offset: number): string {
  return `${sharePartitionKey(partition)}@${offset}`;
}
