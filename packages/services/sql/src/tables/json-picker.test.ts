import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import fc from 'fast-check';
import { JsonPicker } from './json-picker.ts';

const NAMES = ['a', '가', '__proto__'];
const picker = new JsonPicker(NAMES);
const DOCUMENT = String.raw`{"a":1, "b" : [true,false,null,{"a":-0.5e+10},[],{}],"c":"é\n\u00e9\\","가":19.90,"d":0}`;

function checkAgainstParser(bytes: Uint8Array): boolean {
  const picked = picker.pick(Uint8Array.from(bytes));
  if (picked === undefined) return false;
  const entries = Object.entries(parseJsonBytes(bytes) as object).filter(([name]) =>
    NAMES.includes(name.toLowerCase()),
  );
  assert.deepEqual(picked, Object.fromEntries(entries));
  return true;
}

test('picks the fields of ordinary JSON with all their digits', () => {
  const values = [
    '9007199254740993',
    '-0',
    '"\ufeffx"',
    String.raw`"\""`,
    '1,"a":2',
    '1.0,"__proto__":{"x":1}',
  ];
  for (const text of [DOCUMENT, '{}\n', ...values.map((value) => `{"a":${value}}`)])
    assert.ok(checkAgainstParser(Buffer.from(text)), text);
});

test('gives up on escaped names, and on values beyond the limits of the parser', () => {
  for (const text of [String.raw`{"\u0061":1}`, '{"b":1e9999}', `{"b":${'['.repeat(200)}${']'.repeat(200)}}`])
    assert.equal(picker.pick(Buffer.from(text)), undefined);
});

test('agrees with the parser after any byte is inserted, replaced or removed', () => {
  const bytes = [...Buffer.from(DOCUMENT)];
  const insertions = [[], [0xff], ...Array.from(Buffer.from('"\\,:{}[]0-.e \n\0x'), (byte) => [byte])];
  for (const at of bytes.keys())
    for (const insertion of insertions)
      for (const removed of [0, 1, bytes.length])
        checkAgainstParser(Buffer.from(bytes.toSpliced(at, removed, ...insertion)));
});

test('agrees with the parser on generated objects', () => {
  const objects = fc.dictionary(fc.constantFrom(...NAMES, 'A', 'b'), fc.jsonValue({ maxDepth: 2 }));
  fc.assert(
    fc.property(objects, (object) => void checkAgainstParser(Buffer.from(JSON.stringify(object, null, 1)))),
  );
});
