import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { eventually, poll, waitUntil } from './poll.ts';
import { isTimeout, TimeoutError } from './timeout-error.ts';

const EXPIRED = { timeoutMs: 0, intervalMs: 0 };
const TEN_STEPS = { timeoutMs: 10, intervalMs: 0 };

/** Stops the clock. It then shows `nowMs`, which the test advances. */
function mockClock(t: TestContext): { nowMs: number } {
  const clock = { nowMs: 0 };
  t.mock.method(performance, 'now', () => clock.nowMs);
  return clock;
}

test('poll skips undefined and false, and accepts 0', async () => {
  const results = [undefined, false, 0, 1];
  assert.equal(await poll(() => results.shift(), { intervalMs: 0 }), 0);
});

test('waitUntil rejects with the message on timeout', async () => {
  await assert.rejects(
    waitUntil(() => false, { ...EXPIRED, message: () => 'still false' }),
    /still false/,
  );
});

test('eventually retries errors, and rejects with the last one on timeout', async () => {
  let attempts = 0;
  await eventually(async () => assert.equal(++attempts, 3), { intervalMs: 0 });
  await assert.rejects(
    eventually(async () => assert.fail('never true'), EXPIRED),
    /never true/,
  );
});

test('waitUntil outlasts its timeout only while its message changes', async (t) => {
  const clock = mockClock(t);
  await waitUntil(() => ++clock.nowMs === 30, { ...TEN_STEPS, message: () => `${clock.nowMs} records` });
  await assert.rejects(waitUntil(() => ++clock.nowMs === 60, { ...TEN_STEPS, message: () => '30 records' }));
});

test('eventually outlasts its timeout only while its error changes', async (t) => {
  const clock = mockClock(t);
  await eventually(async () => assert.equal(++clock.nowMs, 30), TEN_STEPS);
  await assert.rejects(eventually(async () => assert.ok(++clock.nowMs === 60, 'unchanged'), TEN_STEPS));
});

test('only a wait for readiness expires with a timeout, whatever the last attempt has thrown', async () => {
  const overrun = () => Promise.reject(new TimeoutError('the command overran'));
  for (const awaitsReadiness of [false, true]) {
    const options = { ...EXPIRED, awaitsReadiness };
    const isExpected = (error: unknown): boolean => isTimeout(error) === awaitsReadiness;
    await assert.rejects(
      waitUntil(() => false, options),
      isExpected,
    );
    await assert.rejects(eventually(overrun, options), isExpected);
  }
});
