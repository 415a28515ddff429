import assert from 'node:assert/strict';
import { test } from 'node:test';
import { scheduleTopicOf } from '@moldau/protocol/records/schedule';
import { retryTopic } from './retry-topic.ts';
import { Subscription } from './subscription.ts';

const TOPICS = ['__consumer_offsets', 'orders', 'orders-eu', retryTopic('g'), scheduleTopicOf('orders')].map(
  (name) => ({ name, internal: name === '__consumer_offsets' }),
);

test('a pattern matches no internal topic, and a retry or schedule topic only by its prefix', () => {
  assert.deepEqual(new Subscription([/.*/]).resolve(TOPICS), ['orders', 'orders-eu']);
  assert.deepEqual(new Subscription([/^_retries\..*/]).resolve(TOPICS), [retryTopic('g')]);
});

test('a pattern with the flag g matches consecutive topics', () => {
  assert.deepEqual(new Subscription([/^orders/g]).resolve(TOPICS), ['orders', 'orders-eu']);
});
