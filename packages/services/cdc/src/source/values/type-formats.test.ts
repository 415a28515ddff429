import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DataError } from '@moldau/schemas/data/data-error';
import { fromBigInt } from '@moldau/schemas/data/exact-number';
import { formatOfType } from './type-formats.ts';
import type { FormatOptions, ValueFormat } from './value-format.ts';

const OPTIONS: FormatOptions = {
  'decimal.handling.mode': 'string',
  'time.precision.mode': 'adaptive',
  'interval.handling.mode': 'string',
  'hstore.handling.mode': 'json',
  'binary.handling.mode': 'base64-url-safe',
  'include.unknown.datatypes': false,
  moneyScale: 2,
};

test('values at the edges of their types are exact', () => {
  for (const [type, text, expected] of [
    ['bool', 'f', false],
    ['int8', '9007199254740993', fromBigInt(2n ** 53n + 1n)],
    ['float4', '0.1', 0.1],
    ['numeric', '-Infinity', 'NEGATIVE_INFINITY'],
    ['money', '($1,234.50)', '-1234.50'],
    ['bytea', String.raw`\xfbff`, '-_8='],
    ['varbit', '1000000001', Buffer.of(1, 2)],
    ['date', '1969-12-31', -1],
    ['date', '0001-12-31 BC', -719_163],
    ['time', '24:00:00', 86_400_000_000],
    ['timetz', '01:02:03-05', '01:02:03-05:00'],
    ['timestamp', '1969-12-31 23:59:59.999999', -1],
    ['timestamp', '9999-12-31 23:59:59.999999', fromBigInt(253_402_300_799_999_999n)],
    ['timestamptz', '2024-02-29 01:02:03.5+00', '2024-02-29T01:02:03.500000Z'],
    ['timestamptz', '12024-02-29 01:02:03.12345+00', '+12024-02-29T01:02:03.123450Z'],
    ['timestamptz', '-infinity', '-infinity'],
    ['interval', '1 year 2 mons -3 days -00:05:00.5', 'P1Y2M-3DT0H-5M-0.5S'],
    ['pg_lsn', '0/1', '0/1'],
  ] as const)
    assert.deepEqual(format(type).parse(text), expected, `${type} ${text}`);
});

test('a value that its schema cannot hold is rejected', () => {
  for (const [type, text, options] of [
    ['numeric', 'NaN', { 'decimal.handling.mode': 'precise' }],
    ['date', 'infinity', { 'time.precision.mode': 'connect' }],
    ['interval', '178000000 years', { 'interval.handling.mode': 'numeric' }],
    ['timestamp', '294276-12-31 23:59:59', {}],
    ['varbit', '01', {}],
  ] as const)
    assert.throws(() => format(type, options).parse(text), DataError, `${type} ${text}`);
});

test('the precision of the column and the mode choose the unit of a timestamp', () => {
  assert.equal(format('timestamp', {}, 3).parse('1970-01-01 00:00:01.5'), 1500);
  assert.equal(format('timestamp', {}, 4).parse('1970-01-01 00:00:01.5'), 1_500_000);
  assert.equal(
    format('timestamp', { 'time.precision.mode': 'connect' }).parse('1969-12-31 23:59:59.9999'),
    -1,
  );
});

test('a point has its coordinates', () => {
  assert.partialDeepStrictEqual(format('point').parse('(1.5,-2)'), { x: 1.5, y: -2 });
});

function format(name: string, options: Partial<FormatOptions> = {}, modifier = -1): ValueFormat {
  return formatOfType(
    { name, origin: 'built-in', cast: name, modifier, delimiter: ',' },
    { ...OPTIONS, ...options },
  );
}
