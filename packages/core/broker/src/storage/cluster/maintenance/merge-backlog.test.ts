// Tier: ci, because it simulates minutes of heavy load. `npm run bench -- merge` runs the long form.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { sleep } from '@moldau/primitives';
import type { ObjectStore } from '@moldau/runtime';
import { MergeLoad } from '../../../../test-support/storage/cluster/merge-load.ts';

const MB = 1024 * 1024;

test('merges 100 MB/s in 200 partitions within its memory, with two rewrites and for $1.50 per TB', async () => {
  using load = new MergeLoad({ mbPerSecond: 100, partitions: 200, batchBytes: MB / 4 });
  await load.startBroker();
  await load.run(70);
  const result = await load.run(80);
  assert(
    result.mbPerSecond > 99 && result.peakUnmergedRows < 4000 && result.dollarsPerTb <= 1.5,
    JSON.stringify(result),
  );
  assert.equal(load.maxRewrites, 2);
  assert(load.rowsPerTb < 100_000, `${load.rowsPerTb} rows per TB`);
  assert(load.peakBufferBytes <= 256 * MB, `${load.peakBufferBytes} bytes`);
});

test('slows producers to the rate of slow merges, and a new leader clears the backlog', async () => {
  const config = { backlogMaxRows: 1000, mergeMinRows: 8, mergeMemoryBytes: 64 * MB };
  using load = new MergeLoad({ mbPerSecond: 30, partitions: 20, batchBytes: MB / 4, config });
  const { objects, scheduler } = load.fixture;
  const get: ObjectStore['get'] = objects.get.bind(objects);
  objects.get = (...args) => sleep(scheduler.clock, 4000).then(() => get(...args));
  await load.startBroker();
  await load.run(60);
  const slowed = await load.run(120);
  assert(
    slowed.mbPerSecond > 2 && slowed.mbPerSecond < 15 && slowed.peakUnmergedRows < 2500,
    JSON.stringify(slowed),
  );
  assert(load.broker.store.mergeBacklogRatio > 0.5);
  objects.get = get;
  await load.startBroker();
  await load.run(20);
  const recovered = await load.run(10);
  assert(recovered.mbPerSecond > 29 && recovered.peakUnmergedRows < 500, JSON.stringify(recovered));
  assert(load.broker.store.mergeBacklogRatio < 0.5);
});

test('limits the bytes in PostgreSQL while object storage is down, and moves them out afterwards', async () => {
  const config = { backlogMaxInlineBytes: 200 * MB };
  using load = new MergeLoad({ mbPerSecond: 10, partitions: 4, batchBytes: MB / 4, config });
  await load.startBroker();
  const changes: boolean[] = [];
  load.broker.store.onPressure((pressure) => changes.push(pressure));
  load.fixture.objects.setAvailable(false);
  await load.run(120);
  const outage = await load.run(60);
  assert(outage.mbPerSecond > 0 && outage.peakInlineMb < 700, JSON.stringify(outage));
  load.fixture.objects.setAvailable(true);
  await load.run(50);
  const recovered = await load.run(10);
  assert(recovered.mbPerSecond > 9.9 && recovered.peakInlineMb < 10, JSON.stringify(recovered));
  assert.deepEqual([changes[0], changes.at(-1)], [true, false]);
});
