// Tier: slow, because it simulates minutes of heavy load. `npm run bench -- merge` runs the long form.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { sleep } from '@moldau/primitives';
import type { ObjectStore } from '@moldau/runtime';
import { MergeLoad, type MergeLoadOptions } from '../../../../test-support/storage/cluster/merge-load.ts';
import { EXPIRY_PERIOD_MS } from './retention-class.ts';

const MB = 1024 * 1024;

test('merges 100 MB/s in 200 partitions within its memory, with two rewrites and for $1.50 per TB', async () => {
  using load = new MergeLoad({ mbPerSecond: 100, partitions: 200, batchBytes: MB / 4 });
  await load.startBroker();
  await load.run(70);
  // Until about 190 s, the older half of a partition has rows that still await their second pass.
  const result = await load.run(140);
  assert(
    result.mbPerSecond > 99 && result.peakUnmergedRows < 4000 && result.dollarsPerTb <= 1.5,
    JSON.stringify(result),
  );
  assert.equal(load.maxRewrites, 2);
  assert(load.rowsPerTb < 60_000, `${load.rowsPerTb} rows per TB`);
  assert(load.peakBufferBytes <= 256 * MB, `${load.peakBufferBytes} bytes`);
});

const HOSTILE_LOADS: Record<string, Partial<MergeLoadOptions>> = {
  'each batch has the next period, and each partition its own retention class': {
    ageMs: (partition, offset) => (1000 * (partition + 1) - offset) * EXPIRY_PERIOD_MS,
    logConfig: () => ({ retentionMs: 30_000 * EXPIRY_PERIOD_MS }),
  },
  'segment.ms is 1, and each partition has its own retention.bytes': {
    logConfig: (partition) => ({ segmentMs: 1, retentionMs: 300_000, retentionBytes: 1e12 + partition }),
  },
};

for (const [condition, options] of Object.entries(HOSTILE_LOADS))
  test(`keeps rows and requests few if ${condition}`, async () => {
    const config = { mergeMinRows: 8 };
    using load = new MergeLoad({ mbPerSecond: 5, partitions: 20, batchBytes: MB / 8, config, ...options });
    const countRows = (): number => load.fixture.sequencer.partitions.flatMap(({ rows }) => rows).length;
    await load.startBroker();
    await load.run(100);
    const before = countRows();
    const { dollarsPerTb } = await load.run(100);
    const addedRows = countRows() - before;
    assert(addedRows < 250 && dollarsPerTb < 6, JSON.stringify({ addedRows, dollarsPerTb }));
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
  load.fixture.objects.setAvailable(false);
  await load.run(120);
  const outage = await load.run(60);
  assert(outage.mbPerSecond > 0 && outage.peakInlineMb < 700, JSON.stringify(outage));
  load.fixture.objects.setAvailable(true);
  await load.run(50);
  const recovered = await load.run(10);
  assert(recovered.mbPerSecond > 9.9 && recovered.peakInlineMb < 10, JSON.stringify(recovered));
});
