import assert from 'node:assert/strict';
import { test } from 'node:test';
import { newPartitionData } from '@moldau/protocol/messages/fetch';
import { buildBatch, setBatchBaseOffset, setBatchLeaderEpoch } from '@moldau/protocol/records';
import type { Clock } from '@moldau/runtime';
import { type LogReader, markOf } from '../consumer/position/log-position.ts';
import { PartitionCursor, recordsOf } from './partition-cursor.ts';

const MAX_LAG_MS = 1000;

/** Returns a batch of two records. */
function batch(baseOffset: number, epoch = 0): Uint8Array {
  const record = { timestamp: 0, key: null, value: null };
  const bytes = buildBatch({ records: [record, record] });
  setBatchBaseOffset(bytes, 0, baseOffset);
  setBatchLeaderEpoch(bytes, 0, epoch);
  return bytes;
}

function setUp() {
  const time = { wallMs: 0, monotonicMs: 0 };
  const clock = { now: () => time.wallMs, monotonic: () => time.monotonicMs } as Clock;
  const cursor = new PartitionCursor({ topic: 'state', partition: 0 }, clock, { maxLagMs: MAX_LAG_MS });
  /** Applies a response, and returns the offsets of its unread records. */
  const respond = (batches: readonly Uint8Array[], end: number, leaderEpoch = 0): number[] => {
    const data = newPartitionData({
      records: Buffer.concat(batches),
      highWatermark: end,
      lastStableOffset: end,
    });
    return cursor.onFetched(cursor.nextFetch(leaderEpoch), data).flatMap((unread) => {
      cursor.position = unread.nextOffset;
      return Array.from(recordsOf(unread), ({ offset }) => offset);
    });
  };
  return { time, cursor, respond };
}

test('omits the records before the position', () => {
  const { cursor, respond } = setUp();
  cursor.position = 3;
  assert.deepEqual(respond([batch(0), batch(2), batch(4)], 6), [3, 4, 5]);
});

test('checks its last batch once for each connection and leader', async () => {
  const { cursor, respond } = setUp();
  respond([batch(0)], 2);
  let reads = 0;
  const logOf = (bytes: Uint8Array): LogReader => ({
    describe: async () => ({ topicId: undefined, leaderEpoch: 0, startOffset: 0, endOffset: 2 }),
    batchAt: async () => (reads++, markOf(bytes, 0)),
    async *scan() {
      yield markOf(bytes, 0);
    },
  });
  const connection = Symbol('first');
  for (const leaderEpoch of [0, 0, 1, 1]) await cursor.check(leaderEpoch, connection, logOf(batch(0)));
  assert.equal(reads, 2);
  // A restored log has other records with the same offsets and the same epoch.
  const restored = buildBatch({ records: [{ timestamp: 0 }, { timestamp: 0, value: Uint8Array.of(1) }] });
  setBatchLeaderEpoch(restored, 0, 0);
  await assert.rejects(cursor.check(1, Symbol('second'), logOf(restored)), { code: 'OFFSET_REMOVED' });
});

test('accepts an offset that is out of range only before it has read anything', () => {
  const { cursor, respond } = setUp();
  cursor.onOutOfRange(cursor.nextFetch(0));
  respond([batch(0)], 2);
  assert.throws(() => cursor.onOutOfRange(cursor.nextFetch(0)), { code: 'OFFSET_REMOVED' });
});

test('rejects an end before the position', () => {
  const { cursor, respond } = setUp();
  respond([batch(0)], 2);
  cursor.beforeListingEnd()(2);
  assert.throws(() => cursor.beforeListingEnd()(1), { code: 'OFFSET_REMOVED' });
});

for (const clock of ['wallMs', 'monotonicMs'] as const)
  test(`accepts missing offsets only if the reader was recently at the end, by ${clock}`, () => {
    const { time, cursor, respond } = setUp();
    time[clock] += MAX_LAG_MS + 1;
    assert.deepEqual(respond([batch(0)], 2), [0, 1]);
    time[clock] += MAX_LAG_MS;
    assert.deepEqual(respond([batch(4)], 6), [4, 5]);
    time[clock] += 10 * MAX_LAG_MS;
    cursor.beforeListingEnd()(6);
    time[clock] += MAX_LAG_MS;
    assert.deepEqual(respond([batch(8)], 20), [8, 9]);
    time[clock] += 1;
    assert.throws(() => respond([batch(12)], 20), { code: 'READER_TOO_SLOW' });
  });

test('returns the batches before a corrupt one, and then fails', () => {
  const { respond } = setUp();
  const corrupt = batch(2);
  corrupt[corrupt.length - 1]! ^= 1;
  assert.deepEqual(respond([batch(0), corrupt], 4), [0, 1]);
  assert.throws(() => respond([corrupt], 4), { code: 'CORRUPT_MESSAGE', retriable: false });
});

test('rejects a batch that compaction has thinned out if the reader was behind for too long', () => {
  const { time, respond } = setUp();
  time.wallMs += MAX_LAG_MS + 1;
  const thinned = buildBatch({ baseOffset: 0, records: [{ offset: 0 }, { offset: 2 }] });
  assert.throws(() => respond([thinned], 3), { code: 'READER_TOO_SLOW' });
});

test('a reader with a start offset never restarts at the start of the log', () => {
  const clock = { now: () => 0, monotonic: () => 0 } as Clock;
  const cursor = new PartitionCursor({ topic: 'state', partition: 0 }, clock, { startOffset: 0 });
  assert.throws(() => cursor.onOutOfRange(cursor.nextFetch(0)), { code: 'OFFSET_REMOVED' });
});
