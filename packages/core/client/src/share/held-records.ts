// Tracks the records that a share consumer has acquired and not yet acknowledged, and decides what happens to
// their locks.
//
// Every lock starts to run out when its record is fetched, but the application takes one record at a time.
// With a lock of 30 s and a handler that suddenly needs a minute:
//
//   offset 7   processing                 must be renewed, or another member runs it too
//   offset 8   buffered, first delivery   should be released, because another member could start it now
//   offset 9   buffered, last delivery    must be renewed: the broker would archive it if it were released
//
// Renewing everything would let one slow member block its buffer. Releasing everything would lose offset 9,
// because a release counts as a delivery although no application has seen the record. In a worker session,
// returning a record is free, so offset 9 is treated like offset 8.
//
// Invariants:
// - A buffered record is dropped only if that cannot use up its deliveries. Otherwise it reaches the
//   application, even if its lock has expired.
// - A record is buffered at most once, even if the member acquires it again.

import type { AcquiredRecords } from '@moldau/protocol/messages/share-fetch';
import {
  batchIsControl,
  batchLeaderEpoch,
  batchSizeInBytes,
  BatchVerifier,
  checkStoredBatch,
  openBatch,
  RECORD_BATCH_OVERHEAD,
  type RecordCursor,
} from '@moldau/protocol/records';
import { scanCompleteBatches } from '../consumer/fetch/batch-scan.ts';
import { LazyHeaders, NO_HEADERS } from '../consumer/fetch/fetched-record.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { HeldRecord, RawAcquiredRecord, ShareBrokerSession } from './share-broker-session.ts';
import { type SharePartition, sharePartitionKey } from './share-session.ts';

export type { HeldRecord };

/**
 * Maximum plausible number of acquired records in one partition's response. A broker locks at most a few
 * thousand records per partition.
 */
const MAX_ACQUIRED = 1_000_000;

/** How long a consumer keeps the locks of its records. */
export interface LockLimits {
  /** For how long the lock of a record that is being processed is renewed, in ms. */
  readonly maxProcessingTime: number;
  /** After how many ms a buffered first delivery is released. It is at most half of the lock duration. */
  readonly maxBufferedTime: number;
}

/**
 * Fraction of the lock duration kept as a safety margin, because the broker started the lock before the
 * client received the record.
 */
const LOCK_MARGIN = 0.05;
/** A worker session renews a lock when this fraction remains, which is the outage that a job survives. */
const WORKER_RENEWAL_FRACTION = 0.8;
/** A worker session returns its buffered records if it has started none for this long. */
const MAX_BUSY_MS = 400;
/** A busy worker sends no fetches, so only this renewal makes it claim an unstored lock. */
const FIRST_RENEWAL_MS = 250;

export class HeldRecords {
  readonly #held = new Map<string, HeldRecord>();
  /** The records from the index `#next` on wait for `poll()`. */
  #buffer: HeldRecord[] = [];
  #next = 0;
  #overdue: HeldRecord | undefined;
  /** The lock duration that a broker reported last, in ms. */
  lockMs = Infinity;
  /** Whether the brokers let this member return and claim records (docs/decisions/worker-sessions.md). */
  hasWorkerSessions = false;
  #polledAt = 0;

  /** Number of acquired, unacknowledged records. */
  get size(): number {
    return this.#held.size;
  }

  /** Number of records that the application has not received yet. */
  get buffered(): number {
    return this.#buffer.length - this.#next;
  }

  add(records: readonly HeldRecord[], now: number, lockMs: number): void {
    if (records.length === 0) return;
    this.lockMs = lockMs;
    this.#buffer = this.#buffer.slice(this.#next);
    this.#next = 0;
    for (const held of records) {
      held.lockedUntil = now + lockMs * (1 - LOCK_MARGIN);
      const key = recordKey(held.partition, held.raw.offset);
      // The broker delivers a record again only after the previous lock has ended.
      const previous = this.#held.get(key);
      if (previous?.state === 'buffered') previous.state = 'dropped';
      previous?.onLost?.();
      this.#held.set(key, held);
      this.#buffer.push(held);
    }
  }

  /** Returns the next record to deliver, if any, and marks it as being processed. */
  poll(now: number): HeldRecord | undefined {
    while (this.#next < this.#buffer.length) {
      const held = this.#buffer[this.#next++]!;
      if (held.state === 'dropped') continue;
      if (held.lockedUntil > now || !this.#mayDrop(held)) {
        this.#polledAt = now;
        held.state = 'processing';
        held.deliveredAt = now;
        this.#overdue = undefined;
        return held;
      }
      this.remove(held);
    }
    return undefined;
  }

  /** Whether the record can go back to the broker without the risk of being archived unseen. */
  #mayDrop(held: HeldRecord): boolean {
    return this.hasWorkerSessions || held.raw.deliveryCount === 1;
  }

  has(held: HeldRecord): boolean {
    return this.#held.get(recordKey(held.partition, held.raw.offset)) === held;
  }

  lockedBy(broker: ShareBrokerSession): HeldRecord[] {
    return this.#held
      .values()
      .filter((held) => held.broker === broker)
      .toArray();
  }

  /** Undoes the last `poll()`, which must have returned a record. */
  unpoll(): void {
    this.#buffer[--this.#next]!.state = 'buffered';
  }

  remove(held: HeldRecord): void {
    if (held.state === 'processing') held.state = 'delivered';
    const key = recordKey(held.partition, held.raw.offset);
    const current = this.#held.get(key);
    if (current?.broker !== held.broker) return;
    // If the record was acquired again, this acknowledgement also settles that delivery.
    if (current.state === 'buffered') current.state = 'dropped';
    this.#held.delete(key);
  }

  /**
   * Returns the records whose locks should be renewed or released now.
   *
   * @param keepBuffered whether to renew all buffered records, because they wait for a serde
   */
  expiring(
    now: number,
    { maxProcessingTime, maxBufferedTime }: LockLimits,
    keepBuffered: boolean,
  ): { readonly renew: readonly HeldRecord[]; readonly release: readonly HeldRecord[] } {
    const isActive = ({ state, deliveredAt }: HeldRecord): boolean =>
      state === 'processing' && now - deliveredAt < maxProcessingTime;
    const isLoopActive = this.#held.values().some(isActive);
    const renewalMs = this.lockMs * (this.hasWorkerSessions ? WORKER_RENEWAL_FRACTION : 1 / 2);
    const isWorkerBusy = this.hasWorkerSessions && now - this.#polledAt >= MAX_BUSY_MS;
    const renew: HeldRecord[] = [];
    const release: HeldRecord[] = [];
    for (const held of this.#held.values()) {
      if (held.lockedUntil <= now) continue;
      const remaining = held.lockedUntil - now;
      const isExpiring = remaining <= renewalMs;
      if (held.state !== 'buffered') {
        // If a loop has moved on without acknowledging the record, its lock is the application's concern.
        if (isActive(held) && (isExpiring || this.#needsFirstRenewal(held, now))) renew.push(held);
      } else if (!keepBuffered && this.#mayDrop(held)) {
        // Another member could start the record sooner.
        const bufferedMs = this.lockMs * (1 - LOCK_MARGIN) - remaining;
        if (isWorkerBusy || isExpiring || bufferedMs >= maxBufferedTime) release.push(held);
      } else {
        // The record must stay here, but an application that has stopped reading may not keep it forever.
        const willBePolled = keepBuffered || isLoopActive;
        if (isExpiring && willBePolled) renew.push(held);
      }
    }
    return { renew, release };
  }

  #needsFirstRenewal({ isRenewed = false, deliveredAt }: HeldRecord, now: number): boolean {
    return this.hasWorkerSessions && !isRenewed && now - deliveredAt >= FIRST_RENEWAL_MS;
  }

  renewed(partition: SharePartition, offsets: readonly number[], now: number, lockMs: number): void {
    for (const offset of offsets) {
      const held = this.#held.get(recordKey(partition, offset));
      if (held === undefined) continue;
      held.lockedUntil = now + lockMs * (1 - LOCK_MARGIN);
      held.isRenewed = true;
    }
  }

  /** Ends a lock before its time, because the broker has released the record. */
  lose(held: HeldRecord): void {
    held.lockedUntil = -Infinity;
    held.onLost?.();
  }

  /** Stops counting the records whose locks have expired, unless they are still buffered. */
  expire(now: number): void {
    for (const [key, held] of this.#held) {
      if (held.lockedUntil > now || held.state === 'buffered') continue;
      if (held.state === 'processing') this.#overdue = held;
      this.#held.delete(key);
      held.onLost?.();
    }
  }

  /**
   * Returns a record that a loop has been processing for longer than a lock lasts, if its lock has expired
   * and the application has polled no record since.
   */
  overdue(now: number): HeldRecord | undefined {
    const held = this.#overdue;
    return held?.state === 'processing' && now - held.deliveredAt > this.lockMs ? held : undefined;
  }
}

/**
 * Returns the acquired records in offset order, and calls `onGap` for acquired offsets without a record.
 *
 * A ShareFetch response has whole batches, plus the offset ranges that this member acquired. An acquired
 * offset without a record is acknowledged as a gap.
 *
 * @throws KafkaError PROTOCOL_ERROR if a batch is corrupt or the ranges are implausibly large
 */
export function readAcquiredRecords(
  bytes: Uint8Array,
  acquired: readonly AcquiredRecords[],
  onGap: (offset: number) => void,
): RawAcquiredRecord[] {
  const ranges = acquired.toSorted((a, b) => a.firstOffset - b.firstOffset);
  const count = ranges.reduce(
    (sum, { firstOffset, lastOffset }) => sum + Math.max(0, lastOffset - firstOffset + 1),
    0,
  );
  if (count > MAX_ACQUIRED)
    throw clientError('PROTOCOL_ERROR', `the broker reported an implausible ${count} acquired records`);
  const records: RawAcquiredRecord[] = [];
  let rangeIndex = 0;
  /** The next acquired offset that has been neither returned as a record nor reported as a gap. */
  let expected = ranges[0]?.firstOffset ?? Infinity;
  const advance = (to: number): void => {
    while (rangeIndex < ranges.length && expected < to) {
      if (expected > ranges[rangeIndex]!.lastOffset) {
        rangeIndex++;
        expected = Math.max(expected, ranges[rangeIndex]?.firstOffset ?? Infinity);
      } else onGap(expected++);
    }
    while (rangeIndex < ranges.length && expected > ranges[rangeIndex]!.lastOffset) {
      rangeIndex++;
      expected = Math.max(expected, ranges[rangeIndex]?.firstOffset ?? Infinity);
    }
  };
  const verifier = new BatchVerifier(bytes);
  const { end } = scanCompleteBatches(bytes);
  for (let at = 0; at + RECORD_BATCH_OVERHEAD <= end; at += batchSizeInBytes(bytes, at)) {
    const failure = checkStoredBatch(verifier, at);
    if (failure !== undefined) throw clientError('PROTOCOL_ERROR', `a fetched batch is corrupt: ${failure}`);
    if (batchIsControl(bytes, at)) continue;
    const cursor = openBatch(bytes, at);
    const leaderEpoch = batchLeaderEpoch(bytes, at);
    while (cursor.next()) {
      advance(Math.min(cursor.offset, (ranges.at(-1)?.lastOffset ?? -1) + 1));
      if (expected !== cursor.offset || rangeIndex >= ranges.length) continue;
      records.push(readRecord(cursor, leaderEpoch, ranges[rangeIndex]!.deliveryCount));
      expected++;
    }
  }
  advance((ranges.at(-1)?.lastOffset ?? -1) + 1);
  return records;
}

function readRecord(cursor: RecordCursor, leaderEpoch: number, deliveryCount: number): RawAcquiredRecord {
  return {
    offset: cursor.offset,
    timestamp: cursor.timestamp,
    key: cursor.key,
    value: cursor.value,
    headers: cursor.headerCount === 0 ? NO_HEADERS : new LazyHeaders(cursor.headerBytes, cursor.headerCount),
    leaderEpoch,
    deliveryCount,
  };
}

function recordKey(partition: SharePartition, offset: number): string {
  return `${sharePartitionKey(partition)}@${offset}`;
}
