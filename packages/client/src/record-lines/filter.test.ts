import assert from 'node:assert/strict';
import { test } from 'node:test';
import { allOf, parseFilter } from './filter.ts';
import { encodeUtf8, type RecordBytes } from './record-bytes.ts';

const RECORD: RecordBytes = {
  topic: 'orders',
  partition: 3,
  offset: 42,
  timestamp: 1000,
  key: encodeUtf8('o-1'),
  value: encodeUtf8('{"total":12,"user":{"name":"ann"},"paid":true}'),
  headers: [
    ['trace', encodeUtf8('ab')],
    ['retry', null],
    ['step', encodeUtf8('1')],
    ['step', encodeUtf8('2')],
  ],
};

test('matches records that satisfy the condition', () => {
  const matching = [
    'key=o-1',
    'key~^o-',
    'key!=x',
    'key!~x',
    'key',
    'value~total',
    'header.trace=ab',
    'header.retry',
    'header.step=1',
    'header.step=2',
    'header.step!=3',
    'header.none!=x',
    'json.total>10',
    'json.total<=12',
    'json.total=12',
    'json.total=12.0',
    'json.user.name=ann',
    'json.paid=true',
    'partition=3',
    'offset>=42',
    'timestamp<2000',
    'topic=orders',
  ];
  for (const text of matching) assert.equal(parseFilter(text)(RECORD), true, text);
});

test('does not match records that violate the condition', () => {
  const failing = [
    'key=o-2',
    'key~^x',
    'header.none',
    'header.trace=a',
    'json.total>12',
    'json.none=1',
    'json.user.name>5',
    'offset<42',
    'json.total=',
  ];
  for (const text of failing) assert.equal(parseFilter(text)(RECORD), false, text);
});

test('handles null keys and non-JSON values', () => {
  const record = { ...RECORD, key: null, value: encodeUtf8('plain') };
  assert.equal(parseFilter('key')(record), false);
  assert.equal(parseFilter('key!=a')(record), true);
  assert.equal(parseFilter('json.a=1')(record), false);
});

test('checks every value of a repeated header', () => {
  assert.equal(parseFilter('header.step=3')(RECORD), false);
  assert.equal(parseFilter('header.step!=1')(RECORD), false, 'one of the values is equal');
});

test('allOf requires every filter to match', () => {
  assert.equal(allOf([parseFilter('key=o-1'), parseFilter('offset>99')])(RECORD), false);
  assert.equal(allOf([])(RECORD), true);
});

test('rejects invalid filters', () => {
  for (const text of ['', 'keys=1', 'json.=1', 'key~(', 'offset>x']) {
    assert.throws(() => parseFilter(text), /The filter/, text);
  }
});

test('compares large ids by their digits and decimals by their value', () => {
  const record = { ...RECORD, value: encodeUtf8('{"id":9007199254740993123,"price":10.0}') };
  const filters = [
    'json.id=9007199254740993123',
    'json.id=9007199254740993124',
    'json.price=10',
    'json.id>1',
  ];
  assert.deepEqual(
    filters.map((filter) => parseFilter(filter)(record)),
    [true, false, true, true],
  );
});
