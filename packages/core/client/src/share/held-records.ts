// Tracks the records that this share group member has acquired and not yet acknowledged. The fetcher uses
// their count to limit how many more records it fetches.
//
// What happens to a record when half of its lock has passed:
//
//   a loop is processing it                       renewed, for up to `maxProcessingTime`
//   a loop has moved on without acknowledging it  nothing: the application renews or acknowledges it
//   buffered, first delivery                      released, so that another member can process it
//   buffered, later delivery                      renewed while a loop is processing a record
//
// A worker releases a buffered first delivery sooner, and limits the processing time itself. In a worker
// session, giving a record back is free, so every delivery is treated like the first.
//
// Invariants:
// - A buffered record is dropped only on its first delivery. On a later delivery it reaches the application
//   even if its lock has expired. Otherwise the broker could archive a record that no application has seen.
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
  #undelivered: HeldRecord[] = [];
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

  /** Number of records not yet delivered. */
  get undelivered(): number {
    return this.#undelivered.length - this.#next;
  }

  add(records: readonly HeldRecord[], now: number, lockMs: number): void {
    if (records.length === 0) return;
    this.lockMs = lockMs;
    this.#undelivered = this.#undelivered.slice(this.#next);
    this.#next = 0;
    for (const held of records) {
      held.lockedUntil = now + lockMs * (1 - LOCK_MARGIN);
      const key = recordKey(held.partition, held.raw.offset);
      const previous = this.#held.get(key);
      if (previous?.state === 'buffered') previous.state = 'dropped';
      previous?.onLost?.();
      this.#held.set(key, held);
      this.#undelivered.push(held);
    }
  }

  /** Returns the next record to deliver, if any, and marks it as being processed. */
  poll(now: number): HeldRecord | undefined {
    while (this.#next < this.#undelivered.length) {
      const held = this.#undelivered[this.#next++]!;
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
    this.#undelivered[--this.#next]!.state = 'buffered';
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
   * Returns the records that need attention because half of their lock has passed.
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
    const isBusy = this.hasWorkerSessions && now - this.#polledAt >= MAX_BUSY_MS;
    const renew: HeldRecord[] = [];
    const release: HeldRecord[] = [];
    for (const held of this.#held.values()) {
      if (held.lockedUntil <= now) continue;
      const remaining = held.lockedUntil - now;
      const isExpiring = remaining <= renewalMs;
      if (held.state !== 'buffered') {
        if ((isExpiring || this.#needsFirstRenewal(held, now)) && isActive(held)) renew.push(held);
      } else if (!keepBuffered && this.#mayDrop(held)) {
        if (isBusy || isExpiring || this.lockMs * (1 - LOCK_MARGIN) - remaining >= maxBufferedTime)
          release.push(held);
      } else if (isExpiring && (keepBuffered || isLoopActive)) renew.push(held);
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

  /** Ends the locks from a broker whose share session was lost, because the broker releases those records. */
  sessionLost(broker: ShareBrokerSession): void {
    for (const held of this.lockedBy(broker)) this.lose(held);
  }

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
