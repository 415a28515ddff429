import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';
import { runWriteLoad } from '../../../test-support/storage/cluster/write-load.ts';
import { appendMany, KB } from '../../../test-support/storage/log-fixture.ts';
import { UploadQueue } from './uploads.ts';

const MB = 1024 * KB;
const MODELS = [
  { batchBytes: 4 * KB, maxInFlight: 5 },
  { batchBytes: 128 * KB, maxInFlight: Infinity, intervalMs: 2 },
  { batchBytes: 512 * KB, maxInFlight: 5 },
  { batchBytes: 1200 * KB, maxInFlight: 1 },
];

test('each producer of a pair gets at least one request committed per 100 ms, on average', async () => {
  for (const inlineBytesPerSecond of [3 * 16 * MB, 3 * 128 * MB])
    for (const [index, first] of MODELS.entries())
      for (const second of MODELS.slice(index + 1)) {
        const producers = [first, second].map((model, partition) => ({ ...model, partitions: [partition] }));
        const load = { producers, ms: 400, config: { inlineBytesPerSecond } };
        const result = await runWriteLoad(load);
        const rates = producers.map(
          ({ batchBytes }, i) => (result.producers[i]!.mbPerSecond * MB) / batchBytes,
        );
        assert.ok(Math.min(...rates) >= 10, `${rates.join(' and ')} requests/s for ${JSON.stringify(load)}`);
      }
});

test('commits the requests that respond to one commit together, and does not delay a lone producer', async () => {
  const measure = async (...intervals: number[]): Promise<number> => {
    const producers = intervals.map((intervalMs) => ({
      partitions: [0],
      batchBytes: 4 * KB,
      maxInFlight: 1,
      intervalMs,
    }));
    return (await runWriteLoad({ producers, ms: 200 })).producers[0]!.p50Ms;
  };
  // A commit takes 3 ms. Producers that took turns would each wait for two.
  assert.ok((await measure(0.2, 0.4, 0.6)) < 4.5);
  assert.ok((await measure(0.2)) < 3.5);
});

test('starts at most maxUploads uploads at a time', async (t) => {
  const fixture = new ClusterFixture({
    maxUploads: 2,
    inlineMaxBytes: 0,
    objectBytes: KB,
    objectMaxBytes: KB,
  });
  const begin = t.mock.method(UploadQueue.prototype, 'begin');
  fixture.objects.faults.setLatencies({ put: { minMs: 1000, maxMs: 1000 } });
  const log = await fixture.start().lead(0);
  appendMany(log, 5, { size: 20 * KB });
  await fixture.runFor(900);
  assert.equal(begin.mock.callCount(), 2);
  await fixture.runFor(5000);
  assert.equal(log.durableEndOffset, 5);
});
