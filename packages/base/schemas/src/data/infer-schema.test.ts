import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inferSchema, isUnknown, mergeSchemas } from './infer-schema.ts';
import { parseJson } from './json.ts';
import { type DataSchema, decimalSchema } from './schema.ts';

const infer = (json: string): DataSchema => inferSchema(parseJson(json));

void test('chooses the numeric type that holds the text of a number', () => {
  assert.deepEqual(
    ['10', '9223372036854775807', '10.0', '0.99'].map((text) => infer(text).type),
    ['int64', 'int64', 'double', 'double'],
  );
  assert.deepEqual(infer('18446744073709551611'), { ...decimalSchema(0), optional: true });
  assert.deepEqual(infer('1.123456789012345678'), { ...decimalSchema(18), optional: true });
});

void test('falls back to json for elements that no single type holds', () => {
  assert.equal(infer('[1,0.5,null]').items?.type, 'double');
  assert.equal(infer('[1,"a"]').items?.type, 'json');
  assert.equal(infer('[9007199254740993,0.5]').items?.type, 'json');
  assert.ok(isUnknown(infer('[]').items!));
});

void test('merging adds and widens fields, and returns the first schema if it needs no change', () => {
  const merged = mergeSchemas(infer('{"a":1,"b":null}'), infer('{"a":0.5,"b":"x","__proto__":true}'));
  assert.deepEqual(
    merged.fields?.map(({ field, type }) => `${field} ${type}`),
    ['a double', 'b string', '__proto__ boolean'],
  );
  assert.equal(mergeSchemas(merged, infer('{"a":7,"b":null}')), merged);
});
