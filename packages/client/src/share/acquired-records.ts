// Extracts the acquired records from a ShareFetch response. The broker sends whole batches plus the ranges
// that this member acquired. An acquired offset without a record is acknowledged as a gap.

import {
  RECORD_BATCH_OVERHEAD,
  batchIsControl,
  batchLeaderEpoch,
  batchSizeInBytes,
  checkBatch,
  openBatch,
  type RecordCursor,
} from '@moldau/protocol/records/index.ts';
import type { AcquiredRecords } from '@moldau/protocol/generated/share-fetch.ts';
import { scanCompleteBatches } from '../consumer/fetch/batch-walk.ts';
import { LazyHeaders, NO_HEADERS } from '../consumer/fetch/lazy-headers.ts';
import { clientError } from '../errors/kafka-error.ts';
import type { Headers } from '../record.ts';

/** An acquired record before deserialization. */
export interface RawAcquiredRecord {
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: Headers;
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
}

/** A sanity limit. A broker locks at most a few thousand records per partition. */
const MAX_ACQUIRED = 1_000_000;

/**
 * Returns the acquired records in offset order, and calls `onGap` for acquired offsets without a record.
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
  let range = 0;
  /** The next acquired offset to account for. */
  let expected = ranges[0]?.firstOffset ?? Infinity;
  const advance = (to: number): void => {
    while (range < ranges.length && expected < to) {
      if (expected > ranges[range]!.lastOffset) {
        range++;
        expected = Math.max(expected, ranges[range]?.firstOffset ?? Infinity);
      } else onGap(expected++);
    }
    while (range < ranges.length && expected > ranges[range]!.lastOffset) {
      range++;
      expected = Math.max(expected, ranges[range]?.firstOffset ?? Infinity);
    }
  };
  const { end } = scanCompleteBatches(bytes);
  for (let at = 0; at + RECORD_BATCH_OVERHEAD <= end; at += batchSizeInBytes(bytes, at)) {
    const failure = checkBatch(bytes, at, end, 'log');
    if (failure !== undefined) throw clientError('PROTOCOL_ERROR', `a fetched batch is corrupt: ${failure}`);
    if (batchIsControl(bytes, at)) continue;
    const cursor = openBatch(bytes, at);
    const leaderEpoch = batchLeaderEpoch(bytes, at);
    while (cursor.next()) {
      advance(Math.min(cursor.offset, (ranges.at(-1)?.lastOffset ?? -1) + 1));
      if (expected !== cursor.offset || range >= ranges.length) continue;
      records.push(readRecord(cursor, leaderEpoch, ranges[range]!.deliveryCount));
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
