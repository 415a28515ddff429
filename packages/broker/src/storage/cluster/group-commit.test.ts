// Checks that no producer starves another one, for each pair of typical producers.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runWriteLoad } from '../../../test-support/storage/cluster/write-load.ts';
import { KB } from '../../../test-support/storage/log-fixture.ts';

const MB = 1024 * KB;
const MODELS = [
  { batchBytes: 4 * KB, maxInFlight: 5 },
  { batchBytes: 128 * KB, maxInFlight: Infinity, intervalMs: 2 },
  { batchBytes: 512 * KB, maxInFlight: 5 },
  { batchBytes: 1200 * KB, maxInFlight: 1 },
];

test('each producer of a pair gets at least one request committed per 100 ms, on average', async () => {
  for (const inlineBytesPerSecond of [16 * MB, 128 * MB])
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
