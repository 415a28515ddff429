import assert from 'node:assert/strict';
import { test } from 'node:test';
import { countFrom, gatherList, gatherPairs, parseNumbers } from './count.ts';

test('parses integers and enforces their range', () => {
  assert.equal(countFrom(1)('12'), 12);
  for (const text of ['0', '1.5', 'x', '', '1e3'])
    assert.throws(() => countFrom(1)(text), /an integer from 1/);
  assert.throws(() => countFrom(0, 5)('6'), /from 0 to 5/);
});

test('parses number lists with ranges', () => {
  assert.deepEqual(parseNumbers('0,3,5-8,3'), [0, 3, 5, 6, 7, 8]);
  for (const text of ['', 'a', '5-3', '1-']) assert.throws(() => parseNumbers(text), /0,3,5-8/);
});

test('collects the values of repeated options', () => {
  assert.deepEqual(gatherList('a, b,', ['z']), ['z', 'a', 'b']);
  assert.deepEqual(gatherPairs('retention.ms=-1', { a: 'x=y' }), { a: 'x=y', 'retention.ms': '-1' });
  assert.throws(() => gatherPairs('retention.ms'), /name=value/);
});
