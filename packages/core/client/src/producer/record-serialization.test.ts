import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { KafkaError } from '../errors/kafka-error.ts';
import { string } from '../serde/primitives.ts';
import { topic } from '../topic.ts';
import { serializeHeaders, serializeKey, resolveTimestamp, serializeValue } from './record-serialization.ts';

const words = topic('words', { key: string(), value: string() });

test('a topic given by name accepts bytes, strings and null, and only the key may be missing', () => {
  assert.deepEqual(serializeValue('t', { value: 'ä' }), Buffer.from('ä'));
  const bytes = new Uint8Array([1]);
  assert.equal(serializeValue('t', { value: bytes }), bytes);
  assert.equal(serializeValue('t', { value: null }), null);
  assert.equal(serializeKey('t', { value: null }), null);
  assert.throws(() => serializeValue('t', { value: undefined }), {
    code: 'SERIALIZATION_FAILED',
    topic: 't',
  });
  assert.throws(() => serializeKey('t', { key: 7, value: null }), { code: 'SERIALIZATION_FAILED' });
});

test('a serde error names the topic, the part and the reason', () => {
  assert.throws(
    () => serializeValue(words, { key: 'k', value: 7 }),
    (error: KafkaError) =>
      error.topic === 'words' && /value as string: expected a string/.test(error.message),
  );
});

test('accepts headers as objects or pairs, with repeated names and UTF-8 strings', () => {
  const pairs = (headers: Parameters<typeof serializeHeaders>[1]) =>
    serializeHeaders('t', headers)?.map(({ key, value }) => [
      key,
      value === null ? null : Buffer.from(value).toString(),
    ]);
  assert.deepEqual(pairs({ a: '1', b: ['2', null], c: new Uint8Array([51]) }), [
    ['a', '1'],
    ['b', '2'],
    ['b', null],
    ['c', '3'],
  ]);
  assert.deepEqual(
    pairs([
      ['a', '1'],
      ['a', '2'],
    ]),
    [
      ['a', '1'],
      ['a', '2'],
    ],
  );
  assert.equal(serializeHeaders('t', {}), undefined);
  assert.equal(serializeHeaders('t', undefined), undefined);
  assert.throws(() => serializeHeaders('t', { a: 7 as never }), { code: 'INVALID_ARGUMENT' });
});

test('accepts timestamps as ms or a Date, defaults to now and rejects invalid ones', () => {
  assert.equal(resolveTimestamp('t', undefined, 5), 5);
  assert.equal(resolveTimestamp('t', 7, 5), 7);
  assert.equal(resolveTimestamp('t', new Date(9), 5), 9);
  assert.equal(resolveTimestamp('t', -1, 5), -1);
  for (const bad of [-2, new Date(-1), 0.5, Number.NaN, 2 ** 53, new Date(Number.NaN)])
    assert.throws(() => resolveTimestamp('t', bad, 5), { code: 'INVALID_ARGUMENT' });
});

test('accepts consumed headers and Maps, and rejects invalid header values', () => {
  const name = (headers: Parameters<typeof serializeHeaders>[1]): string[] | undefined =>
    serializeHeaders('t', headers)?.map(({ key, value }) => `${key}=${Buffer.from(value ?? []).toString()}`);
  assert.deepEqual(
    name(
      new Map([
        ['a', '1'],
        ['b', '2'],
      ]),
    ),
    ['a=1', 'b=2'],
  );
  // Like consumed headers, this class is iterable but has no enumerable properties.
  class Read {
    readonly #pairs: [string, Uint8Array | null][] = [['a', Buffer.from('1')]];
    [Symbol.iterator](): Iterator<[string, Uint8Array | null]> {
      return this.#pairs.values();
    }
  }
  assert.deepEqual(name(new Read()), ['a=1']);
  assert.equal(serializeHeaders('t', new Map()), undefined);
  for (const headers of [null, 5, 'a=1', ['a', '1'], [['a']]])
    assert.throws(() => serializeHeaders('t', headers as never), { code: 'INVALID_ARGUMENT' });
});
