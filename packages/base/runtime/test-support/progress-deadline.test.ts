import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { ProgressDeadline } from './progress-deadline.ts';

/** Returns the time at which a deadline of 100 ms expires, if it is checked every millisecond. */
function findExpiry(t: TestContext, progress?: (nowMs: number) => number): number {
  let nowMs = 0;
  const now = t.mock.method(performance, 'now', () => nowMs);
  const deadline = new ProgressDeadline(100, progress && (() => progress(nowMs)));
  while (!deadline.hasExpired() && nowMs < 10_000) nowMs++;
  now.mock.restore();
  return nowMs;
}

test('is fixed if there is no progress to observe', (t) => assert.equal(findExpiry(t), 101));

test('expires one timeout after the last progress', (t) =>
  assert.equal(
    findExpiry(t, (nowMs) => Math.min(nowMs, 250)),
    351,
  ));

test('does not count a return to an earlier value as progress', (t) =>
  assert.equal(
    findExpiry(t, (nowMs) => Math.floor(nowMs / 10) % 2),
    121,
  ));

test('expires after five timeouts if the value changes forever', (t) =>
  assert.equal(
    findExpiry(t, (nowMs) => nowMs),
    501,
  ));
