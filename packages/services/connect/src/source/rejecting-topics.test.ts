import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RejectingTopics } from './rejecting-topics.ts';

test('a topic gets batches again only after many accepted records and a commit', () => {
  const topics = new RejectingTopics();
  for (const topic of ['recovered', 'faulty']) {
    topics.onRejected(topic);
    for (let count = 0; count < 1000; count++) topics.onAccepted(topic);
  }
  topics.onRejected('faulty');
  assert.equal(topics.has('recovered'), true);
  topics.onCommitted();
  assert.deepEqual([topics.has('recovered'), topics.has('faulty')], [false, true]);
});
