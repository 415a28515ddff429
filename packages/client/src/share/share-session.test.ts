import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ShareSession, type SharePartition } from './share-session.ts';

const topicId = new Uint8Array(16).fill(7);
const p = (partition: number): SharePartition => ({ topicId, partition });
const numbers = (partitions: readonly SharePartition[]): string =>
  partitions.map(({ partition }) => partition).join();

/** Formats a request as `epoch +added -forgotten`. */
function told({ epoch, added, forgotten }: ReturnType<ShareSession['fetch']>): string {
  return `${epoch} +${numbers(added)} -${numbers(forgotten)}`;
}

test('a session names everything at first, then only what changes', () => {
  const session = new ShareSession();
  assert.equal(session.isNew, true);
  assert.equal(told(session.fetch([p(0), p(1)])), '0 +0,1 -');
  session.succeeded();
  assert.equal(session.isNew, false);
  assert.equal(told(session.fetch([p(0), p(1)])), '1 + -');
  session.succeeded();
  assert.equal(told(session.fetch([p(1), p(2)])), '2 +2 -0');
  session.succeeded();
  assert.deepEqual([session.has(p(0)), session.has(p(2))], [false, true]);
});

test('an acknowledgement counts as a request of the session and changes nothing in it', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  assert.equal(session.acknowledge(), 1);
  session.succeeded();
  assert.equal(told(session.fetch([p(0)])), '2 + -');
});

test('after a failure the session begins anew', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  session.fetch([p(0), p(1)]);
  session.failed();
  assert.equal(session.isNew, true);
  assert.equal(told(session.fetch([p(1)])), '0 +1 -');
});

test('a session ends with epoch -1', () => {
  const session = new ShareSession();
  session.fetch([p(0)]);
  session.succeeded();
  assert.equal(session.close(), -1);
});
