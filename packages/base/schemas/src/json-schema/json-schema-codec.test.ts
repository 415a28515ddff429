import assert from 'node:assert/strict';
import { test } from 'node:test';
import { stringifyJson } from '../data/payload.ts';
import { type Data, DECIMAL, TIMESTAMP } from '../data/schema.ts';
import { jsonSchemaFormat } from './json-schema-codec.ts';
import type { Codec } from '../codec/codec.ts';

const createCodec = (schema: object, validateOnRead = false): Codec =>
  jsonSchemaFormat({ validateOnRead }).createCodec({ text: JSON.stringify(schema), references: [] });
const fieldTypes = ({ schema }: Data): unknown =>
  schema?.fields?.map(({ field, type }) => `${field} ${type}`);

const ORDER = {
  type: 'object',
  properties: { id: { type: 'integer' }, price: { type: 'number' } },
  required: ['id'],
};

void test("reads the logical types that Confluent's converter registers", () => {
  const codec = createCodec({
    type: 'object',
    properties: {
      sum: {
        type: 'number',
        title: DECIMAL,
        'connect.index': 1,
        'connect.type': 'bytes',
        'connect.parameters': { scale: '2' },
      },
      at: {
        'connect.index': 0,
        oneOf: [{ type: 'null' }, { type: 'integer', title: TIMESTAMP, 'connect.type': 'int64' }],
      },
    },
  });
  for (const sum of ['1.5', '"AJY="']) {
    const { schema, value } = codec.read(Buffer.from(`{"sum":${sum},"at":1000}`));
    assert.equal(stringifyJson(value, schema), '{"at":"1970-01-01T00:00:01.000Z","sum":1.50}');
  }
});

void test('keeps undeclared properties and numbers that the declared type cannot hold', () => {
  const codec = createCodec(ORDER);
  assert.deepEqual(fieldTypes(codec.read(Buffer.from('{"id":1,"price":10}'))), ['id int64', 'price double']);
  const text = '{"id":18446744073709551611,"price":1.123456789012345678,"__proto__":[{"a":1.5},{"a":"x"}]}';
  const data = codec.read(Buffer.from(text));
  assert.deepEqual(fieldTypes(data), ['id json', 'price json', '__proto__ array']);
  assert.equal(stringifyJson(data.value, data.schema), text);
  assert.equal(codec.read(Buffer.from(text)).schema, data.schema);
});

void test('reads a recursive schema, and references that form a cycle', () => {
  const tree = createCodec({
    type: 'object',
    properties: { next: { $ref: '#' }, loop: { $ref: '#/properties/loop' } },
  });
  assert.deepEqual(tree.read(Buffer.from('{"next":{"next":{}}}')).value, { next: { next: {} }, loop: null });
});

void test('validates written values, and read values only on request', () => {
  const invalid = Buffer.from('{"price":1}');
  assert.throws(
    () => createCodec(ORDER).write({ schema: undefined, value: { price: 1 } }),
    /violates its JSON Schema/,
  );
  assert.deepEqual(createCodec(ORDER).read(invalid).value, { id: null, price: 1 });
  assert.throws(() => createCodec(ORDER, true).read(invalid), /violates its JSON Schema/);
});

void test('names NaN and the infinities when it rejects them', () => {
  const format = jsonSchemaFormat();
  const field = 'a/b c';
  const schema = { type: 'struct', fields: [{ field, type: 'double', optional: true }] } as const;
  const codec = format.createCodec({ text: format.schemaFor(schema), references: [] });
  for (const number of [Number.NaN, Infinity, -Infinity])
    assert.throws(() => codec.write({ schema, value: { [field]: number } }), {
      name: 'DataError',
      message: new RegExp(`A JSON number cannot be ${number}\\.$`),
    });
});

void test('rejects a schema whose references take too long to expand', () => {
  const wide = { anyOf: [...Array.from({ length: 1000 }, () => ({ type: 'null' })), { $ref: '#/wide' }] };
  const properties = Object.fromEntries(Array.from({ length: 100 }, (_, name) => [name, { $ref: '#/wide' }]));
  assert.throws(() => createCodec({ properties, wide }), /takes more than \d+ steps/);
});
