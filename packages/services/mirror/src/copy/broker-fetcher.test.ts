import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { ZERO_UUID } from '@moldau/protocol';
import type { MirroredLog } from '@moldau/protocol/mirror';
import { SeededRandom, SimulatedClock } from '@moldau/runtime/simulated';
import { BrokerFetcher, type FetcherContext } from './broker-fetcher.ts';
import { PartitionCopy } from './partition-copy.ts';
import { PartitionTask } from './partition-task.ts';
import { RateLimiter } from './rate-limiter.ts';

test('sends no fetch until the backpressure of the storage engine has ended', async (t) => {
  const clock = new SimulatedClock();
  const at = { topic: 'orders', partition: 0 };
  const log = { isOpen: true, startOffset: 0, endOffset: 0 } as MirroredLog;
  const copy = new PartitionCopy({ ...at, log, initialEnd: 0, completeAsOfMs: 0 });
  copy.load(undefined);
  const task = new PartitionTask(copy, 'id', clock, new SeededRandom(1));
  task.setRoute({ state: 'routed', source: { ...at, leader: 0, leaderEpoch: 0, topicId: ZERO_UUID } });
  const request = t.mock.fn(() => new Promise(() => {}));
  let hasBackpressure = true;
  const fetcher = new BrokerFetcher(0, {
    source: { cluster: { request } },
    clock,
    limiter: new RateLimiter(),
    hasBackpressure: () => hasBackpressure,
  } as unknown as FetcherContext);
  fetcher.tasks.add(task);
  const countAfterWaiting = async (): Promise<number> => {
    clock.advance(1000);
    await setImmediate();
    return request.mock.callCount();
  };

  void fetcher.run();

  assert.equal(await countAfterWaiting(), 0);
  hasBackpressure = false;
  assert.equal(await countAfterWaiting(), 1);
});
