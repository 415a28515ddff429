import assert from 'node:assert/strict';
import { test } from 'node:test';
import { textLineParser } from './text-line.ts';

const text = (bytes: Uint8Array | null): string | null =>
  bytes === null ? null : Buffer.from(bytes).toString('latin1');
const parsed = (line: string, form: Partial<Parameters<typeof textLineParser>[0]>): (string | null)[] => {
  const { key, value } = textLineParser({ keySeparator: undefined, tombstones: false, headers: [], ...form })(
    Buffer.from(line, 'latin1'),
  );
  return [text(key), text(value)];
};

test('parses a line as a value, or as a key and a value', () => {
  assert.deepEqual(parsed('a:b', {}), [null, 'a:b']);
  assert.deepEqual(parsed('a:b:c', { keySeparator: ':' }), ['a', 'b:c']);
  assert.deepEqual(parsed('a=>b', { keySeparator: '=>' }), ['a', 'b']);
  assert.deepEqual(
    parsed('\xff:\xfe', { keySeparator: ':' }),
    ['\xff', '\xfe'],
    'invalid UTF-8 is preserved',
  );
  assert.throws(() => parsed('ab', { keySeparator: ':' }), /no ":" between key and value/);
});

test('treats an empty value as a tombstone only with --tombstones', () => {
  assert.deepEqual(parsed('a:', { keySeparator: ':' }), ['a', '']);
  assert.deepEqual(parsed('a:', { keySeparator: ':', tombstones: true }), ['a', null]);
  assert.deepEqual(parsed('', { tombstones: true }), [null, null]);
});
