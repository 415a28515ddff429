// Test support: boundary values and fast-check generators for every type of the data model.
//
// Invariants: every value is valid for its schema and is in the representation that data/schema.ts documents.
// A destination may be unable to store a value; it must then reject the record.

import fc from 'fast-check';
import { unicodeText } from './unicode-text.ts';
import {
  bigIntToBytes,
  ExactNumber,
  fromBigInt,
  fromUnscaled,
  shortestFloat32,
} from '../src/data/exact-number.ts';
import { NANOS_PER_DAY } from '../src/data/iso-time.ts';
import { parseJsonNumber, parseJson } from '../src/data/json.ts';
import {
  LOGICAL_TYPES,
  getLogicalType,
  type TemporalType,
  temporalValue,
  VARIABLE_SCALE_DECIMAL,
} from '../src/data/logical-type.ts';
import { type Data, type DataSchema, decimalSchema, hasStringKeys } from '../src/data/schema.ts';
import { valueKey } from '../src/data/value-key.ts';

export interface TypeSamples {
  /** A unique label, suitable for a row of a table. */
  readonly name: string;
  /** Undefined for schemaless JSON. */
  readonly schema: DataSchema | undefined;
  /** Non-null values. The first is an ordinary one. */
  readonly values: readonly unknown[];
}

/** Field names that are special to JavaScript, SQL, Avro or a search engine. */
const AWKWARD_NAMES = [
  '__proto__',
  'constructor',
  'toString',
  'toJSON',
  'length',
  '0',
  '',
  'a.b',
  'a b',
  'A',
  'a"b',
  'select',
  '_id',
  '이름',
];

const BITS = { int8: 8, int16: 16, int32: 32, int64: 64 } as const;
const NANOS = { millis: 1_000_000n, micros: 1000n, nanos: 1n } as const;
const INT32: DataSchema = { type: 'int32' };
const STRING: DataSchema = { type: 'string' };
const NON_FINITE = [Number.NaN, Infinity, -Infinity];

const exact = (...texts: string[]): ExactNumber[] => texts.map((text) => new ExactNumber(text));
const bytes = (...values: number[]): Uint8Array => Uint8Array.from(values);
const nanosAt = (iso: string): bigint => BigInt(Date.parse(iso)) * NANOS.millis;
const variableDecimal = (unscaled: bigint, scale: number): unknown => ({
  scale,
  value: new Uint8Array(bigIntToBytes(unscaled)),
});

const VARIABLE_DECIMAL: DataSchema = {
  type: 'struct',
  name: VARIABLE_SCALE_DECIMAL,
  version: 1,
  fields: [
    { field: 'scale', type: 'int32' },
    { field: 'value', type: 'bytes' },
  ],
};

function signedRange(bits: number): { readonly min: bigint; readonly max: bigint } {
  return { min: -(2n ** BigInt(bits - 1)), max: 2n ** BigInt(bits - 1) - 1n };
}

function nanosPerCount(type: TemporalType): bigint {
  return type.kind === 'date' ? NANOS_PER_DAY : NANOS[type.unit];
}

/** The counts of years 1 to 9999, or of one day, that the physical type can hold. */
function countRange(schema: DataSchema, type: TemporalType): { readonly min: bigint; readonly max: bigint } {
  const unit = nanosPerCount(type);
  if (type.kind === 'time') return { min: 0n, max: NANOS_PER_DAY / unit - 1n };
  if (type.kind === 'duration' || (schema.type === 'int64' && unit === 1n)) return signedRange(64);
  return { min: nanosAt('0001-01-01') / unit, max: nanosAt('+010000-01-01') / unit - 1n };
}

function temporalSamples(schema: DataSchema, type: TemporalType): unknown[] {
  const { min, max } = countRange(schema, type);
  const unit = nanosPerCount(type);
  const counts =
    type.kind === 'time' || type.kind === 'duration'
      ? [45_296_123_456_789n / unit, 0n, 1n, min, max]
      : [
          (nanosAt('2026-03-01T12:34:56Z') + 123_456_789n) / unit,
          0n,
          1n,
          -1n,
          nanosAt('1971-06-15') / unit,
          nanosAt('1900-01-01') / unit,
          min,
          max,
        ];
  return [...new Set(counts)].map((count) => temporalValue(schema, count));
}

function logicalSamples(): TypeSamples[] {
  return [...LOGICAL_TYPES].flatMap(([name, [type, logical]]): TypeSamples[] => {
    const schema: DataSchema = { type, name, version: 1 };
    const label = name
      .replace(/^org\.apache\.kafka\.connect\.data\./, '')
      .replace(/^io\.debezium\.\w+/, 'debezium');
    const row = (values: readonly unknown[]): TypeSamples[] => [{ name: label, schema, values }];
    switch (logical.kind) {
      case 'decimal': {
        const values = [
          variableDecimal(1999n, 2),
          variableDecimal(0n, 0),
          variableDecimal(-(10n ** 30n) - 1n, 20),
        ];
        return [{ name: label, schema: VARIABLE_DECIMAL, values }];
      }
      case 'zonedTime':
        return row(['12:34:56.123456Z', '00:00:00+09:00']);
      case 'uuid':
        return row(['123e4567-e89b-12d3-a456-426614174000', '00000000-0000-0000-0000-000000000000']);
      case 'jsonText':
        return row(['{"colour":"red"}', '[1,10.0,12345678901234567890]', '"text"']);
      default:
        return row(temporalSamples(schema, logical));
    }
  });
}

const JSON_DOCUMENTS = [
  '{"a":1,"b":{"c":[true,null,"x"]}}',
  '{}',
  '[]',
  '[1,"two",[3.0]]',
  '{"__proto__":{"x":1},"constructor":2}',
].map(parseJson);

/** Every type with its boundary values. */
export const BOUNDARY_VALUES: readonly TypeSamples[] = [
  ...(['int8', 'int16', 'int32', 'int64'] as const).map((type) => {
    const { min, max } = signedRange(BITS[type]);
    const unsafe = type === 'int64' ? [2n ** 53n - 1n, 2n ** 53n, 2n ** 53n + 1n, -(2n ** 53n) - 1n] : [];
    return { name: type, schema: { type }, values: [42n, 0n, -1n, min, max, ...unsafe].map(fromBigInt) };
  }),
  {
    name: 'float32',
    schema: { type: 'float' },
    values: [0.1, 10, 0, -0, 16_777_216, 3.4028235e38, 1.4e-45, ...NON_FINITE],
  },
  {
    name: 'float64',
    schema: { type: 'double' },
    values: [0.1, 10, 0, -0, 0.1 + 0.2, 2 ** 53, 1e21, Number.MAX_VALUE, Number.MIN_VALUE, ...NON_FINITE],
  },
  { name: 'boolean', schema: { type: 'boolean' }, values: [true, false] },
  {
    name: 'string',
    schema: STRING,
    values: [
      'text',
      '',
      ' ',
      'null',
      '42',
      '2026-03-01',
      '{"a":1}',
      'a\n"b",\t\\c',
      '책😀',
      '\uFEFFbom',
      'a\0b',
      'lone \uD800',
      'x'.repeat(40_000),
    ],
  },
  {
    name: 'bytes',
    schema: { type: 'bytes' },
    values: [bytes(1, 2, 3), bytes(), bytes(0), bytes(0xff, 0xfe, 0x80)],
  },
  {
    name: 'Decimal(9,2)',
    schema: decimalSchema(2, 9),
    values: exact('19.99', '0.00', '-0.01', '1.28', '-1.28', '9999999.99', '-9999999.99'),
  },
  {
    name: 'Decimal(38,18)',
    schema: decimalSchema(18, 38),
    values: exact(
      '1.123456789012345678',
      '0.000000000000000001',
      `${'9'.repeat(20)}.${'9'.repeat(18)}`,
      `-${'9'.repeat(20)}.${'9'.repeat(18)}`,
    ),
  },
  {
    name: 'Decimal(scale 0)',
    schema: decimalSchema(0),
    values: exact('7', '18446744073709551611', `1${'0'.repeat(80)}`),
  },
  { name: 'Decimal(scale -2)', schema: decimalSchema(-2), values: exact('1200', '0', '-100') },
  ...logicalSamples(),
  {
    name: 'array',
    schema: { type: 'array', items: { type: 'int64', optional: true } },
    values: [[1, 2], [], [null], exact('9223372036854775807')],
  },
  {
    name: 'array of arrays',
    schema: { type: 'array', items: { type: 'array', items: STRING } },
    values: [[['a'], ['b', 'c']], [[]]],
  },
  {
    name: 'map with string keys',
    schema: { type: 'map', keys: STRING, values: INT32 },
    values: [{ a: 1, b: 2 }, {}, Object.fromEntries(AWKWARD_NAMES.map((name, index) => [name, index]))],
  },
  {
    name: 'map with int32 keys',
    schema: { type: 'map', keys: INT32, values: STRING },
    values: [
      new Map([
        [1, 'a'],
        [-2, 'b'],
      ]),
      new Map(),
    ],
  },
  {
    name: 'struct',
    schema: {
      type: 'struct',
      fields: [
        { field: 'id', type: 'int32' },
        { field: 'price', ...decimalSchema(2, 9), optional: true },
      ],
    },
    values: [
      { id: 1, price: new ExactNumber('0.50') },
      { id: 2, price: null },
    ],
  },
  {
    name: 'struct with JavaScript names',
    schema: {
      type: 'struct',
      fields: AWKWARD_NAMES.slice(0, 5).map((field) => ({ field, type: 'int32', optional: true })),
    },
    values: [1, null].map((value) =>
      Object.fromEntries(AWKWARD_NAMES.slice(0, 5).map((name) => [name, value])),
    ),
  },
  { name: 'json', schema: { type: 'json' }, values: JSON_DOCUMENTS },
  {
    name: 'schemaless integer',
    schema: undefined,
    values: ['42', '0', '9007199254740993', '9223372036854775807', '-9223372036854775808'].map(
      parseJsonNumber,
    ),
  },
  {
    name: 'schemaless float',
    schema: undefined,
    values: ['0.99', '10.0', '19.90', '1e3', '-0.0', '0.30000000000000004', '1.7976931348623157e308'].map(
      parseJsonNumber,
    ),
  },
  {
    name: 'schemaless decimal',
    schema: undefined,
    values: ['1.123456789012345678', '18446744073709551611', '12345678901234567890.12', '1e400'].map(
      parseJsonNumber,
    ),
  },
  { name: 'schemaless string', schema: undefined, values: ['text', '', '42', '책😀', 'a\0b'] },
  { name: 'schemaless boolean', schema: undefined, values: [true, false] },
  { name: 'schemaless document', schema: undefined, values: JSON_DOCUMENTS },
];

/** Wraps a sample in a row `{ id, v }`, with a schema if the sample has one. The field `v` is optional. */
export function sampleRow({ schema }: Pick<TypeSamples, 'schema'>, id: number, value: unknown): Data {
  if (schema === undefined) return { schema, value: { id, v: value } };
  let row = rowSchemas.get(schema);
  row ??= {
    type: 'struct',
    name: 'Row',
    fields: [
      { field: 'id', type: 'int32' },
      { ...schema, field: 'v', optional: true },
    ],
  };
  rowSchemas.set(schema, row);
  return { schema: row, value: { id, v: value } };
}

const rowSchemas = new WeakMap<DataSchema, DataSchema>();

const plainName = fc.constantFrom('a', 'b', 'c', 'id', 'name', 'price', 'at');
/** Mostly ordinary field names, and sometimes AWKWARD_NAMES. */
export const fieldNameArbitrary = fc.oneof(
  { weight: 4, arbitrary: plainName },
  fc.constantFrom(...AWKWARD_NAMES),
);

const text = fc.oneof(fc.string(), unicodeText({ maxLength: 8 }));

/** The text of any JSON number, including those that a double cannot hold. */
export const numberTextArbitrary: fc.Arbitrary<string> = fc.oneof(
  fc.integer().map(String),
  fc.bigInt(signedRange(70)).map(String),
  fc.double({ noNaN: true, noDefaultInfinity: true }).map(String),
  fc.stringMatching(/^-?(0|[1-9]\d{0,20})(\.\d{1,20})?([eE][+-]?\d{1,2})?$/),
);

/** Any schemaless value, as parseJson() returns it. */
export const jsonArbitrary: fc.Arbitrary<unknown> = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    fc.oneof(numberTextArbitrary.map(parseJsonNumber), text, fc.boolean(), fc.constant(null)),
    fc.array(tie('value'), { maxLength: 4 }),
    fc.array(fc.tuple(fieldNameArbitrary, tie('value')), { maxLength: 4 }).map(Object.fromEntries),
  ),
})).value;

export interface SchemaOptions {
  /** Default: fieldNameArbitrary. */
  readonly names?: fc.Arbitrary<string>;
  /** Selects the scalar types. Default: all of BOUNDARY_VALUES. */
  readonly scalars?: (schema: DataSchema) => boolean;
  /** Levels of arrays, maps and structs below the root. Default: 2. */
  readonly depth?: number;
}

/** Any schema. */
export function schemaArbitrary(options: SchemaOptions = {}): fc.Arbitrary<DataSchema> {
  const { scalars = () => true, depth = 2 } = options;
  const all = BOUNDARY_VALUES.flatMap(({ schema }) => schema ?? []).filter(scalars);
  const plain = all.filter(
    ({ type, name }) => name === undefined && !['array', 'map', 'struct'].includes(type),
  );
  const scalar = fc.oneof(
    ...[plain, all.filter(({ name }) => name !== undefined)]
      .filter((some) => some.length > 0)
      .map((some) => fc.constantFrom(...some)),
  );
  const nested = (): fc.Arbitrary<DataSchema>[] => {
    const below = { ...options, depth: depth - 1 };
    const inner = schemaArbitrary(below);
    return [
      inner.map((items): DataSchema => ({ type: 'array', items })),
      fc
        .tuple(fc.constantFrom(STRING, INT32), inner)
        .map(([keys, values]): DataSchema => ({ type: 'map', keys, values })),
      structSchemaArbitrary(below),
    ];
  };
  const required = depth <= 0 ? scalar : fc.oneof({ weight: 6, arbitrary: scalar }, ...nested());
  return fc
    .tuple(required, fc.boolean())
    .map(([schema, optional]) => (optional ? { ...schema, optional } : schema));
}

/** Any struct schema with one to five fields. */
export function structSchemaArbitrary(options: SchemaOptions = {}): fc.Arbitrary<DataSchema> {
  const field = fc.tuple(options.names ?? fieldNameArbitrary, schemaArbitrary(options));
  return fc.uniqueArray(field, { minLength: 1, maxLength: 5, selector: ([name]) => name }).map((fields) => ({
    type: 'struct',
    fields: fields.map(([name, schema]) => ({ ...schema, field: name })),
  }));
}

/** Any value of a schema, or any schemaless value. Dates are within the years 1 to 9999. */
export function valueArbitrary(schema: DataSchema | undefined): fc.Arbitrary<unknown> {
  if (schema === undefined) return jsonArbitrary;
  const value = logicalArbitrary(schema) ?? physicalArbitrary(schema);
  return schema.optional === true ? fc.option(value) : value;
}

/** Any struct with its schema. */
export function recordArbitrary(options: SchemaOptions = {}): fc.Arbitrary<Data> {
  return structSchemaArbitrary(options).chain((schema) =>
    valueArbitrary(schema).map((value) => ({ schema, value })),
  );
}

function logicalArbitrary(schema: DataSchema): fc.Arbitrary<unknown> | undefined {
  const type = getLogicalType(schema);
  if (type === undefined) return undefined;
  switch (type.kind) {
    case 'decimal': {
      const max = 10n ** BigInt(type.precision ?? 30) - 1n;
      const unscaled = fc.bigInt({ min: -max, max });
      const { scale } = type;
      if (scale !== undefined) return unscaled.map((item) => fromUnscaled(item, scale));
      return fc.tuple(unscaled, fc.nat(20)).map(([item, valueScale]) => variableDecimal(item, valueScale));
    }
    case 'zonedTime':
      return fc.stringMatching(/^[01]\d:[0-5]\d:[0-5]\d(Z|\+0[1-9]:00)$/);
    case 'uuid':
      return fc.uuid();
    case 'jsonText':
      return jsonArbitrary.map((value) => JSON.stringify(value));
    default:
      return fc.bigInt(countRange(schema, type)).map((count) => temporalValue(schema, count));
  }
}

function physicalArbitrary(schema: DataSchema): fc.Arbitrary<unknown> {
  switch (schema.type) {
    case 'float':
      return fc.float().map(shortestFloat32);
    case 'double':
      return fc.oneof(
        fc.double(),
        fc.integer().map((cents) => cents / 100),
      );
    case 'boolean':
      return fc.boolean();
    case 'string':
      return text;
    case 'bytes':
      return fc.uint8Array();
    case 'json':
      return jsonArbitrary.filter((value) => value !== null);
    case 'array':
      return fc.array(valueArbitrary(schema.items), { maxLength: 4 });
    case 'map': {
      const key = hasStringKeys(schema) ? fieldNameArbitrary : valueArbitrary(schema.keys);
      return fc
        .uniqueArray(fc.tuple(key, valueArbitrary(schema.values)), {
          maxLength: 4,
          selector: ([item]) => valueKey(item),
        })
        .map((entries) =>
          hasStringKeys(schema) ? Object.fromEntries(entries as [string, unknown][]) : new Map(entries),
        );
    }
    case 'struct':
      return fc
        .tuple(...schema.fields!.map((field) => fc.tuple(fc.constant(field.field), valueArbitrary(field))))
        .map(Object.fromEntries);
    default:
      return fc.oneof(fc.bigInt(signedRange(8)), fc.bigInt(signedRange(BITS[schema.type]))).map(fromBigInt);
  }
}
