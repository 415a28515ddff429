import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findOrigin, toRedriven } from './dead-letter-origin.ts';
import { encodeUtf8, type HeaderBytes } from './record-bytes.ts';

const headers = (prefix: string, values: Record<string, string>): HeaderBytes[] =>
  Object.entries({ topic: 'orders', partition: '2', offset: '7', ...values }).map(([name, text]) => [
    prefix + name,
    encodeUtf8(text),
  ]);
const CONTENT = { key: null, value: encodeUtf8('v') };

test('reads the origin from the headers of the client, Kafka Connect and share groups', () => {
  for (const each of [
    headers('moldau.dlt.', { group: 'billing', 'error.message': 'boom' }),
    headers('__connect.errors.', { 'connector.name': 'billing', 'exception.message': 'boom' }),
    headers('__dlq.errors.', { group: 'billing', message: 'boom' }),
  ])
    assert.deepEqual(findOrigin({ ...CONTENT, headers: each }), {
      topic: 'orders',
      partition: 2,
      offset: 7,
      consumer: 'billing',
      reason: 'boom',
      isComplete: true,
    });
});

test('redrives to the origin of the last failure, with only the original headers', () => {
  const own: HeaderBytes[] = [['trace', null]];
  const all = [...own, ...headers('moldau.dlt.', {}), ...headers('__connect.errors.', { topic: 'retries' })];
  assert.deepEqual(toRedriven({ ...CONTENT, headers: all }), {
    ...CONTENT,
    topic: 'retries',
    partition: 2,
    timestamp: undefined,
    headers: own,
  });
});

test('does not redrive a record with invalid headers, or an incomplete copy', () => {
  assert.throws(
    () => toRedriven({ ...CONTENT, headers: headers('moldau.dlt.', { topic: '../x' }) }),
    /no dead-letter/,
  );
  for (const record of [
    { key: null, value: null, headers: headers('__dlq.errors.', {}) },
    { ...CONTENT, headers: headers('__connect.errors.', { truncated: 'value' }) },
  ])
    assert.throws(() => toRedriven(record), /not a complete copy/);
});
