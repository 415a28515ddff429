import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Connection } from '@moldau/runtime';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { ConnectionMemoryPools } from './connection-accounts.ts';
import { UnsentResponses } from './unsent-answers.ts';

test('a pending reservation resolves to 0 when the connection closes', async () => {
  const clock = new SimulatedClock();
  const memoryPools = new ConnectionMemoryPools(clock, { requests: 1, responses: 1 });
  const connection = { unsentBytes: 0 } as Connection;
  const [first, second] = [1, 2].map(() => new UnsentResponses(connection, clock, memoryPools, () => {})) as [
    UnsentResponses,
    UnsentResponses,
  ];
  assert.equal(await first.reserve(1000), 1000);
  const pending = second.reserve(1000);
  second.close();
  assert.equal(await pending, 0);
});
