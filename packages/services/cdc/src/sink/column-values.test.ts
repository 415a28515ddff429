// postgres.test.ts checks the common values against a real server.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DataError } from '@moldau/schemas/data/data-error';
import type { DataSchema } from '@moldau/schemas/data/schema';
import { encodeValue, parseTimeZone, POSTGRES_TEXT } from './column-values.ts';

/** The modifiers of `interval day` and `interval(0)`. */
const INTERVAL_DAY = (1 << 19) | 0xffff;
const INTERVAL_0 = 0x7fff << 16;
const BERLIN = parseTimeZone('Europe/Berlin')!;

function encode(type: string, value: unknown, modifier = -1, schema?: DataSchema): string | null {
  const name = type.replace('[]', '');
  return encodeValue({ schema, value }, { name, ownName: name, modifier, array: name !== type }, BERLIN);
}

test('a wall-clock time gets the offset of its own day, the earlier of two, and never an invented one', () => {
  for (const [local, utc] of [
    ['2027-03-28T01:30:00', '2027-03-28 00:30:00.000+00'],
    ['2027-03-28T03:30:00', '2027-03-28 01:30:00.000+00'],
    ['2027-10-31T02:30:00', '2027-10-31 00:30:00.000+00'],
  ])
    assert.equal(encode('timestamptz', local), utc);
  assert.throws(() => encode('timestamptz', '2027-03-28T02:30:00'), /does not exist/);
});

test('a fixed time zone keeps its sign and its minutes, and is at most 18 hours from UTC', () => {
  assert.equal(parseTimeZone('GMT-03:30')!(0n), -12_600n * 10n ** 9n);
  for (const name of ['', '+19', '-23:00', 'Mars/Olympus']) assert.equal(parseTimeZone(name), undefined);
});

test('a value keeps its offset, its bits and its quotes', () => {
  for (const [text, expected] of [
    [encode('timetz', '12:00:00+02:00'), '12:00:00.000+02:00'],
    [encode('interval', 'P0Y0M3DT0H0M0S', INTERVAL_DAY), 'P0Y0M3DT0H0M0S'],
    [encode('bit', new Uint8Array([1, 2]), 12), '001000000001'],
    [encode('hstore', { 'a"': '\\', b: null }, -1, { type: 'map' }), '"a\\""=>"\\\\","b"=>NULL'],
  ])
    assert.equal(text, expected);
});

test('rejects a value that the column would silently shorten', () => {
  const wider: DataSchema = {
    type: 'string',
    name: POSTGRES_TEXT,
    parameters: { type: 'time', modifier: '6' },
  };
  const cases: readonly Parameters<typeof encode>[] = [
    ['interval', 'P0Y0M3DT4H0M0S', INTERVAL_DAY],
    ['interval', 'P0Y0M0DT0H0M1.5S', INTERVAL_0],
    ['time[]', '{12:00:00.5}', 0],
    ['time', '12:00:00.5', 0, wider],
    ['char', 'é'],
    ['bytea', '\ud800'],
    ['int4[]', [[]]],
  ];
  for (const args of cases) assert.throws(() => encode(...args), DataError, JSON.stringify(args));
});
