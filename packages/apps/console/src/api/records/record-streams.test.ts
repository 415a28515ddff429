import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { toBody } from './record-streams.ts';

test('produces a chunk only on demand, and closes the reader of a client that stops reading', async () => {
  const [clock, closed] = [new SimulatedClock(), new AbortController()];
  let produced = 0;
  const chunks = { next: () => Promise.resolve({ value: String(++produced) }) };
  const body = toBody({ clock, signal: closed.signal, close: () => closed.abort() }, chunks).getReader();
  for (let count = 0; count < 2; count++) {
    await body.read();
    clock.advance(119_000);
    await setImmediate();
  }
  assert.deepEqual([produced, closed.signal.aborted], [2, false]);
  clock.advance(1000);
  assert.ok(closed.signal.aborted);
});
