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
  for (const text of ['json.a=1', 'json.a!=1']) assert.equal(parseFilter(text)(record), undefined, text);
  assert.equal(parseFilter('json.a=1')({ ...record, value: null }), false, 'a tombstone has no fields');
  assert.equal(allOf([parseFilter('json.a=1'), parseFilter('key')])(record), false);
  assert.equal(allOf([parseFilter('json.a=1'), parseFilter('value')])(record), undefined);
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

test('compares numbers exactly when they round to the same double', () => {
  const record = {
    ...RECORD,
    key: encodeUtf8('-9007199254740993'),
    value: encodeUtf8('{"id":9007199254740993,"even":9007199254740992,"price":0.10000000000000000001}'),
  };
  const verdicts = {
    'json.id>9007199254740992': true,
    'json.id<=9007199254740992': false,
    'json.id<9007199254740994': true,
    'json.id=9007199254740993.0': true,
    'json.id=9.007199254740993e15': true,
    'json.even>=9007199254740993': false,
    'json.price=0.1': false,
    'json.price>0.1': true,
    'key<-9007199254740992': true,
    'offset=42.000000000000000001': false,
  };
  for (const [text, verdict] of Object.entries(verdicts))
    assert.equal(parseFilter(text)(record), verdict, text);
});

test('searches both the key and the value for text', () => {
  assert.deepEqual(
    ['text~o-1', 'text~ann', 'text~ab', 'text!~o-1', 'text!~ab'].map((text) => parseFilter(text)(RECORD)),
    [true, true, false, false, true],
  );
});

test('gives no verdict on a part that was not decoded, unless its bytes contain the pattern', () => {
  const record = { ...RECORD, undecoded: { value: true } };
  assert.deepEqual(
    ['value~ann', 'text~o-1', 'key=x', 'value~x', 'value!~x', 'text~x', 'json.total=12'].map((text) =>
      parseFilter(text)(record),
    ),
    [true, true, false, undefined, undefined, undefined, undefined],
  );
});

test('matches the error of a dead letter', () => {
  const texts = { topic: 'orders', partition: '0', offset: '1', 'error.message': 'card declined' };
  const headers = Object.entries(texts).map(
    ([name, text]) => [`moldau.dlt.${name}`, encodeUtf8(text)] as const,
  );
  const filter = parseFilter('dlq.error~declined');
  assert.deepEqual([filter({ ...RECORD, headers }), filter(RECORD)], [true, false]);
});
