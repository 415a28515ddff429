import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { BOUNDARY_VALUES, recordArbitrary } from '../../test-support/data-samples.ts';
import { conform, fromPayload } from './conform.ts';
import { DataError } from './data-error.ts';
import { ExactNumber } from './exact-number.ts';
import { parseJson } from './json.ts';
import { stringifyJson } from './payload.ts';
import { type Data, type DataSchema, DATE, decimalSchema, TIMESTAMP } from './schema.ts';

function assertRoundTrip({ schema, value }: Data): void {
  assert.deepEqual(conform(schema, value), value);
  for (const style of [{}, { plainDecimals: true }])
    assert.deepEqual(fromPayload(schema, parseJson(stringifyJson(value, schema, style))), value);
}

void test('every boundary value survives a round trip through a payload', () => {
  for (const { schema, values } of BOUNDARY_VALUES)
    for (const value of values) assertRoundTrip({ schema, value });
});

void test('generated records survive a round trip through a payload', () => {
  fc.assert(fc.property(recordArbitrary(), assertRoundTrip));
});

void test('accepts exact equivalents of a value', () => {
  assert.equal(conform({ type: 'int32' }, new ExactNumber('10.0')), 10);
  assert.deepEqual(conform({ type: 'int64' }, 2n ** 62n), new ExactNumber('4611686018427387904'));
  assert.deepEqual(conform(decimalSchema(2), 1.5), new ExactNumber('1.50'));
  assert.deepEqual(conform({ type: 'int64', name: TIMESTAMP }, '1970-01-01T09:00:01+09:00'), new Date(1000));
});

void test('rejects a value that the schema would alter', () => {
  const cases: readonly (readonly [DataSchema, unknown])[] = [
    [{ type: 'int8' }, 128],
    [{ type: 'int32' }, 1.5],
    [{ type: 'int64' }, 2n ** 63n],
    [{ type: 'double' }, new ExactNumber('9007199254740993')],
    [{ type: 'float' }, 16_777_217],
    [{ type: 'string' }, null],
    [decimalSchema(2), 0.001],
    [decimalSchema(2 ** 31), 1],
    [{ type: 'int32', name: DATE }, new Date(1)],
    [{ type: 'int32', name: DATE }, '2026-02-30'],
    [{ type: 'struct', fields: [] }, { extra: 1 }],
  ];
  for (const [schema, value] of cases)
    assert.throws(() => conform(schema, value), DataError, JSON.stringify(schema));
  assert.throws(() => fromPayload({ type: 'bytes' }, 'not base64!'), DataError);
  assert.throws(() => fromPayload({ type: 'float' }, 1e39), DataError);
});

void test('bounds what absent fields, defaults and decimal scales expand to', () => {
  const fields = Array.from({ length: 2000 }, (_, index) => ({
    field: `f${index}`,
    type: 'int8' as const,
    optional: true,
  }));
  const cases: readonly (readonly [DataSchema, unknown])[] = [
    [{ type: 'struct', fields }, {}],
    [{ type: 'struct', fields: [{ field: 'x'.repeat(100_000), type: 'int8', optional: true }] }, {}],
    [{ type: 'string', default: 'x'.repeat(100_000) }, null],
    [decimalSchema(999), 0],
  ];
  for (const [items, item] of cases)
    assert.throws(
      () =>
        fromPayload(
          { type: 'array', items },
          Array.from({ length: 40_000 }, () => item),
        ),
      /more than 1000000 elements/,
    );
});
