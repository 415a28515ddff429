import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateRow } from './migrate-row.ts';

const CONTENTS = [
  [
    '00000000000000000000',
    { columns: ['n:long', 'buyer.id:long', '@key', '@timestamp:timestamp', '@offset:long'] },
  ],
  ['00000000000000000010', { valueConverter: 'string', hasTransforms: false }],
  ['00000000000000000020', { valueConverter: 'org.apache.kafka.connect.converters.ByteArrayConverter' }],
  ['00000000000000000030', { valueConverter: 'json', hasTransforms: false }],
];

const convert = (version: bigint, value: unknown, contents: unknown = CONTENTS) =>
  migrateRow(contents, version)({ key: null, time: null, value });

test('finds the key, the time, the offset and nested fields in their columns', () => {
  const time = '2026-12-24T12:00:04.000Z';
  assert.deepEqual(convert(3n, { n: null, buyer_id: 4, key: 'bob', timestamp: time, offset: 3 }), {
    key: 'bob',
    time,
    offset: 3,
    value: { buyer: { id: 4 } },
  });
});

test('reverses the converter that the sink had when it wrote the file', () => {
  assert.deepEqual(convert(19n, 'AQI=').value, Buffer.from('AQI='));
  assert.deepEqual(convert(20n, { value: 'AQI=' }).value, Buffer.of(1, 2));
  assert.equal(convert(30n, 'AQI=').value, 'AQI=');
});

test('keeps a row whole if it does not fit its description', () => {
  for (const contents of [CONTENTS, 7, [null, ['x'], ['0', null]], [['0', { columns: ['a', 'a.b'] }]]])
    assert.deepEqual(convert(0n, { a: 1, a_b: 2 }, contents).value, { a: 1, a_b: 2 });
});
