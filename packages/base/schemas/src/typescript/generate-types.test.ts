import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import type { SchemaType } from '../language.ts';
import { AvroNativeCodec } from '../native/avro-native.ts';
import { JsonNativeCodec } from '../native/json-native.ts';
import { ProtobufNativeCodec } from '../native/protobuf-native.ts';
import { generateTypes } from './generate-types.ts';

const TSC = join(dirname(createRequire(import.meta.url).resolve('typescript/package.json')), 'bin/tsc');
const CODECS = { AVRO: AvroNativeCodec, PROTOBUF: ProtobufNativeCodec, JSON: JsonNativeCodec };

interface Case {
  readonly type: SchemaType;
  readonly schema: unknown;
  readonly references?: Readonly<Record<string, unknown>>;
  readonly longs?: 'number';
  /** Values to encode. Their decoded form must have the generated type. */
  readonly values: readonly unknown[];
  /** Each entry replaces properties of the first decoded value. The result must not have the type. */
  readonly wrong?: readonly object[];
}

const toText = (schema: unknown): string => (typeof schema === 'string' ? schema : JSON.stringify(schema));

function toSource({ type, schema, references = {} }: Omit<Case, 'values'>) {
  return {
    type,
    text: toText(schema),
    references: Object.entries(references).map(([name, each]) => ({ name, text: toText(each) })),
  };
}

const generate = (each: Omit<Case, 'values'>, origin = 'test'): string =>
  generateTypes(toSource(each), { origin, longs: each.longs });

function toExpression(value: unknown): string {
  if (typeof value === 'bigint') return `${value}n`;
  if (value instanceof Date) return 'new Date()';
  if (value instanceof Uint8Array) return 'new Uint8Array(0)';
  if (Array.isArray(value)) return `[${value.map(toExpression).join()}]`;
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'undefined';
  return `{${Object.entries(value)
    .map(([name, item]) => `${JSON.stringify(name)}:${toExpression(item)}`)
    .join()}}`.replaceAll(/\p{Zl}/gu, '\\u2028');
}

const record = (name: string, fields: Readonly<Record<string, unknown>>, rest = {}) => ({
  type: 'record',
  name,
  fields: Object.entries(fields).map(([field, type]) => ({ name: field, type })),
  ...rest,
});

const AVRO_ORDER = {
  id: 1n,
  count: 1,
  raw: Uint8Array.of(1),
  hash: Uint8Array.of(1, 2),
  state: 'NEW',
  at: new Date(0),
  micros: 1,
  day: 1,
  price: '1.50',
  unknownLogical: 1n,
  tags: { a: [null, 'b'] },
  note: null,
  plain: 1,
  wrapped: { long: 1n },
  date: { year: 1 },
  other: {},
  total: { cents: 1n },
  next: null,
};
const AVRO: Case = {
  type: 'AVRO',
  references: { 'shop.Money': record('shop.Money', { cents: 'long' }) },
  schema: record('shop.Order', {
    id: 'long',
    count: 'int',
    raw: 'bytes',
    hash: { type: 'fixed', name: 'Hash', size: 2 },
    state: { type: 'enum', name: 'State', symbols: ['NEW', 'PAID'] },
    at: { type: 'long', logicalType: 'timestamp-millis' },
    micros: { type: 'long', logicalType: 'timestamp-micros' },
    day: { type: 'int', logicalType: 'date' },
    price: { type: 'bytes', logicalType: 'decimal', precision: 5, scale: 2 },
    unknownLogical: { type: 'long', logicalType: 'other' },
    tags: { type: 'map', values: { type: 'array', items: ['null', 'string'] } },
    note: ['null', 'string'],
    plain: ['int', 'string'],
    wrapped: ['null', 'int', 'long', 'Money'],
    date: record('Date', { year: 'int' }),
    other: record('other.Order', {}),
    total: 'Money',
    next: ['null', 'Order'],
  }),
  values: [
    AVRO_ORDER,
    { ...AVRO_ORDER, plain: 'a', wrapped: { 'shop.Money': { cents: 1n } }, next: AVRO_ORDER },
  ],
  wrong: [
    { id: 1 },
    { state: 'X' },
    { at: 'a' },
    { day: 1 },
    { price: 1 },
    { wrapped: 1 },
    { note: undefined },
    { other: { a: 1 } },
    { next: {} },
  ],
};

const PROTOBUF: Case = {
  type: 'PROTOBUF',
  references: { 'money.proto': 'syntax = "proto3"; package common; message Money { int64 cents = 1; }' },
  schema: `syntax = "proto3"; package shop;
    ${['timestamp', 'struct', 'wrappers', 'duration'].map((name) => `import "google/protobuf/${name}.proto";`).join('')}
    import "google/type/date.proto"; import "confluent/type/decimal.proto"; import "money.proto";
    // An order.
    message Order {
      uint64 order_id = 1; // The primary key.
      optional string note = 2; bytes raw = 3; repeated State states = 4; map<int64, Item> items = 5;
      oneof payment { string card = 6; common.Money cash = 7; }
      google.protobuf.Timestamp at = 8; google.protobuf.Struct extra = 9; google.protobuf.Value any = 10;
      google.protobuf.ListValue list = 11; google.protobuf.Int64Value limit = 12; google.protobuf.Duration ttl = 13;
      google.type.Date day = 14; confluent.type.Decimal price = 15; Order next = 16; fixed32 small = 17;
      message Item { bool gift = 1; }
      enum State { NEW = 0; PAID = 1; }
    }`,
  values: [
    {},
    {
      note: 'a',
      states: ['PAID', 7],
      items: { 1: {} },
      cash: {},
      at: new Date(0),
      extra: { a: [1] },
      any: null,
      list: ['a'],
      limit: 1n,
      ttl: {},
      day: { month: 1 },
      price: '1.5',
      next: { card: 'a' },
    },
  ],
  wrong: [
    { order_id: 1 },
    { raw: undefined },
    { note: null },
    { states: ['X'] },
    { at: new Date(0) },
    { limit: 1 },
    { day: 'a' },
    { orderId: 1n },
  ],
};

const closed = (properties: object) => ({
  type: 'object',
  properties,
  required: Object.keys(properties),
  additionalProperties: false,
});
const JSON_SCHEMA: Case = {
  type: 'JSON',
  references: { 'address.json': closed({ city: { type: 'string' } }) },
  schema: {
    title: 'order',
    type: 'object',
    required: ['id', 'undeclared'],
    properties: {
      id: { type: 'integer' },
      stars: { type: 'integer', minimum: 0, maximum: 5 },
      state: { enum: ['new', -1.5, null, [1], { a: true }] },
      'ship-to': { $ref: 'address.json' },
      note: { type: ['string', 'null'], format: 'date-time' },
      payment: {
        oneOf: [
          closed({ kind: { const: 'card' }, pan: { type: 'string' } }),
          closed({ kind: { const: 'cash' } }),
        ],
      },
      both: {
        allOf: [
          { type: 'object', properties: { a: { type: 'string' } } },
          { properties: { b: { type: 'boolean' } }, required: ['b'] },
        ],
      },
      either: {
        type: 'object',
        properties: { a: { type: 'string' } },
        anyOf: [{ required: ['a'] }, { required: ['b'] }],
      },
      pair: {
        type: 'array',
        prefixItems: [{ type: 'string' }, { type: ['boolean', 'null'] }],
        items: false,
        minItems: 1,
      },
      labels: {
        type: 'object',
        properties: { on: { type: 'boolean' } },
        additionalProperties: { type: 'string' },
      },
      untyped: { properties: { a: { type: 'string' } } },
      tree: { $ref: '#/$defs/tree' },
      next: { $ref: '#' },
      forbidden: false,
    },
    $defs: {
      tree: {
        anyOf: [
          { type: 'string' },
          { type: 'array', items: { $ref: '#/$defs/tree' } },
          { type: 'object', additionalProperties: { $ref: '#/$defs/tree' } },
        ],
      },
    },
  },
  values: [
    { id: 2n ** 63n - 1n, undeclared: 1, extra: 1 },
    {
      id: 1,
      undeclared: null,
      stars: 5,
      state: { a: true },
      'ship-to': { city: 'a' },
      note: null,
      payment: { kind: 'cash' },
      both: { a: 'a', b: true },
      either: { b: 1 },
      pair: ['a'],
      labels: { on: true, a: 'a' },
      untyped: 1,
      tree: [{ a: ['b'] }],
      next: { id: 1, undeclared: 1, state: -1.5 },
    },
  ],
  wrong: [
    { id: 'a' },
    { stars: 1n },
    { state: 'old' },
    { 'ship-to': { city: 'a', zip: 1 } },
    { payment: { kind: 'card' } },
    { both: { a: 'a' } },
    { either: {} },
    { pair: ['a', true, 1] },
    { labels: { a: 1 } },
    { untyped: { a: 1 } },
    { tree: [1] },
    { next: { id: 1 } },
    { forbidden: 1 },
  ],
};

const ATTACKS = [
  "'; throw 1; '",
  '*/ throw 1; /*',
  '\\',
  '\nthrow 1;',
  '\u2028throw 1;',
  '@ts-expect-error',
  '${1}`',
  '1a',
  'string',
  '\ud800\u202e',
  'Date',
  '',
];
const attackEach = (value: (text: string) => unknown) =>
  Object.fromEntries(ATTACKS.map((text) => [text, value(text)]));
const HOSTILE: readonly Case[] = [
  {
    type: 'AVRO',
    values: [],
    schema: record(
      'class',
      {
        ...attackEach((text) => ({ type: 'enum', name: `${text}_`, doc: text, symbols: [text] })),
        wrapped: ['string', { type: 'enum', name: "'; throw 2; '", symbols: [] }],
      },
      { doc: ATTACKS.join('') },
    ),
  },
  {
    type: 'PROTOBUF',
    values: [{}],
    schema:
      'syntax = "proto3";\n// */ throw 1; /*\nmessage function {\n// @ts-expect-error\nUint8Array class = 1; bytes new = 2; }\nmessage Uint8Array {}',
  },
  {
    type: 'JSON',
    values: [{ [ATTACKS[0]!]: { a: ATTACKS[0] }, [ATTACKS[4]!]: { a: ATTACKS[4] } }],
    schema: {
      type: 'object',
      title: ATTACKS[1],
      properties: attackEach((text) => ({
        ...closed({ a: { const: text } }),
        title: text,
        description: text,
      })),
    },
  },
];

test('tsc accepts the decoded values, rejects others, and finds no code in any generated file', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-types-'));
  t.after(() => rmSync(directory, { recursive: true, force: true }));
  const cases: readonly Case[] = [
    AVRO,
    PROTOBUF,
    JSON_SCHEMA,
    { ...AVRO, longs: 'number', wrong: [{ id: 1n }] },
    { ...PROTOBUF, longs: 'number', wrong: [{ order_id: 1n }] },
    { type: 'AVRO', schema: ['null', 'string', record('A', {})], values: [null, 'a', {}] },
    {
      type: 'PROTOBUF',
      schema: 'message A { required int32 a = 1; optional int32 b = 2 [default = 5]; }',
      values: [{ a: 1 }],
      wrong: [{ a: undefined }],
    },
    { type: 'JSON', schema: true, values: [1] },
    ...HOSTILE,
  ];
  for (const [index, each] of cases.entries()) {
    const types = generate(each, ATTACKS.join(''));
    const codec = new CODECS[each.type](toSource(each), { longs: each.longs });
    const decoded = each.values.map((value) => codec.decoder()(codec.encode(value)));
    const lines = [
      `import type { ${/^export \w+ (\S+)/m.exec(types)![1]} as Main } from './types-${index}.js';`,
      ...decoded.map((value, at) => `export const valid${at}: Main = ${toExpression(value)};`),
      ...(each.wrong ?? []).map(
        (change, at) =>
          `// @ts-expect-error\nexport const wrong${at}: Main = ${toExpression({ ...(decoded[0] as object), ...change })};`,
      ),
    ];
    writeFileSync(join(directory, `types-${index}.ts`), types);
    writeFileSync(join(directory, `values-${index}.ts`), lines.join('\n'));
  }
  const compilerOptions = {
    strict: true,
    removeComments: true,
    target: 'es2022',
    module: 'esnext',
    lib: ['es5'],
    types: [],
    skipLibCheck: true,
  };
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  const { status, stdout, stderr } = spawnSync(process.execPath, [TSC, '-p', directory], {
    encoding: 'utf8',
  });
  assert.equal(status, 0, stdout + stderr);
  for (const index of cases.keys())
    assert.equal(readFileSync(join(directory, `types-${index}.js`), 'utf8'), 'export {};\n');
});

test('keeps the documentation of types and fields', () => {
  const avro = {
    ...record('Order', {}),
    doc: 'An order.\nMail a@b.example.',
    fields: [{ name: 'id', type: 'long', doc: 'The primary key.' }],
  };
  assert.equal(
    generate({ type: 'AVRO', schema: avro }),
    `// Generated by "moldau schemas types" from test. Do not edit.

/**
 * An order.
 * Mail a@b.example.
 */
export interface Order {
  /** The primary key. */
  id: bigint;
}
`,
  );
  const json = {
    ...closed({ id: { type: 'string', description: 'The primary key.' } }),
    title: 'Order',
    description: 'An order.',
  };
  for (const types of [generate(PROTOBUF), generate({ type: 'JSON', schema: json })])
    assert.match(
      types,
      /\/\*\* An order\. \*\/\nexport interface Order \{\n {2}\/\*\* The primary key\. \*\//,
    );
});

test('declares a subschema once, however often it is used', () => {
  const levels = Array.from({ length: 200 }, (_, level) => {
    const next = level === 199 ? true : { $ref: `#/levels/${level + 1}` };
    return { type: 'array', prefixItems: [next, next] };
  });
  assert.ok(generate({ type: 'JSON', schema: { $ref: '#/levels/0', levels } }).length < 100_000);
});

test('rejects a schema with an unresolved reference', () => {
  for (const each of [AVRO, PROTOBUF, JSON_SCHEMA])
    assert.throws(() => generate({ ...each, references: {} }), /Money|address\.json/);
});
