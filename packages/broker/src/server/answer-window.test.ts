import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ResponseWindow, MIN_WINDOW_BYTES, FAST_READ_MS, SLOW_READ_MS } from './answer-window.ts';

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
