import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { Headers } from '../../record.ts';
import { clientError, KafkaError } from '../../errors/kafka-error.ts';
import type { RawRecord } from '../record-source.ts';
import { deadLetter, type DeadLetterProducer, draftDeadLetter, sendDeadLetter } from './dead-letter.ts';

const record: RawRecord = {
  topic: 'orders',
  partition: 2,
  offset: 41,
  timestamp: 1_700_000_000_000,
  leaderEpoch: 3,
  key: new Uint8Array([1]),
  value: null,
  headers: Object.assign([['trace', new Uint8Array([9])]], { size: 1 }) as unknown as Headers,
};

const deadLetterRecord = (...args: Parameters<typeof draftDeadLetter>) =>
  draftDeadLetter(...args).draft.build();

function headersByName(headers: unknown): Record<string, unknown> {
  return Object.fromEntries(headers as [string, unknown][]);
}

test('copies the record byte for byte and adds origin and failure headers', () => {
  const sent = deadLetterRecord(deadLetter('orders.dlt'), record, {
    error: clientError('DESERIALIZATION_FAILED', 'not JSON'),
    attempts: 3,
    group: 'billing',
  });
  assert.equal(sent.key, record.key);
  assert.equal(sent.value, null);
  const { 'moldau.dlt.error.stack': stack, ...headers } = headersByName(sent.headers);
  assert.match(String(stack), /dead-letter\.test/);
  assert.deepEqual(headers, {
    trace: new Uint8Array([9]),
    'moldau.dlt.topic': 'orders',
    'moldau.dlt.partition': '2',
    'moldau.dlt.offset': '41',
    'moldau.dlt.timestamp': '1700000000000',
    'moldau.dlt.group': 'billing',
    'moldau.dlt.error.code': 'DESERIALIZATION_FAILED',
    'moldau.dlt.error.name': 'KafkaError',
    'moldau.dlt.error.message': 'DESERIALIZATION_FAILED: not JSON',
    'moldau.dlt.attempts': '3',
  });
});

test('truncates long messages and converts non-Error values to text', () => {
  const policy = deadLetter({ name: 'dlt' }, { headers: () => ({ team: 'a', tags: ['x', 'y'] }) });
  const long = deadLetterRecord(policy, record, {
    error: new Error('x'.repeat(5_000)),
    attempts: 1,
    group: undefined,
  });
  const headers = headersByName(long.headers);
  assert.equal(String(headers['moldau.dlt.error.message']).length, 1_001);
  assert(String(headers['moldau.dlt.error.stack']).length <= 4_001);
  assert.deepEqual((long.headers as [string, unknown][]).slice(-3), [
    ['team', 'a'],
    ['tags', 'x'],
    ['tags', 'y'],
  ]);
  const odd = deadLetterRecord(policy, record, { error: Object.create(null), attempts: 1, group: undefined });
  assert.match(
    String(headersByName(odd.headers)['moldau.dlt.error.message']),
    /cannot be converted to a string/,
  );
});

test('plain adds no failure headers', () => {
  const sent = deadLetterRecord(deadLetter('dlt', { plain: true }), record, {
    error: 'x',
    attempts: 1,
    group: undefined,
  });
  assert.deepEqual(sent.headers, [['trace', new Uint8Array([9])]]);
});

test('adds the headers that the policy returns as a Map or another iterable', () => {
  const map = new Map([['team', 'a']]);
  for (const headers of [map, { [Symbol.iterator]: () => map.entries() }]) {
    const policy = deadLetter('dlt', { plain: true, headers: () => headers });
    const sent = deadLetterRecord(policy, record, { error: 'x', attempts: 1, group: undefined });
    assert.deepEqual(sent.headers, [...record.headers, ['team', 'a']]);
  }
});

test('sends a dead letter again unchanged if another record has failed its batch', async () => {
  const invalid = new KafkaError('INVALID_RECORD');
  const errors = [new KafkaError('INVALID_RECORD', { cause: invalid }), invalid];
  const keys: unknown[] = [];
  const producer: DeadLetterProducer = {
    send: (_topic, { key }) => {
      keys.push(key);
      return Promise.reject(errors.shift() ?? invalid);
    },
  };
  const failure = { error: 'x', attempts: 1, group: undefined };
  const { topic, draft } = draftDeadLetter(deadLetter('dlt'), { ...record, key: null }, failure);
  await assert.rejects(sendDeadLetter(producer, topic, draft), invalid);
  assert.deepEqual(keys, [null, null, new TextEncoder().encode('orders+2+41')]);
});
