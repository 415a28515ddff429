// Tracks the records that this member has acquired and not yet acknowledged. Their count limits fetching.
//
// Invariants: a record whose acquisition lock has expired is dropped and never delivered, because another
// member may have it.

import type { RawAcquiredRecord } from './acquired-records.ts';
import type { ShareBrokerSession } from './share-broker.ts';
import { sharePartitionKey, type SharePartition } from './share-session.ts';

export interface HeldRecord {
  readonly topic: string;
  readonly partition: SharePartition;
  readonly broker: ShareBrokerSession;
  readonly bytes: RawAcquiredRecord;
  /** Monotonic time at which the acquisition lock expires, in ms. */
  lockedUntil: number;
}

/** Fraction of the lock duration kept as a safety margin, because the lock started earlier on the broker. */
const LOCK_MARGIN = 0.05;

export class HeldRecords {
  readonly #held = new Map<string, HeldRecord>();
  #undelivered: HeldRecord[] = [];
  #next = 0;

  /** Number of acquired, unacknowledged records. */
  get size(): number {
    return this.#held.size;
  }

  /** Number of records not yet delivered. */
  get undelivered(): number {
    return this.#undelivered.length - this.#next;
  }

  add(records: readonly HeldRecord[], now: number, lockMs: number): void {
    if (this.undelivered === 0) {
      this.#undelivered = [];
      this.#next = 0;
    }
    for (const held of records) {
      held.lockedUntil = now + lockMs * (1 - LOCK_MARGIN);
      this.#held.set(recordKey(held.partition, held.bytes.offset), held);
      this.#undelivered.push(held);
    }
  }

  /** Returns the next record whose lock is still valid, if any. */
  poll(now: number): HeldRecord | undefined {
    while (this.#next < this.#undelivered.length) {
      const held = this.#undelivered[this.#next++]!;
      if (held.lockedUntil > now) return held;
      this.acknowledged(held);
    }
    return undefined;
  }

  acknowledged({ partition, bytes, broker }: HeldRecord): void {
    const key = recordKey(partition, bytes.offset);
    if (this.#held.get(key)?.broker === broker) this.#held.delete(key);
  }

  renewed(partition: SharePartition, offsets: readonly number[], now: number, lockMs: number): void {
    for (const offset of offsets) {
      const held = this.#held.get(recordKey(partition, offset));
      if (held !== undefined) held.lockedUntil = now + lockMs * (1 - LOCK_MARGIN);
    }
  }

  /** Drops the records whose locks have expired. */
  expire(now: number): void {
    for (const [key, held] of this.#held) if (held.lockedUntil <= now) this.#held.delete(key);
  }
}

function recordKey(partition: SharePartition, offset: number): string {
  return `${sharePartitionKey(partition)}@${offset}`;
}
