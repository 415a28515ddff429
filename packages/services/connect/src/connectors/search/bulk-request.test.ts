import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ConnectorFailure, RecordError, RetriableError } from '../../api/connector.ts';
import type { SinkRecord } from '../../api/writer-api.ts';
import { sinkRecord } from '../../../test-support/open-sink.ts';
import {
  type BulkOptions,
  formatItem,
  indexName,
  readResponse,
  splitBySize,
  toAction,
  withoutUnavailableFields,
  withTimestamp,
} from './bulk-request.ts';

const OPTIONS: BulkOptions = {
  connector: 'sink',
  index: '{topic}',
  indexes: new Map(),
  usesDataStreams: false,
  stampsEvents: false,
  timeFields: [],
  idSource: () => 'key',
  nullKeys: 'fail',
  versionHeader: undefined,
  nulls: 'delete',
  method: 'insert',
};

function lines(record: SinkRecord, options: Partial<BulkOptions> = {}): readonly unknown[] {
  const action = toAction(record, { ...OPTIONS, ...options });
  if (action === undefined) return [];
  const source = record.value === null ? undefined : JSON.stringify(record.value);
  return formatItem({ ...action, source })
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line) as unknown);
}

void test('uses the original topic in the id, and the routed topic in the index name', () => {
  const record = { ...sinkRecord(7, 'k', { n: 1 }), topic: 'All', originalTopic: 'eu' };
  assert.deepEqual(lines(record, { index: '{topic}-{day}', idSource: () => 'offset' }), [
    { index: { _index: 'all-2026-12-20', _id: 'eu+0+7', version: 7, version_type: 'external_gte' } },
    { n: 1 },
  ]);
});

void test('writes a redriven copy as the document of its original', () => {
  const original = sinkRecord(7, 'k', { n: 1 });
  const copy = { ...original, offset: 9, version: 1009n };
  const options = { idSource: () => 'offset' as const };
  assert.deepEqual(lines(copy, options), lines(original, options));
});

void test('changes the index when the day or the topic changes', () => {
  const options = { ...OPTIONS, index: '{topic}-{day}' };
  const name = (topic: string, timestamp: number) =>
    indexName({ ...sinkRecord(0, 'k', {}), topic, timestamp }, options);
  assert.deepEqual(
    [name('a', 86_399_999), name('a', 86_400_000), name('b', 86_400_000)],
    ['a-1970-01-01', 'a-1970-01-02', 'b-1970-01-02'],
  );
});

void test('splits a request at its exact size, also with escapes and wide characters', () => {
  const item = { ...toAction(sinkRecord(0, '\0'.repeat(500), {}), OPTIONS)!, source: '한'.repeat(500) };
  const bytes = 2 * Buffer.byteLength(formatItem(item));
  assert.deepEqual(
    [bytes - 1, bytes].map((limit) => splitBySize([item, item], limit).length),
    [2, 1],
  );
});

void test('uses keys as ids for deletes and upserts, but not in data streams', () => {
  assert.deepEqual(lines(sinkRecord(8, 'book', null)), [
    { delete: { _index: 'clicks', _id: 'book', version: 8, version_type: 'external_gte' } },
  ]);
  assert.deepEqual(lines(sinkRecord(9, { b: 1, a: 2 }, { n: 2 }), { method: 'upsert' }), [
    { update: { _index: 'clicks', _id: '{"a":2,"b":1}', retry_on_conflict: 3 } },
    { doc: { n: 2 }, doc_as_upsert: true },
  ]);
  assert.deepEqual(lines(sinkRecord(7, 'k', {}), { usesDataStreams: true })[0], {
    create: { _index: 'clicks', _id: 'clicks+0+7' },
  });
  assert.deepEqual(lines(sinkRecord(7, null, null)), []);
});

void test('applies index mappings of topics, generated ids and version headers', () => {
  const generated = { indexes: new Map([['clicks', 'shop']]), idSource: () => 'generated' as const };
  assert.deepEqual(lines(sinkRecord(7, 'k', {}), generated)[0], { index: { _index: 'shop' } });
  const record = { ...sinkRecord(7, 'k', {}), headers: { text: () => '9007199254740993' } as never };
  assert.equal(toAction(record, { ...OPTIONS, versionHeader: 'revision' })?.version, 9_007_199_254_740_993n);
});

void test('takes @timestamp from the configured field, the document, or the record', () => {
  const times = [{ made: 5, '@timestamp': 6 }, { '@timestamp': 6 }, {}].map(
    (source) => withTimestamp(source, sinkRecord(0, null, source), ['at', 'made'])['@timestamp'],
  );
  assert.deepEqual(times, [5, 6, '2026-12-20T23:59:00.000Z']);
});

void test('formats successive timestamps within a second and across seconds', () => {
  for (const timestamp of [1000, 1007, 1999, 2000, 1050, 0])
    assert.deepEqual(withTimestamp({}, { ...sinkRecord(0, 'k', {}), timestamp }, []), {
      '@timestamp': new Date(timestamp).toISOString(),
    });
});

void test('rejects records without a valid id, value or index name', () => {
  for (const key of [null, '', 'x'.repeat(513), '\ud800'])
    assert.throws(() => lines(sinkRecord(1, key, {})), /document id/);
  assert.throws(() => lines(sinkRecord(1, 'k', null), { nulls: 'fail' }), /behavior.on.null.values/);
  for (const topic of ['*', 'a,b', '__all', '..', 'a/b'])
    assert.throws(() => lines({ ...sinkRecord(1, 'k', {}), topic }), /not a valid index name/);
});

void test('classifies each item as stored, conflicting, rejected, retriable or fatal', () => {
  const action = toAction(sinkRecord(1, 'k', {}), OPTIONS)!;
  const outcome = (status: number, type?: string, reason = ''): string =>
    readResponse({ items: [{ index: { status, error: type && { type, reason } } }] }, [action])[0]!.outcome;
  assert.equal(outcome(201), 'stored');
  // Only a delete's missing document has no error.
  assert.equal(outcome(404), 'stored');
  assert.equal(outcome(404, 'document_missing_exception'), 'rejected');
  assert.throws(() => outcome(404, 'index_not_found_exception'), RetriableError);
  assert.equal(
    outcome(409, 'version_conflict_engine_exception', 'current version [5] is higher'),
    'conflict',
  );
  assert.equal(
    outcome(400, 'mapper_parsing_exception', "Preview of field's value: 'no write index'"),
    'rejected',
  );
  assert.equal(outcome(500, 'array_index_out_of_bounds_exception'), 'rejected');
  assert.throws(() => outcome(429, 'es_rejected_execution_exception'), RetriableError);
  assert.throws(() => outcome(503, 'unavailable_shards_exception'), RetriableError);
  assert.throws(() => outcome(403, 'cluster_block_exception'), RetriableError);
  assert.throws(() => outcome(400, 'index_closed_exception'), RetriableError);
  assert.throws(() => outcome(409, 'version_conflict_engine_exception'), RetriableError);
  assert.throws(() => outcome(403, 'security_exception'), /^AccessError/);
  assert.throws(
    () => outcome(400, 'illegal_argument_exception', 'no write index is defined'),
    ConnectorFailure,
  );
  assert.throws(() => readResponse({ errors: false, items: [] }, [action]), ConnectorFailure);
});

void test('never overwrites a field with the placeholder of an unchanged TOAST value', () => {
  const record = sinkRecord(1, 'k', { n: 1, text: '__debezium_unavailable_value' });
  const valueOf = (options: Partial<BulkOptions>): unknown =>
    withoutUnavailableFields(toAction(record, { ...OPTIONS, ...options })!);
  assert.deepEqual(valueOf({ method: 'upsert' }), { n: 1 });
  assert.throws(() => valueOf({}), RecordError);
  assert.deepEqual(valueOf({ idSource: () => 'offset' }), record.value);
});

void test('deletes no document for a tombstone if null values are ignored', () => {
  assert.deepEqual(lines(sinkRecord(8, 'book', null), { nulls: 'ignore' }), []);
});

void test('counts a document of a data stream as stored if an earlier attempt has created it', () => {
  const response = { items: [{ create: { status: 409, error: { type: 'version_conflict' } } }] };
  assert.deepEqual(readResponse(response, [{ type: 'create', version: undefined }]), [{ outcome: 'stored' }]);
});

void test("a replica's document gets a higher version after a rewind, despite its lower offset", () => {
  const version = (record: SinkRecord) => toAction(record, { ...OPTIONS, method: 'replica' })!.version!;
  const rewound = { ...sinkRecord(1, 'k', {}), version: 10n ** 15n + 1n };
  assert.ok(version(rewound) > version(sinkRecord(900, 'k', {})));
});
