import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createTextLineParser } from './text-line.ts';

const text = (bytes: Uint8Array | null): string | null =>
  bytes === null ? null : Buffer.from(bytes).toString('latin1');
const parse = (line: string, options: Partial<Parameters<typeof createTextLineParser>[0]>): (string | null)[] => {
  const { key, value } = createTextLineParser({ keySeparator: undefined, tombstones: false, headers: [], ...options })(
    Buffer.from(line, 'latin1'),
  );
  return [text(key), text(value)];
};

test('parses a line as a value, or as a key and a value', () => {
  assert.deepEqual(parse('a:b', {}), [null, 'a:b']);
  assert.deepEqual(parse('a:b:c', { keySeparator: ':' }), ['a', 'b:c']);
  assert.deepEqual(parse('a=>b', { keySeparator: '=>' }), ['a', 'b']);
  assert.deepEqual(
    parse('\xff:\xfe', { keySeparator: ':' }),
    ['\xff', '\xfe'],
    'invalid UTF-8 is preserved',
  );
  assert.throws(() => parse('ab', { keySeparator: ':' }), /no ":" between key and value/);
});

test('treats an empty value as a tombstone only with --tombstones', () => {
  assert.deepEqual(parse('a:', { keySeparator: ':' }), ['a', '']);
  assert.deepEqual(parse('a:', { keySeparator: ':', tombstones: true }), ['a', null]);
  assert.deepEqual(parse('', { tombstones: true }), [null, null]);
});
