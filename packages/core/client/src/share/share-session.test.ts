import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ShareSession, type SharePartition } from './share-session.ts';

const topicId = new Uint8Array(16).fill(7);
const p = (partition: number): SharePartition => ({ topicId, partition });
const numbers = (partitions: readonly SharePartition[]): string =>
  partitions.map(({ partition }) => partition).join();

/** Formats a request as `epoch +added -forgotten`. */
function summarize({ epoch, added, forgotten }: ReturnType<ShareSession['fetch']>): string {
  return `${epoch} +${numbers(added)} -${numbers(forgotten)}`;
}

test('lists all partitions in the first request, then only changes', () => {
  const session = new ShareSession();
  assert.equal(session.isNew, true);
  assert.equal(summarize(session.fetch([p(0), p(1)])), '0 +0,1 -');
  session.succeeded();
  assert.equal(session.isNew, false);
  assert.equal(summarize(session.fetch([p(0), p(1)])), '1 + -');
  session.succeeded();
  assert.equal(summarize(session.fetch([p(1), p(2)])), '2 +2 -0');
  session.succeeded();
  assert.deepEqual([session.has(p(0)), session.has(p(2))], [false, true]);
});

test('forgets a removed partition again when a later fetch acknowledges its records', () => {
  const session = new ShareSession();
  session.fetch([p(0), p(1)]);
  session.succeeded();
  assert.equal(summarize(session.fetch([p(1)], [p(0)])), '1 + -0');
  session.succeeded();
  assert.equal(summarize(session.fetch([p(1)], [p(0), p(1)])), '2 + -0');
});

test('an acknowledgement advances the epoch without changing the partitions', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  assert.equal(session.acknowledge(), 1);
  session.succeeded();
  assert.equal(summarize(session.fetch([p(0)])), '2 + -');
});

test('starts a new session after a failure', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  session.fetch([p(0), p(1)]);
  session.reset();
  assert.equal(session.isNew, true);
  assert.equal(summarize(session.fetch([p(1)])), '0 +1 -');
});

test('closes with epoch -1', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  assert.equal(session.close(), -1);
});
