// Generates the cases of the comparison: a converter or a transform, its config, and one input.
//
// Invariants: the cases depend only on the seed and the count. Kafka's data model can hold every input value.

import { type Data, isPlainObject, JavaDateFormat, toPayload } from '@moldau/connect/test-support/internals';
import type { DataSchema } from '@moldau/connect';
import {
  BOUNDARY_VALUES,
  fieldNameArbitrary,
  jsonArbitrary,
  sampleRow,
  schemaArbitrary,
  structSchemaArbitrary,
  valueArbitrary,
} from '@moldau/connect/test-support';
import fc from 'fast-check';
import { toNotation } from './notation.ts';

type Config = Readonly<Record<string, string>>;

/** A converter reads `bytes` or writes `data`. A transform gets `data` as the value of a sink record. */
export interface Case {
  readonly className: string;
  readonly config: Config;
  readonly data?: Data;
  /** Hexadecimal. */
  readonly bytes?: string;
  /** The record's timestamp in milliseconds. Only transforms have one. */
  readonly timestamp?: number;
}

const CONNECT = 'org.apache.kafka.connect';
export const JSON_CONVERTER = `${CONNECT}.json.JsonConverter`;
export const STRING_CONVERTER = `${CONNECT}.storage.StringConverter`;
const BINARY_CONVERTERS = {
  bytes: 'ByteArray',
  int16: 'Short',
  int32: 'Integer',
  int64: 'Long',
  float: 'Float',
  double: 'Double',
  boolean: 'Boolean',
};
const CAST_TYPES = ['int8', 'int16', 'int32', 'int64', 'float32', 'float64', 'boolean', 'string'];
const TIME_TARGETS = ['string', 'unix', 'Date', 'Time', 'Timestamp'];
const DATE_FORMATS = [
  "yyyy-MM-dd'T'HH:mm:ss.SSSXXX",
  'yyyyMMdd',
  'YYYY-ww',
  'MM/dd/yyyy HH:mm:ss a',
  "YY'W'w-u",
  'EEE, d MMM yyyy hh:mm a Z',
  'yyyy DDD kk KK EEEE MMMM z',
];

const scalars = ({ type }: DataSchema): boolean => type !== 'json';
/** Kafka does not allow an empty field name in a schema. */
const names = fieldNameArbitrary.filter((name) => name !== '');
const flag = fc.constantFrom('true', 'false');

/** Excludes the schemaless numbers that are neither an int64 nor a double, and the integer -0. */
function kafkaCanHold({ schema, value }: Data): boolean {
  if (schema !== undefined) return scalars(schema);
  if (/-0(?![.\deE])/.test(JSON.stringify(value))) return false;
  const text = JSON.stringify(toNotation(value));
  const integers = [...text.matchAll(/"int:(-?\d+)"/g)].map(([, digits]) => BigInt(digits!));
  return !text.includes('"decimal:') && integers.every((each) => BigInt.asIntN(64, each) === each);
}

const dataArbitrary = (schema: DataSchema): fc.Arbitrary<Data> =>
  valueArbitrary(schema).map((value) => ({ schema, value }));

/** Gives some fields a default. Kafka cannot read the default of a struct, and it reorders a map's pairs. */
function withDefaults(schema: DataSchema): fc.Arbitrary<DataSchema> {
  const fields = schema.fields!.map((field) =>
    /"struct"|"keys":\{"type":"int32"/.test(JSON.stringify(field))
      ? fc.constant(field)
      : fc
          .option(valueArbitrary(field), { freq: 2 })
          .map((value) => (value === null ? field : { ...field, default: toPayload(field, value) })),
  );
  return fc.tuple(...fields).map((all) => ({ ...schema, fields: all }));
}

const boundaries = BOUNDARY_VALUES.flatMap(({ schema, values }) =>
  values.map((value) => ({ schema, value })),
);
const boundaryScalars = boundaries.filter(kafkaCanHold);
const boundaryRows = boundaryScalars.map((data) => sampleRow(data, 1, data.value));
const schemalessRow = fc
  .array(fc.tuple(fieldNameArbitrary, jsonArbitrary), { minLength: 1, maxLength: 4 })
  .map((entries): Data => ({ schema: undefined, value: Object.fromEntries(entries) }))
  .filter(kafkaCanHold);
const row = fc.oneof(
  {
    weight: 3,
    arbitrary: structSchemaArbitrary({ scalars, names }).chain(withDefaults).chain(dataArbitrary),
  },
  { weight: 2, arbitrary: schemalessRow },
  fc.constantFrom(...boundaryRows),
);
const anyData = fc.oneof(row, schemaArbitrary({ scalars, names }).chain(dataArbitrary));

const jsonConfig = fc.record({
  'schemas.enable': flag,
  'decimal.format': fc.constantFrom('BASE64', 'NUMERIC'),
  'replace.null.with.default': flag,
});
const stringConfig = fc.record({ 'converter.encoding': fc.constantFrom('UTF-8', 'ISO-8859-1', 'US-ASCII') });
const toHex = (bytes: Uint8Array | string): string => Buffer.from(bytes).toString('hex');

function converterCases(): fc.Arbitrary<Case>[] {
  const json = fc.constant(JSON_CONVERTER);
  const string = fc.constant(STRING_CONVERTER);
  const someBytes = fc.uint8Array({ maxLength: 9 }).map(toHex);
  return [
    fc.record({ className: json, config: jsonConfig, data: anyData }),
    fc.record({
      className: json,
      config: fc.constant({ 'schemas.enable': 'false' }),
      bytes: jsonArbitrary.map((value) => toHex(JSON.stringify(value))),
    }),
    fc.record({ className: string, config: stringConfig, data: anyData }),
    fc.record({ className: string, config: stringConfig, bytes: someBytes }),
    fc.oneof(
      ...Object.entries(BINARY_CONVERTERS).flatMap(([type, name]) => {
        const plugin = { className: `${CONNECT}.converters.${name}Converter`, config: {} };
        return [
          dataArbitrary({ type, optional: true } as DataSchema).map((data) => ({ ...plugin, data })),
          someBytes.map((bytes) => ({ ...plugin, bytes })),
        ];
      }),
    ),
  ];
}

/** The configs of each transform, for a record that has the field `field`. */
function transformConfigs(field: string): Readonly<Record<string, fc.Arbitrary<Config>>> {
  const name = fc.oneof({ weight: 9, arbitrary: fc.constant(field) }, fc.constant('absent'));
  const fresh = fc.constantFrom('added', '__proto__', 'constructor', 'a');
  const defaults = { 'replace.null.with.default': flag };
  const format = fc.constantFrom(...DATE_FORMATS);
  return {
    Cast$Value: fc.record({
      spec: fc.tuple(name, fc.constantFrom(...CAST_TYPES)).map((parts) => parts.join(':')),
      ...defaults,
    }),
    ExtractField$Value: fc.record({ field: name, ...defaults }),
    Flatten$Value: fc.record({ delimiter: fc.constantFrom('.', '_') }),
    HeaderFrom$Value: fc.record({
      fields: name,
      headers: fresh,
      operation: fc.constantFrom('move', 'copy'),
      ...defaults,
    }),
    HoistField$Value: fc.record({ field: fresh }),
    InsertField$Value: fc
      .tuple(
        fc.constantFrom('topic', 'partition', 'offset', 'timestamp'),
        fresh,
        fc.constantFrom('', '!'),
        flag,
      )
      .map(([what, to, suffix, replace]) => ({
        [`${what}.field`]: to + suffix,
        'replace.null.with.default': replace,
      })),
    MaskField$Value: fc.record(
      { fields: name, replacement: fc.constantFrom('7', '-300', '1.5', 'x'), ...defaults },
      { requiredKeys: ['fields'] },
    ),
    ReplaceField$Value: fc.oneof(
      fc.record({ include: name, ...defaults }),
      fc.record({ exclude: name, ...defaults }),
      fc.record({ renames: fc.tuple(name, fresh).map((parts) => parts.join(':')), ...defaults }),
    ),
    SetSchemaMetadata$Value: fc.record({
      'schema.name': fc.constant('shop.Order'),
      'schema.version': fc.constant('2'),
      ...defaults,
    }),
    TimestampConverter$Value: fc.record({
      field: name,
      'target.type': fc.constantFrom(...TIME_TARGETS),
      format,
      'unix.precision': fc.constantFrom('seconds', 'milliseconds', 'microseconds', 'nanoseconds'),
      ...defaults,
    }),
    TimestampRouter: fc.record({ 'timestamp.format': format }),
    ValueToKey: fc.record({ fields: name, ...defaults }),
  };
}

/** Half of the timestamps are within a week of New Year, where the week year differs from the year. */
const timestamp = fc.oneof(
  fc.integer({ min: 0, max: Date.UTC(2100, 0) }),
  fc
    .tuple(fc.integer({ min: 1971, max: 2100 }), fc.integer({ min: -7, max: 7 }))
    .map(([year, day]) => Date.UTC(year, 0, day, 13)),
);

function transformCases(name: string): fc.Arbitrary<Case> {
  return row.chain((data) => {
    const fields = isPlainObject(data.value) ? Object.keys(data.value).filter((each) => each !== '') : [];
    return fc.record({
      className: fc.constant(`${CONNECT}.transforms.${name}`),
      config: fc
        .constantFrom(...fields, fields[0] ?? 'absent')
        .chain((each) => transformConfigs(each)[name]!),
      data: fc.constant(data),
      timestamp,
    });
  });
}

/** TimestampConverter parses text in each format. */
const parseCases = fc
  .tuple(fc.constantFrom(...DATE_FORMATS), timestamp, fc.constantFrom(...TIME_TARGETS))
  .map(([format, time, type]): Case => ({
    className: `${CONNECT}.transforms.TimestampConverter$Value`,
    config: { field: 'v', format, 'target.type': type },
    data: sampleRow({ schema: { type: 'string' } }, 1, new JavaDateFormat(format).format(new Date(time))),
    timestamp: 0,
  }));

/**
 * Every boundary value with each JSON format, the string converter, and the transforms that change a type.
 */
function boundaryCases(): Case[] {
  const transform = (name: string, config: Config, data: Data): Case => ({
    className: `${CONNECT}.transforms.${name}$Value`,
    config,
    data,
    timestamp: 0,
  });
  return [
    ...boundaryScalars.map((data) => ({ className: STRING_CONVERTER, config: {}, data })),
    ...boundaryRows.flatMap((data) => [
      ...['true', 'false'].flatMap((enable) =>
        ['BASE64', 'NUMERIC'].map((format) => ({
          className: JSON_CONVERTER,
          config: { 'schemas.enable': enable, 'decimal.format': format },
          data,
        })),
      ),
      ...CAST_TYPES.map((type) => transform('Cast', { spec: `v:${type}` }, data)),
      ...TIME_TARGETS.map((type) =>
        transform('TimestampConverter', { field: 'v', 'target.type': type, format: DATE_FORMATS[0]! }, data),
      ),
      transform('MaskField', { fields: 'v' }, data),
      transform('HeaderFrom', { fields: 'v', headers: 'h', operation: 'copy' }, data),
    ]),
  ];
}

/** Returns the boundary cases, and `count` random cases for each converter direction and each transform. */
export function generateCases(seed: number, count: number): Case[] {
  const arbitraries = [
    ...converterCases(),
    parseCases,
    ...Object.keys(transformConfigs('')).map(transformCases),
  ];
  return [
    ...boundaryCases(),
    ...arbitraries.flatMap((each, index) => fc.sample(each, { seed: seed * 100 + index, numRuns: count })),
  ];
}
