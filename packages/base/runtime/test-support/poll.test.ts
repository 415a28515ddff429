import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually, poll, waitUntil } from './poll.ts';

const EXPIRED = { timeoutMs: 0, intervalMs: 0 };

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
