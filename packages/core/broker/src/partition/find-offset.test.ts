import assert from 'node:assert/strict';
import test from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { buildBatch } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { Decompressor } from '../resources/decompressor.ts';
import { CountingSemaphore } from '../../test-support/counting-semaphore.ts';
import { findOffset, MAX_TIMESTAMP } from './find-offset.ts';
import type { Partition } from './partition.ts';

class CountingScheduler extends CooperativeScheduler {
  calls = 0;
  override yieldIfNeeded(): undefined {
    this.calls += 1;
  }
}

test('searching a batch with many records holds one permit and yields to the event loop', async () => {
  const records = Array.from({ length: 100_000 }, (_, i) => ({ timestamp: i, value: null }));
  const bytes = buildBatch({ records, codec: 'gzip' });
  const partition = {
    logStartOffset: 0,
    highWatermark: records.length,
    log: { findByTimestamp: () => Promise.resolve({ bytes }) },
  } as unknown as Partition;
  const semaphore = new CountingSemaphore(1);
  const scheduler = new CountingScheduler(new SimulatedClock());
  const context = { scheduler, decompression: new Decompressor(undefined, semaphore), owner: semaphore };
  const found = await findOffset(partition, 99_990, false, 0, context);
  assert.equal(found.offset, 99_990);
  assert.deepEqual([semaphore.acquired, semaphore.released], [1, 1]);
  assert.ok(scheduler.calls > 20);
});

test('a search by timestamp finds no record of an open transaction for a read_committed consumer', async () => {
  const bytes = buildBatch({ baseOffset: 5, records: [{ timestamp: 1000, value: null }] });
  const find = () => Promise.resolve({ bytes, baseOffset: 5 });
  const partition = {
    logStartOffset: 0,
    lastStableOffset: 5,
    highWatermark: 6,
    log: { findByTimestamp: find, findMaxTimestamp: find },
  } as unknown as Partition;
  const scheduler = new CooperativeScheduler(new SimulatedClock());
  const decompression = new Decompressor(undefined, new CountingSemaphore(1));
  for (const timestamp of [1000, MAX_TIMESTAMP])
    for (const readCommitted of [false, true]) {
      const context = { scheduler, decompression, owner: scheduler };
      const { offset } = await findOffset(partition, timestamp, readCommitted, 0, context);
      assert.equal(offset, readCommitted ? -1 : 5);
    }
});
