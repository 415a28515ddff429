import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Connection } from '@moldau/runtime';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ConnectionMemoryPools } from './connection-memory-pools.ts';
import {
  FAST_READ_MS,
  MIN_WINDOW_BYTES,
  ResponseWindow,
  SLOW_READ_MS,
  UnsentResponses,
} from './unsent-responses.ts';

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

test('the window grows up to its limit after fast reads and shrinks after slow reads', () => {
  const window = new ResponseWindow(5 * MIN_WINDOW_BYTES);
  const sizes: number[] = [];
  const send = (fraction: number, ms: number) => {
    window.recordSent(window.bytes * fraction, ms);
    sizes.push(window.bytes / MIN_WINDOW_BYTES);
  };
  send(1, FAST_READ_MS);
  send(0.1, 0);
  send(0.9, 0);
  send(1, 0);
  send(1, SLOW_READ_MS);
  for (let i = 0; i < 4; i++) send(1, SLOW_READ_MS + 1);
  assert.deepEqual(sizes, [2, 2, 4, 5, 5, 2.5, 1.25, 1, 1]);
});
