import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DataError } from '@moldau/schemas/data/data-error';
import { listElements, parseArrayLiteral, parseHstore } from './array-literal.ts';

test('quotes protect delimiters, escapes and the word NULL', () => {
  assert.deepEqual(parseArrayLiteral(String.raw`{a,NULL,"NULL","","b,\"}\\"}`, ','), [
    'a',
    null,
    'NULL',
    '',
    'b,"}\\',
  ]);
  assert.deepEqual(parseArrayLiteral('{(1,1);(2,2)}', ';'), ['(1,1)', '(2,2)']);
  assert.deepEqual(parseArrayLiteral('{}', ','), []);
  assert.deepEqual(parseHstore('"a=>"=>"NULL", "b"=>NULL'), [
    ['a=>', 'NULL'],
    ['b', null],
  ]);
});

test('an array that is malformed or is no flat list is rejected', () => {
  for (const text of ['{{1},{2}}', '[0:1]={1,2}', '{"a}', '1'])
    assert.throws(() => parseArrayLiteral(text, ','), DataError);
});

test('the elements of any dimensions are listed without nulls', () => {
  assert.deepEqual(listElements('[0:1][1:2]={{a,NULL},{"NULL","b c"}}'), ['a', 'NULL', 'b c']);
});
