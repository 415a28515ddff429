import assert from 'node:assert/strict';
import { test } from 'node:test';
import { AnswerWindow, LEAST_WINDOW_BYTES, QUICK_MS, SLOW_MS } from './answer-window.ts';

test('the window grows up to its limit after fast reads and shrinks after slow reads', () => {
  const window = new AnswerWindow(5 * LEAST_WINDOW_BYTES);
  const sizes: number[] = [];
  const take = (part: number, ms: number) => {
    window.taken(window.bytes * part, ms);
    sizes.push(window.bytes / LEAST_WINDOW_BYTES);
  };
  take(1, QUICK_MS);
  take(0.1, 0);
  take(0.9, 0);
  take(1, 0);
  take(1, SLOW_MS);
  for (let i = 0; i < 4; i++) take(1, SLOW_MS + 1);
  assert.deepEqual(sizes, [2, 2, 4, 5, 5, 2.5, 1.25, 1, 1]);
});
