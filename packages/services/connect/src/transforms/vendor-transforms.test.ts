import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DataError } from '@moldau/schemas/data/data-error';
import { ExactNumber } from '@moldau/schemas/data/exact-number';
import { planTransforms } from './transform-chain.ts';
import type { DataRecord } from './transform.ts';

function apply(config: Record<string, string>, value: unknown, key: unknown = null): DataRecord | undefined {
  const errors: string[] = [];
  const transform = planTransforms(
    { transforms: ['a'], predicates: [] },
    Object.fromEntries(Object.entries(config).map(([name, item]) => [`transforms.a.${name}`, item])),
    { connector: 'test', providers: new Map() },
    errors,
  );
  assert.deepEqual(errors, []);
  return transform!({
    topic: 'clicks',
    partition: 0,
    offset: 0,
    timestamp: 0,
    key: { schema: undefined, value: key },
    value: { schema: undefined, value },
    headers: [],
  });
}

void test('TombstoneHandler drops or rejects only tombstones', () => {
  const type = 'io.confluent.connect.transforms.TombstoneHandler';
  assert.equal(apply({ type, behavior: 'ignore' }, null), undefined);
  assert.equal(apply({ type }, null), undefined);
  assert.throws(() => apply({ type, behavior: 'fail' }, null), DataError);
  assert.equal(apply({ type, behavior: 'fail' }, '')?.value.value, '');
});

void test('UnwrapFromEnvelope turns a delete into a tombstone if drop.deletes is false', () => {
  const type = 'io.debezium.transforms.UnwrapFromEnvelope';
  const deleted = { op: 'd', before: { id: 1 }, after: null };
  assert.deepEqual(apply({ type }, { op: 'c', after: { id: 1 } })?.value.value, { id: 1 });
  assert.equal(apply({ type, 'drop.deletes': 'true' }, deleted), undefined);
  assert.equal(apply({ type, 'drop.deletes': 'false' }, deleted)?.value.value, null);
});

void test('ExtractNewRecordState turns a delete into one tombstone, unless a config drops it', () => {
  const type = 'io.debezium.transforms.ExtractNewRecordState';
  const deleted = { op: 'd', before: { id: 1 }, after: null };
  for (const [config, expected] of [
    [{}, [null]],
    [{ 'drop.tombstones': 'true' }, [null]],
    [{ 'drop.tombstones': 'false' }, [null]],
    [{ 'delete.tombstone.handling.mode': 'delete-to-tombstone' }, [null]],
    [{ 'delete.handling.mode': 'drop' }, []],
  ] as const) {
    const records = [deleted, null].flatMap((value) => apply({ type, ...config }, value) ?? []);
    assert.deepEqual(
      records.map(({ value }) => value.value),
      expected,
      JSON.stringify(config),
    );
  }
});

void test('ToLogicalTopicRouter adds the original topic to the key of a matching record', () => {
  const config = { type: 'ToLogicalTopicRouter', 'topic.regex': '(cl)icks', 'topic.replacement': 'all-$1' };
  for (const [overrides, topic, key] of [
    [{}, 'all-cl', { id: 1, __dbz__sourceIdentifier: 'clicks' }],
    [
      { 'key.field.name': 's', 'key.field.regex': '.*(.)', 'key.field.replacement': '$1' },
      'all-cl',
      { id: 1, s: 's' },
    ],
    [{ 'key.enforce.uniqueness': 'false' }, 'all-cl', { id: 1 }],
    [{ 'topic.regex': 'click' }, 'clicks', { id: 1 }],
  ] as const) {
    const routed = apply({ ...config, ...overrides }, null, { id: 1 })!;
    assert.deepEqual([routed.topic, routed.key.value, routed.value.value], [topic, key, null]);
  }
  assert.equal(apply(config, {}, null)!.key.value, null);
});

const MONGO = { type: 'io.debezium.connector.mongodb.transforms.ExtractNewDocumentState' };
const KEY = { id: '{"$numberLong": "7"}' };

void test('ExtractNewDocumentState converts Extended JSON without losing digits', () => {
  const after = JSON.stringify({
    _id: { $numberLong: '7' },
    big: { $numberLong: '9007199254740993' },
    owner: { id: { $oid: '596e275826f08b2730779e1f' }, tags: ['a'], none: null },
    price: { $numberDecimal: '1.10' },
    times: [{ $date: 5 }, { $date: { $numberLong: '-5' } }, { $date: '1970-01-01T00:00:01Z' }],
    bytes: { $binary: 'AQI=', $type: '00' },
  });
  const { key, value } = apply(MONGO, { op: 'c', after }, KEY)!;
  assert.deepEqual(key.value, { id: 7 });
  assert.deepEqual(value.value, {
    _id: 7,
    big: new ExactNumber('9007199254740993'),
    owner: { id: '596e275826f08b2730779e1f', tags: ['a'], none: null },
    price: '1.10',
    times: [new Date(5), new Date(-5), new Date(1000)],
    bytes: Buffer.of(1, 2),
  });
  assert.deepEqual(
    value.schema!.fields!.map(({ type }) => type),
    ['int64', 'int64', 'struct', 'string', 'array', 'bytes'],
  );
});

void test('ExtractNewDocumentState converts the key of a tombstone, and rejects partial documents', () => {
  const tombstone = apply(MONGO, { op: 'd', after: null }, KEY)!;
  assert.deepEqual([tombstone.key.value, tombstone.value.value], [{ id: 7 }, null]);
  assert.equal(apply(MONGO, null, KEY), undefined);
  const former = { ...MONGO, 'delete.handling.mode': 'drop', 'drop.tombstones': 'false' };
  assert.equal(apply(former, { op: 'd', after: null }, KEY), undefined);
  assert.deepEqual(apply(former, null, KEY), tombstone);
  for (const after of [
    null,
    '{',
    '{"a": {"$minKey": 1}}',
    '{"a": {"$date": "x"}}',
    '{"a": {"$binary": "!"}}',
  ])
    assert.throws(() => apply(MONGO, { op: 'u', after }, KEY), DataError, String(after));
});
