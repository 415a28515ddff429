import assert from 'node:assert/strict';
import { test } from 'node:test';
import { encodeWithSchema } from './record-encoder.ts';
import { createTemplate } from './record-template.ts';
import type { ResolvedSchema } from './registry-client.ts';

/** Returns the parsed template, after checking that the schema accepts it. */
function templateOf(type: ResolvedSchema['type'], definition: unknown): unknown {
  const text = typeof definition === 'string' ? definition : JSON.stringify(definition);
  const schema = { type, text, references: [] };
  const template = createTemplate(schema);
  encodeWithSchema(schema, 1, template);
  return JSON.parse(template);
}

test('creates a valid Avro template with defaults, symbols and logical types', () => {
  const types = {
    id: { type: 'string', logicalType: 'uuid' },
    state: { type: 'enum', name: 'State', symbols: ['NEW', 'PAID'] },
    price: { type: 'bytes', logicalType: 'decimal', precision: 5, scale: 2 },
    day: { type: 'int', logicalType: 'date' },
    hash: { type: 'fixed', name: 'Hash', size: 3 },
    note: ['null', 'string'],
    either: ['int', 'string'],
    tags: { type: 'map', values: 'int' },
    parent: ['null', 'Order'],
    children: { type: 'array', items: 'Order' },
  };
  const fields = Object.entries(types).map(([name, type]) => ({ name, type }));
  const count = { name: 'count', type: 'long', default: 1 };
  assert.deepEqual(templateOf('AVRO', { type: 'record', name: 'Order', fields: [...fields, count] }), {
    id: '00000000-0000-0000-0000-000000000000',
    state: 'NEW',
    price: 0,
    day: '1970-01-01',
    hash: 'AAAA',
    note: '',
    either: { int: 0 },
    tags: {},
    parent: null,
    children: [],
    count: 1,
  });
  assert.equal(templateOf('AVRO', '"string"'), '');
});

test('creates a valid Protobuf template with nested messages', () => {
  const proto = `syntax = "proto3";
    message Order { enum State { NEW = 0; } State state = 1; repeated Item items = 2; Order parent = 3; }
    message Item { string sku = 1; }`;
  const { state, items } = templateOf('PROTOBUF', proto) as Record<string, unknown>;
  assert.deepEqual([state, items], ['NEW', [{ sku: '' }]]);
});

test('creates a valid JSON Schema template that follows references and ends recursion', () => {
  const properties = {
    state: { enum: ['NEW'] },
    count: { type: 'integer', minimum: 1 },
    at: { oneOf: [{ type: 'null' }, { type: 'string', format: 'date' }] },
    items: { type: 'array', items: { $ref: '#/definitions/item' } },
    parent: { $ref: '#' },
  };
  const definitions = { item: { properties: { sku: { type: 'string' } } } };
  assert.deepEqual(templateOf('JSON', { type: 'object', properties, definitions }), {
    state: 'NEW',
    count: 1,
    at: '1970-01-01',
    items: [{ sku: '' }],
  });
});

test('limits the template of a schema that doubles at each level', () => {
  let type: unknown = 'int';
  for (let level = 0; level < 11; level++) {
    const repeated = level === 0 ? 'int' : `R${level - 1}`;
    const fields = ['a', 'b', 'c', 'd'].map((name) => ({ name, type: name === 'a' ? type : repeated }));
    type = { type: 'record', name: `R${level}`, fields };
  }
  assert.ok(createTemplate({ type: 'AVRO', text: JSON.stringify(type), references: [] }).length < 50_000);
});

test('rejects a schema that repeats a long text in its template', () => {
  const long = 'x'.repeat(50_000);
  // The Avro and Protobuf parsers reject a name of more than 1,000 characters.
  const word = 'x'.repeat(900);
  const names = Array.from({ length: 1500 }, (_, index) => `f${index}`);
  const numbers = [1, 2, 3, 4, 5, 6, 7, 8];
  const json = (item: object) => ({
    definitions: { item },
    properties: Object.fromEntries(names.map((name) => [name, { $ref: '#/definitions/item' }])),
  });
  const avro = (type: object) => ({
    type: 'record',
    name: 'Outer',
    fields: names.map((name, index) => ({ name, type: index === 0 ? { name: 'Item', ...type } : 'Item' })),
  });
  const proto = (item: string) =>
    `syntax = "proto3"; message Outer { ${names.map((name, index) => `Item ${name} = ${index + 1};`).join(' ')} }
     message Item { ${item} }`;
  for (const [type, definition] of [
    ['JSON', json({ const: long })],
    ['JSON', json({ properties: { [long]: true } })],
    ['AVRO', avro({ type: 'enum', symbols: [word] })],
    ['AVRO', avro({ type: 'record', fields: numbers.map((n) => ({ name: word + n, type: 'int' })) })],
    ['AVRO', avro({ type: 'record', fields: [{ name: 'a', type: 'string', default: long }] })],
    ['PROTOBUF', proto(numbers.map((n) => `int32 ${word}${n} = ${n};`).join(' '))],
    ['PROTOBUF', proto(`enum E { ${word} = 0; } ${numbers.map((n) => `E e${n} = ${n};`).join(' ')}`)],
  ] as const) {
    const text = typeof definition === 'string' ? definition : JSON.stringify(definition);
    assert.throws(
      () => createTemplate({ type, text, references: [] }),
      /template would exceed|limit for its encoded size/,
      text.slice(0, 80),
    );
  }
});
