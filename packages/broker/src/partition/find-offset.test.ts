import assert from 'node:assert/strict';
import test from 'node:test';
import { buildBatch } from '@moldau/protocol/records/record-writer.ts';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { Decompression } from '../fairness/decompression.ts';
import { Turns } from '../fairness/turns.ts';
import { CountingPlaces } from '../testing/counting-places.ts';
import { findOffset } from './find-offset.ts';
import type { Partition } from './partition.ts';

class CountingTurns extends Turns {
  asked = 0;
  override pause(): undefined {
    this.asked += 1;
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
  const places = new CountingPlaces(1);
  const turns = new CountingTurns(new SimulatedClock());
  const means = { turns, decompression: new Decompression(undefined, places), owner: places };
  const found = await findOffset(partition, 99_990, false, 0, means);
  assert.equal(found.offset, 99_990);
  assert.deepEqual([places.taken, places.left], [1, 1]);
  assert.ok(turns.asked > 20);
});
