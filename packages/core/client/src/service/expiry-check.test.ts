import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '../kafka.ts';
import { openExpiryCheck } from './expiry-check.ts';

const DAY = 86_400_000;
const NOW = 100 * DAY;

/** @param configs undefined if the client may not describe them */
function open(configs: Record<string, string> | undefined) {
  const all = { 'cleanup.policy': 'delete', 'retention.ms': String(2 * DAY), ...configs };
  const value = new Map(Object.entries(all).map(([name, text]) => [name, { value: text }]));
  const result = configs === undefined ? { error: { code: 'TOPIC_AUTHORIZATION_FAILED' } } : { value };
  const admin = { configs: { describe: async () => [{ item: { name: 't' }, ...result }] } };
  const kafka = { admin, cluster: { clock: { now: () => NOW } } } as unknown as Kafka;
  return openExpiryCheck(kafka, 't', new AbortController().signal);
}

test('refuses a record once it is older than the retention, and names that', async () => {
  const check = await open({ 'retention.bytes': '1000' });
  for (const record of [{}, { timestamp: -1 }, { timestamp: NOW - 2 * DAY }])
    assert.equal(check(record), undefined);
  assert.deepEqual(check({ timestamp: NOW - 2 * DAY - 1 }), {
    problem:
      'The timestamp 1970-04-08T23:59:59.999Z is beyond the retention.ms=2d of t, so the broker would delete the record.',
    remedy: 'Raise the retention, as in "moldau topics alter t -c retention.ms=-1".',
  });
});

test('takes the age of a scheduled record at its delivery', async () => {
  const check = await open({});
  assert.equal(check({ timestamp: NOW, delay: DAY }), undefined);
  assert.notEqual(check({ timestamp: NOW, delay: 3 * DAY }), undefined);
  assert.notEqual(check({ timestamp: NOW, deliverAt: new Date(NOW + 3 * DAY) }), undefined);
});

for (const [name, value, isRefused] of [
  ['retention.ms', '-1', false],
  ['cleanup.policy', 'compact', false],
  ['cleanup.policy', 'compact,delete', true],
  ['message.timestamp.type', 'LogAppendTime', false],
] as const)
  test(`${isRefused ? 'refuses' : 'accepts'} an old record with ${name}=${value}`, async () => {
    assert.equal((await open({ [name]: value }))({ timestamp: 0 }) !== undefined, isRefused);
  });

test('assumes the default retention if it may not read the configs', async () => {
  const check = await open(undefined);
  assert.equal(check({ timestamp: NOW - 7 * DAY }), undefined);
  assert.match(check({ timestamp: NOW - 8 * DAY })!.remedy, /describe-configs/);
});
