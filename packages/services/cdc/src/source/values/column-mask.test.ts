import assert from 'node:assert/strict';
import { test } from 'node:test';
import { columnMask } from './column-mask.ts';
import { textFormat } from './value-format.ts';

const VARCHAR_8 = { name: 'varchar', modifier: 12 };
const mask = (name: string, text: string): unknown =>
  columnMask(name)!.apply(textFormat(), VARCHAR_8).parse(text);

test("a hash equals Java's, up to the length of the column", () => {
  const name = 'column.mask.hash.SHA-256.with.salt.salt';
  assert.equal(mask(name, 'hello'), 'af5843a0');
  assert.equal(mask(name, 'é😀'), 'c2543f15');
  assert.equal(mask(name, 'a'.repeat(65_536)), '5c29ce9f');
  assert.equal(mask('column.mask.hash.v2.SHA-256.with.salt.salt', 'hello'), 'cd31b3b9');
});

test("accepts Java's names of algorithms, and keeps the salt out of messages", () => {
  for (const algorithm of ['md5', 'SHA-1', 'SHA384', 'SHA-512/256', 'SHA3-224']) {
    const name = `column.mask.hash.${algorithm}.with.salt.secret`;
    assert.match(mask(name, 'a') as string, /^[\da-f]{8}$/);
    assert.doesNotMatch(columnMask(name)!.name, /secret/);
  }
});

test('a truncated text does not end in half of a character', () => {
  assert.deepEqual(
    ['abc', 'a😀', '😀a'].map((text) => mask('column.truncate.to.2.chars', text)),
    ['ab', 'a', '😀'],
  );
});
