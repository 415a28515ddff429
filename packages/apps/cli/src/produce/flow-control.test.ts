import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RateLimiter, SendWindow } from './flow-control.ts';

test('spaces records evenly from the start and does not delay a late caller', () => {
  const limiter = new RateLimiter(10, 1000);
  assert.equal(limiter.reserveNext(1000), 0);
  assert.equal(limiter.reserveNext(1000), 100);
  assert.equal(limiter.reserveNext(1150), 50);
  assert.equal(limiter.reserveNext(2000), 0);
});

test('reports successful sends, and the earliest failed send regardless of completion order', async () => {
  const sent: string[] = [];
  let failureCalls = 0;
  const window = new SendWindow<string>(
    (value) => void sent.push(value),
    () => failureCalls++,
  );
  let failLater: (error: Error) => void;
  void window.add(Promise.resolve('a'), 1, 10);
  void window.add(new Promise<string>((_, reject) => (failLater = reject)), 1, 11);
  void window.add(Promise.reject(new Error('second')), 1, 13);
  void window.add(Promise.resolve('b'), 1, 14);
  await new Promise((resolve) => setImmediate(resolve));
  failLater!(new Error('first'));
  await window.idle();
  assert.deepEqual(sent, ['a', 'b']);
  assert.equal(failureCalls, 1, 'onFailure is called only once');
  const failure = await window.failure();
  assert.equal(failure?.lineNumber, 11);
  assert.match(String(failure?.error), /first/);
});

test('reports the send that caused a failure, not one that failed with it', async () => {
  const window = new SendWindow<string>(() => {});
  const culprit = new Error('no key');
  void window.add(Promise.reject(new Error('of the same batch', { cause: culprit })), 1, 1);
  void window.add(Promise.reject(culprit), 1, 2);
  await window.idle();
  assert.deepEqual(await window.failure(), { lineNumber: 2, error: culprit });
});

test('blocks the sender at the in-flight limit until half of the sends complete', async () => {
  await assertBackpressure(1, 2000);
});

test('blocks the sender at the byte limit until half of the sends complete', async () => {
  await assertBackpressure(5_000_000, 2);
});

async function assertBackpressure(bytes: number, atLeast: number): Promise<void> {
  const window = new SendWindow<void>(() => {});
  const release: (() => void)[] = [];
  let backpressure: Promise<void> | undefined;
  while (backpressure === undefined) {
    backpressure = window.add(new Promise<void>((resolve) => release.push(resolve)), bytes, release.length);
  }
  assert.ok(release.length >= atLeast);
  let resumed = false;
  void backpressure.then(() => {
    resumed = true;
  });
  const half = Math.floor(release.length / 2);
  for (const resolve of release.slice(0, half - 1)) resolve();
  await new Promise((resolve) => setImmediate(resolve));
  assert.equal(resumed, false);
  for (const resolve of release.slice(half - 1)) resolve();
  await backpressure;
  await window.idle();
}
