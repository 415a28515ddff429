import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RE2JS } from 're2js';
import { resolveSubscription, type ClientIdentity, type ClientMetricsSubscription } from './subscription.ts';

const client: ClientIdentity = {
  client_instance_id: 'abc',
  client_id: 'app-1',
  client_software_name: 'apache-kafka-java',
  client_software_version: '4.3.1',
  client_source_address: '127.0.0.1',
  client_source_port: '5000',
};
const subscription = (
  metrics: string[],
  intervalMs = 60_000,
  match: ClientMetricsSubscription['match'] = new Map(),
): ClientMetricsSubscription => ({ metrics, intervalMs, match });
const DEFAULT_MS = 300_000;

describe('resolveSubscription', () => {
  it('requests no metrics if no subscription matches', () => {
    const other = subscription(['*'], 100, new Map([['client_id', RE2JS.compile('other')]]));
    const resolved = resolveSubscription(client, [other], DEFAULT_MS);
    assert.deepEqual([resolved.metrics, resolved.pushIntervalMs], [[], DEFAULT_MS]);
  });

  it('merges all matching subscriptions and uses the shortest interval', () => {
    const resolved = resolveSubscription(
      client,
      [
        subscription(['b', 'a'], 500),
        subscription(['b', 'c'], 1000, new Map([['client_id', RE2JS.compile('app-.*')]])),
      ],
      DEFAULT_MS,
    );
    assert.deepEqual([resolved.metrics, resolved.pushIntervalMs], [['a', 'b', 'c'], 500]);
  });

  it('requests only * if any subscription contains it', () => {
    assert.deepEqual(
      resolveSubscription(client, [subscription(['a']), subscription(['*'])], DEFAULT_MS).metrics,
      ['*'],
    );
  });

  it('requires every selector to match and never matches an unknown value', () => {
    const match = new Map([
      ['client_id', RE2JS.compile('app-1')],
      ['client_software_name', RE2JS.compile('.*')],
    ] as const);
    assert.deepEqual(resolveSubscription(client, [subscription(['a'], 1, match)], DEFAULT_MS).metrics, ['a']);
    const old = { ...client, client_software_name: undefined };
    assert.deepEqual(resolveSubscription(old, [subscription(['a'], 1, match)], DEFAULT_MS).metrics, []);
  });

  it('derives the ID from the instance ID, the metrics and the interval only', () => {
    const id = (identity: ClientIdentity, ...subscriptions: ClientMetricsSubscription[]): number =>
      resolveSubscription(identity, subscriptions, DEFAULT_MS).subscriptionId;
    const first = id(client, subscription(['a', 'b']));
    assert.equal(id({ ...client, client_id: 'x' }, subscription(['b']), subscription(['a'])), first);
    assert.notEqual(id(client, subscription(['a'])), first);
    assert.notEqual(id(client, subscription(['a', 'b'], 1)), first);
    assert.notEqual(id({ ...client, client_instance_id: 'def' }, subscription(['a', 'b'])), first);
    assert.ok(Number.isInteger(first) && Math.abs(first) <= 2 ** 31);
  });
});
