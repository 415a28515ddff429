import assert from 'node:assert/strict';
import { test } from 'node:test';
import { integerInRange, collectList, collectPairs, parseNumberList } from './count.ts';

test('parses integers and enforces their range', () => {
  assert.equal(integerInRange(1)('12'), 12);
  for (const text of ['0', '1.5', 'x', '', '1e3'])
    assert.throws(() => integerInRange(1)(text), /an integer from 1/);
  assert.throws(() => integerInRange(0, 5)('6'), /from 0 to 5/);
});

test('parses number lists with ranges', () => {
  assert.deepEqual(parseNumberList('0,3,5-8,3'), [0, 3, 5, 6, 7, 8]);
  for (const text of ['', 'a', '5-3', '1-']) assert.throws(() => parseNumberList(text), /0,3,5-8/);
});

test('collects the values of repeated options', () => {
  assert.deepEqual(collectList('a, b,', ['z']), ['z', 'a', 'b']);
  assert.deepEqual(collectPairs('retention.ms=-1', { a: 'x=y' }), { a: 'x=y', 'retention.ms': '-1' });
  assert.throws(() => collectPairs('retention.ms'), /name=value/);
});
