import assert from 'node:assert/strict';
import { test } from 'node:test';

import { buildBatch, openBatch } from '@moldau/protocol/records';

import { LazyHeaders, NO_HEADERS } from './fetched-record.ts';

const utf8 = new TextEncoder();

function createHeaders(pairs: readonly (readonly [string, string | null])[]): LazyHeaders {
  const headers = pairs.map(([key, value]) => ({ key, value: value === null ? null : utf8.encode(value) }));
  const batch = buildBatch({ records: [{ value: utf8.encode('v'), headers }] });
  const cursor = openBatch(batch);
  assert(cursor.next());
  return new LazyHeaders(cursor.headerBytes, cursor.headerCount);
}

test('get() returns the last header of a name, and iteration preserves order', () => {
  const headers = createHeaders([
    ['a', '1'],
    ['größe', 'x'],
    ['a', '2'],
    ['none', null],
  ]);
  assert.equal(headers.size, 4);
  assert.equal(headers.text('a'), '2');
  assert.deepEqual(
    headers.getAll('a').map((value) => new TextDecoder().decode(value!)),
    ['1', '2'],
  );
  assert.equal(headers.text('größe'), 'x');
  assert.equal(headers.get('none'), null);
  assert.equal(headers.text('none'), undefined);
  assert.equal(headers.get('missing'), undefined);
  assert.equal(headers.has('none'), true);
  assert.deepEqual(
    [...headers].map(([name]) => name),
    ['a', 'größe', 'a', 'none'],
  );
});

test('text() returns the same value before and after the headers are decoded', () => {
  const pairs = [
    ['ab', 'first'],
    ['a', 'prefix'],
    ['größe', 'groß'],
    ['ab', 'x'.repeat(200)],
    ['', 'unnamed'],
    ['gone', 'earlier'],
    ['gone', null],
    ['bom', '\uFEFFtext'],
  ] as const;
  const expected = new Map<string, string | null>([...pairs, ['abc', null], ['grüße', null]]);
  for (const [name, value] of expected) {
    const headers = createHeaders(pairs);
    assert.deepEqual(
      [headers.text(name), headers.text(name)],
      [value ?? undefined, value ?? undefined],
      name,
    );
  }
});

test('decoded headers are copies that do not retain the batch', () => {
  const headers = createHeaders([['a', 'payload']]);
  const value = headers.get('a');
  assert(value instanceof Uint8Array);
  assert(value.buffer.byteLength < 20);
});

test('NO_HEADERS is empty', () => {
  assert.equal(NO_HEADERS.size, 0);
  assert.deepEqual([...NO_HEADERS], []);
});

test('reports the size of an oversized header list, but does not decode it', () => {
  const many = (count: number): LazyHeaders =>
    createHeaders(Array.from({ length: count }, () => ['a', 'b'] as const));
  const long = many(200);
  assert.deepEqual([[...long].length, long.text('a')], [200, 'b']);
  const oversized = many(65_537);
  assert.equal(oversized.size, 65_537);
  assert.throws(() => oversized.get('a'), { code: 'DESERIALIZATION_FAILED', message: /65537 headers/ });
});
