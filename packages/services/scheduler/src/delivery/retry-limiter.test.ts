import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryCluster } from '../../test-support/memory-cluster.ts';
import { RetryLimiter } from './retry-limiter.ts';

test('retries that hang delay no first attempt, and another retry for a bounded time', async () => {
  const cluster = new MemoryCluster();
  const limiter = new RetryLimiter(cluster.clock);
  const { signal } = new AbortController();
  const startMs = cluster.clock.monotonic();
  const readElapsed = async (): Promise<number> => cluster.clock.monotonic() - startMs;
  for (let task = 0; task < 100; task++) void limiter.run(5 + task, signal, () => new Promise(() => {}));
  assert.equal(await cluster.run(limiter.run(0, signal, readElapsed)), 0);

  const stopping = new AbortController();
  const stopped = Array.from({ length: 20 }, () => limiter.run(1, stopping.signal, readElapsed));
  stopping.abort();
  await assert.rejects(Promise.all(stopped), { name: 'AbortError' });
  assert.equal(await cluster.run(limiter.run(2, signal, readElapsed)), 10_000);
});
