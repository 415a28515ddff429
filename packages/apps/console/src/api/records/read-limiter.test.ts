import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { ReadLimiter } from './read-limiter.ts';

test('delays all readers by their combined bytes, records and CPU time', async () => {
  const [clock, limiter] = [new SimulatedClock(), new ReadLimiter()];
  const startedAt = clock.monotonic();
  const resumedAfter: number[] = [];
  for (const cost of [{ bytes: 32 * 1024 * 1024 }, { records: 200_000 }, { cpuMs: 500 }])
    void limiter
      .pace(clock, { bytes: 0, records: 0, cpuMs: 0, ...cost }, new AbortController().signal)
      .then(() => resumedAfter.push(clock.monotonic() - startedAt));
  for (let step = 0; step < 30; step++) {
    clock.advance(100);
    await setImmediate();
  }
  assert.deepEqual(resumedAfter, [900, 1900, 2900]);
});
