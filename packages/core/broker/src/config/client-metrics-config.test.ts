import assert from 'node:assert/strict';
import { test } from 'node:test';
import { RE2JS } from 're2js';
import { applyChange, emptyImage } from '../metadata-image/apply-change.ts';
import type { MetadataImage } from '../metadata-image/image.ts';
import { resolveSubscription, type ClientIdentity } from '../instrumentation/client-metrics/subscription.ts';
import { ClientMetricsSubscriptions } from './client-metrics-config.ts';

const subscribed = (image: MetadataImage, name: string): MetadataImage =>
  applyChange(image, {
    kind: 'configs-changed',
    resource: 'client-metrics',
    name,
    configs: { metrics: '*', match: 'client_id=.*a.{20}' },
  });

test('adding a subscription does not recompile the others', () => {
  let image = subscribed(emptyImage(), 'first');
  const subscriptions = new ClientMetricsSubscriptions(() => image);
  const [first] = subscriptions.current;
  image = subscribed(image, 'second');
  assert.equal(subscriptions.current[0], first);
});

test('a pattern caches no state from matched names, and does not match names over 512 characters', (t) => {
  const compile = t.mock.method(RE2JS, 'compile');
  const { current } = new ClientMetricsSubscriptions(() => subscribed(emptyImage(), 'first'));
  const requestedMetrics = (id: string) =>
    resolveSubscription({ client_id: id } as ClientIdentity, current, 1000).metrics;
  assert.deepEqual([requestedMetrics('a'.repeat(512)), requestedMetrics('b'.repeat(512))], [['*'], []]);
  assert.equal(compile.mock.calls.at(-1)?.result?.re2().lazyDFA, null);
  assert.deepEqual(requestedMetrics('a'.repeat(513)), []);
});
