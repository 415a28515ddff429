import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseJson } from '@moldau/schemas/data/json';
import { declaredSchema } from '@moldau/schemas/json-schema/declared-schema';
import { roundDecimals } from './round-decimals.ts';

const total = { type: 'number', multipleOf: 0.01 };
const properties = {
  total,
  ratio: { type: 'number' },
  items: { type: 'array', items: { properties: { total } } },
  taxes: { type: 'object', additionalProperties: total },
};
const schema = declaredSchema({ text: JSON.stringify({ properties }), references: [] });
const round = (json: string): string => JSON.stringify(roundDecimals(parseJson(json), schema));

test('gives the totals that a page has computed their exact value', () => {
  const order = (sum: number) => JSON.stringify({ total: sum, items: [{ total: sum }], taxes: { vat: sum } });
  for (let count = 1, sum = 19.99; count < 200; count++, sum += 19.99)
    assert.equal(round(order(sum)), order((count * 1999) / 100));
  assert.equal(round(order(0.3 - 0.1 - 0.2)), order(0));
});

test('keeps every other value', () => {
  for (const value of ['19.999', '19.90', '0.00001', '12345678901234567.89', '"1"', 'null', '[1]']) {
    const json = `{"total":${value},"ratio":${0.1 + 0.2}}`;
    assert.equal(round(json), json);
  }
});
