import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JsonNativeCodec } from './json-native.ts';

const codec = (schema: object, validateOnRead = false) =>
  new JsonNativeCodec({ text: JSON.stringify(schema), references: [] }, { validateOnRead });

test('reads an integer as a bigint only if a number would alter it', () => {
  const any = codec({});
  const value = [9_007_199_254_740_993n, 1e20, 1e21, 0.1, 7];
  assert.equal(String(any.encode(value)), '[9007199254740993,100000000000000000000,1e+21,0.1,7]');
  assert.deepEqual(any.decoder()(any.encode(value)), value);
  const numbers = new JsonNativeCodec({ text: '{}', references: [] }, { longs: 'number' });
  assert.throws(() => numbers.decoder()(any.encode(value)), /does not fit in a number/);
  assert.deepEqual(
    any.decoder()(Buffer.from('{"a":10.0,"__proto__":{"b":1}}')),
    JSON.parse('{"a":10,"__proto__":{"b":1}}'),
  );
});

test('rejects the values that JSON.stringify would alter', () => {
  for (const value of [undefined, [Number.NaN], { a: new Map([[1, 2]]) }, { a: new Set() }])
    assert.throws(() => codec({}).encode(value), /JSON cannot hold/);
});

test("validates on write, and on read against the reader's schema if asked to", () => {
  const schema = { title: 'Order', type: 'object', required: ['id'] };
  assert.equal(codec(schema).recordName, 'Order');
  assert.throws(() => codec(schema).encode({}), /violates its JSON Schema/);
  assert.deepEqual(codec(schema).decoder()(Buffer.from('{}')), {});
  assert.throws(() => codec({}, true).decoder(codec(schema, true))(Buffer.from('{}')), /violates/);
});
