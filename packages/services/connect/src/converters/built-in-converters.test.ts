// Tier: slow, because it takes many seconds.
// Round trips of every type through every converter that carries a schema.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { shortOrLong } from '@moldau/runtime/test-support';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJson } from '@moldau/schemas/data/json';
import { decimalValue, getLogicalType, temporalText } from '@moldau/schemas/data/logical-type';
import { type Data, type DataSchema, getField } from '@moldau/schemas/data/schema';
import { BOUNDARY_VALUES, recordArbitrary, sampleRow } from '@moldau/schemas/test-support/data-samples';
import fc from 'fast-check';
import { openConverter } from '../../test-support/open-converter.ts';
import { startTestRegistry } from '../../test-support/test-registry.ts';
import type { Converter } from './converter.ts';

/** Normalizes a value, so that the result does not depend on which logical type of its kind carries it. */
function normalize(schema: DataSchema, value: unknown): unknown {
  if (value === null) return null;
  const kind = getLogicalType(schema)?.kind;
  if (kind === 'decimal') return [kind, decimalValue(schema, value).digits];
  if (kind === 'jsonText' || schema.type === 'json')
    return kind === undefined ? value : parseJson(value as string);
  if (kind === 'uuid' || kind === 'zonedTime') return [kind, value];
  if (kind !== undefined) return [kind, temporalText(schema, value)];
  if (schema.type === 'struct')
    return schema.fields!.map((field) => [
      field.field,
      normalize(field, getField(value as object, field.field)),
    ]);
  if (schema.type === 'array') return (value as unknown[]).map((item) => normalize(schema.items!, item));
  if (schema.type !== 'map') return [schema.type, value];
  const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value as object);
  return entries.map(([key, item]) => [key, normalize(schema.values!, item)]);
}

/** Returns false if the converter rejects the record. Fails the test if the converter alters the record. */
async function roundTrips(converter: Converter, data: Data): Promise<boolean> {
  let bytes: Uint8Array | null;
  try {
    bytes = await converter.write(data, 'topic');
  } catch (error) {
    assert.ok(error instanceof DataError, error as Error);
    return false;
  }
  const read = await converter.read(bytes!, 'topic');
  assert.deepEqual(normalize(read.schema!, read.value), normalize(data.schema!, data.value));
  return true;
}

/** The types of which a converter rejects at least one boundary value. */
const REJECTED = {
  json: [],
  avro: ['string', 'Decimal(scale 0)'],
  protobuf: ['string', 'array', 'array of arrays'],
  'json-schema': ['float32', 'float64'],
};

for (const [name, expected] of Object.entries(REJECTED))
  void test(`${name} keeps the type and value of every record, or rejects it`, async () => {
    await using registry = await startTestRegistry();
    const converter = openConverter(
      name,
      name === 'json' ? { 'schemas.enable': true } : { 'schema.registry.url': registry.url },
    );
    const rejected = new Set<string>();
    for (const sample of BOUNDARY_VALUES.filter(({ schema }) => schema !== undefined))
      for (const value of sample.values)
        if (!(await roundTrips(converter, sampleRow(sample, 1, value)))) rejected.add(sample.name);
    assert.deepEqual([...rejected], expected);
    await fc.assert(
      fc.asyncProperty(recordArbitrary(), async (data) => void (await roundTrips(converter, data))),
      { numRuns: shortOrLong(25, 100) },
    );
  });

void test('the number converters reject a value outside their range', () => {
  for (const [name, value] of [
    ['short', 32_768],
    ['integer', 1.5],
    ['long', 2n ** 63n],
    ['float', 16_777_217],
    ['double', '1'],
  ] as const)
    assert.throws(() => openConverter(name).write({ schema: undefined, value }, 'topic'), DataError);
});

void test('the string converter applies converter.encoding and rejects text outside it', () => {
  const latin1 = openConverter('StringConverter', { 'converter.encoding': 'ISO-8859-1' });
  assert.equal((latin1.read(Uint8Array.of(0xe9), 'topic') as Data).value, 'é');
  assert.throws(() => latin1.write({ schema: undefined, value: '책' }, 'topic'), DataError);
  assert.throws(() => openConverter('string').read(Uint8Array.of(0xe9), 'topic'), DataError);
});
