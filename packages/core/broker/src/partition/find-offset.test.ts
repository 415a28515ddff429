import assert from 'node:assert/strict';
import test from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import { buildBatch } from '@moldau/protocol/records';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { Decompressor } from '../resources/decompressor.ts';
import { CountingSemaphore } from '../../test-support/counting-semaphore.ts';
import { findOffset } from './find-offset.ts';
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
