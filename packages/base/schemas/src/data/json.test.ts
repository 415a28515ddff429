import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { jsonArbitrary, numberTextArbitrary } from '../../test-support/data-samples.ts';
import { DataError } from './data-error.ts';
import { ExactNumber } from './exact-number.ts';
import { parseJson } from './json.ts';
import { MAX_DEPTH, MAX_VALUES } from './limits.ts';
import { stringifyJson } from './payload.ts';

void test('keeps the text of every number, regardless of the strings around it', () => {
  fc.assert(
    fc.property(
      numberTextArbitrary,
      fc.string({ unit: fc.constantFrom('\\', '"', '1', '[') }),
      (number, text) => {
        const json = `[${JSON.stringify(text)},${number},${JSON.stringify(text)}]`;
        assert.equal(stringifyJson(parseJson(json)), json);
      },
    ),
    { numRuns: 1000 },
  );
});

void test('returns a plain number only if it prints as the same text', () => {
  assert.deepEqual(parseJson('[1,-2,0.99,9007199254740991]'), [1, -2, 0.99, 9_007_199_254_740_991]);
  for (const text of ['10.0', '1e3', '-0', '9007199254740992', '1.123456789012345678', '1e400'])
    assert.deepEqual(parseJson(text), new ExactNumber(text));
});

void test('puts each exact number in its place, however many a document has', () => {
  fc.assert(
    fc.property(fc.array(numberTextArbitrary, { maxLength: 150, size: 'max' }), (numbers) => {
      const json = `[${numbers.map((number) => `{"__proto__":[1e20,"2e20"],"n":${number}}`).join()}]`;
      assert.equal(stringifyJson(parseJson(json)), json);
    }),
  );
  assert.deepEqual(parseJson('{"a":1.0,"b":2.0,"a":3}'), { a: 3, b: new ExactNumber('2.0') });
  for (const text of ['[1.0.0]', '[01.0]', '[1.0e]', '[--1]', '[1.0 2.0]', '[012345678901234567890]'])
    assert.throws(() => parseJson(text), { message: /^Invalid JSON/ });
});

void test('round-trips any document, including names such as __proto__', () => {
  fc.assert(fc.property(jsonArbitrary, (value) => assert.deepEqual(parseJson(stringifyJson(value)), value)));
});

void test('the lossless parser accepts and rejects the same texts as JSON.parse', () => {
  const token = fc.constantFrom(
    '{',
    '}',
    '[',
    ']',
    ',',
    ':',
    '"a"',
    '"__proto__"',
    '1',
    '-',
    '.',
    'null',
    ' ',
    '"\\u',
    '"',
  );
  const cases = ['{"a":1,"a":null}', '{"a":[],"a":{}}', '{"a":1,}', '[1,]'];
  fc.assert(
    fc.property(fc.string({ unit: token, maxLength: 7 }), (text) => {
      let expected: unknown;
      try {
        expected = JSON.parse(`[1.0,${text}]`);
      } catch {
        return assert.throws(() => parseJson(`[1.0,${text}]`), DataError);
      }
      assert.deepEqual(JSON.parse(stringifyJson(parseJson(`[1.0,${text}]`))), expected);
    }),
    { numRuns: 2000, examples: cases.map((text): [string] => [text]) },
  );
});

void test('rejects documents that exceed a limit', () => {
  const nested = (depth: number): string => '['.repeat(depth) + ']'.repeat(depth);
  assert.equal(stringifyJson(parseJson(nested(MAX_DEPTH))), nested(MAX_DEPTH));
  assert.throws(() => parseJson(nested(MAX_DEPTH + 1)), /nested more than 200 levels/);
  assert.throws(() => parseJson(`[${'0,'.repeat(MAX_VALUES)}0]`), /more than 1000000 elements/);
  assert.throws(() => parseJson('1e999999999'), /exponent beyond/);
  assert.throws(() => parseJson('9'.repeat(1001)), /more than 1000 digits/);
});

void test('writes values from sources that JSON.stringify would alter or reject', () => {
  const value = {
    big: 2n ** 64n,
    nan: Number.NaN,
    zero: -0,
    bytes: Buffer.of(1),
    at: new Date(0),
    map: new Map([['a', 1]]),
    absent: undefined,
  };
  assert.equal(
    stringifyJson(value),
    '{"big":18446744073709551616,"nan":"NaN","zero":-0.0,"bytes":"AQ==","at":"1970-01-01T00:00:00.000Z","map":{"a":1}}',
  );
  const cycle: unknown[] = [];
  cycle.push(cycle);
  assert.throws(() => stringifyJson(cycle), DataError);
});
