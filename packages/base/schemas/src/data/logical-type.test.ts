import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ExactNumber } from './exact-number.ts';
import {
  decimalValue,
  getLogicalType,
  temporalCount,
  temporalText,
  VARIABLE_SCALE_DECIMAL,
} from './logical-type.ts';
import type { DataSchema } from './schema.ts';

const int64 = (name: string): DataSchema => ({ type: 'int64', name });

void test('takes the unit from the schema, not from the magnitude of the value', () => {
  const micros = Date.UTC(1971, 5, 15) * 1000;
  assert.equal(temporalText(int64('avro.timestamp-micros'), micros), '1971-06-15T00:00:00.000Z');
  assert.equal(temporalText(int64('io.debezium.time.MicroTimestamp'), micros), '1971-06-15T00:00:00.000');
  assert.equal(temporalText(int64('io.debezium.time.NanoTimestamp'), -1), '1969-12-31T23:59:59.999999999');
  assert.equal(temporalText(int64('io.debezium.time.MicroTime'), -3_600_000_001), '-01:00:00.000001');
  assert.equal(temporalText(int64('io.debezium.time.MicroDuration'), 1_500_000), 'PT1.5S');
});

void test('converts between units only if no digit is lost', () => {
  const nanos = int64('avro.timestamp-nanos');
  assert.equal(temporalCount(nanos, 5000, 'micros'), 5n);
  assert.throws(() => temporalCount(nanos, 5001, 'micros'), /cannot be stored in micros/);
  const zoned: DataSchema = { type: 'string', name: 'io.debezium.time.ZonedTimestamp' };
  assert.equal(temporalCount(zoned, '1970-01-01T02:00:00.000001+02:00'), 1n);
  assert.throws(() => temporalCount(zoned, 'infinity'), /Expected an ISO 8601 timestamp/);
});

void test('formats timestamps as Date does, and parses every int64 back', () => {
  const millis = int64('avro.local-timestamp-millis');
  fc.assert(
    fc.property(
      fc.date({ noInvalidDate: true }),
      (date) => `${temporalText(millis, date.getTime())}Z` === date.toISOString(),
    ),
  );
  fc.assert(
    fc.property(
      fc.bigInt(-(2n ** 63n), 2n ** 63n),
      (count) => temporalCount(millis, temporalText(millis, count)) === count,
    ),
  );
});

void test('ignores a logical name on the wrong physical type', () => {
  assert.equal(getLogicalType({ type: 'double', name: 'io.debezium.time.MicroDuration' }), undefined);
  assert.equal(getLogicalType({ type: 'string', name: 'constructor' }), undefined);
});

void test("decodes Debezium's VariableScaleDecimal, and bounds its scale", () => {
  const schema: DataSchema = { type: 'struct', name: VARIABLE_SCALE_DECIMAL };
  assert.deepEqual(decimalValue(schema, { scale: 3, value: Uint8Array.of(0xff) }), new ExactNumber('-0.001'));
  assert.throws(() => decimalValue(schema, { scale: 2 ** 31 - 1, value: Uint8Array.of(1) }), /scale must be/);
});

test('reads the text that it writes for a duration', () => {
  const schema = { type: 'int64', name: 'io.debezium.time.MicroDuration' } as const;
  for (const micros of [0n, 1n, -500_000n, 14_706_780_000n, -(2n ** 63n)])
    assert.equal(temporalCount(schema, temporalText(schema, micros)), micros);
});
