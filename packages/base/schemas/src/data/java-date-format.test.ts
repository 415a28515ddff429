import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JavaDateFormat } from './java-date-format.ts';

void test('a week year or a week is formatted, but is rejected when parsing', () => {
  for (const [pattern, text] of [
    ['YYYY-MM-dd', '2021-12-27'],
    ['yyyy-ww', '2020-01'],
  ] as const) {
    const format = new JavaDateFormat(pattern);
    assert.equal(format.format(new Date('2020-12-27T12:00Z')), text);
    assert.throws(() => format.parse(text), /Use yyyy for the year/);
  }
});
