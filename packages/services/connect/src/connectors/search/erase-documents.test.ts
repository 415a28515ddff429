import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedSearchEngine } from '../../../test-support/simulated-search-engine.ts';
import type { Erasure } from '../../api/writer-api.ts';
import { planTransforms } from '../../transforms/transform-chain.ts';
import type { BulkOptions } from './bulk-request.ts';
import { eraseDocuments, findIndexPatterns } from './erase-documents.ts';
import type { SearchEngine, SearchRequest } from './search-engine.ts';

for (const [index, transform, own, all] of [
  ['{topic}', { type: 'MaskField$Value', fields: 'ip' }, 'clicks', 'clicks'],
  ['{topic}-{day}', { type: 'MaskField$Value', fields: 'ip' }, 'clicks-2*', 'clicks-*'],
  [
    '{topic}',
    { type: 'RegexRouter', regex: '(.*)', replacement: 'web-$1' },
    'web-clicks',
    'clicks,web-clicks',
  ],
  ['{topic}', { type: 'TimestampRouter' }, 'clicks-2*', 'clicks,clicks-*'],
  ['{topic}', { type: 'ExtractNewRecordState', 'route.by.field': 'kind' }, 'clicks', 'clicks,*'],
] as const)
  test(`searches ${all} for the index ${index} and ${transform.type}`, () => {
    const raw = Object.fromEntries(
      Object.entries(transform).map(([name, value]) => [`transforms.t.${name}`, value]),
    );
    const chain = planTransforms(
      { transforms: ['t'], predicates: [] },
      raw,
      { connector: 'index', providers: new Map() },
      [],
    );
    const erasure = { topic: 'clicks', routedTopic: chain!.findDestinationPattern('clicks') } as Erasure;
    const options = { index, indexes: new Map() } as Partial<BulkOptions> as BulkOptions;
    assert.deepEqual(findIndexPatterns(erasure, options), { own, all });
  });

/**
 * Stores a document for each key, erases them all, and returns the remaining documents.
 *
 * @param fault the response to the requests whose path matches
 */
async function erase(keys: readonly string[], fault?: readonly [path: RegExp, status: number, body: object]) {
  const model = new SimulatedSearchEngine();
  for (const [id, key] of keys.entries())
    model.handle('PUT', `/clicks/_doc/${id}`, JSON.stringify({ '@record_key': key, '@record_time': 5 }));
  let requests = 0;
  const send = async ({ method, path, body }: SearchRequest) => {
    assert.ok(++requests < 50, 'the erasure does not end');
    const response = fault?.[0].test(path)
      ? { status: fault[1], body: fault[2] }
      : model.handle(method, path, body);
    return { status: response.status, text: JSON.stringify(response.body) };
  };
  const erasure = { due: new Map(keys.map((key) => [key, 5])), onProgress() {} } as unknown as Erasure;
  await eraseDocuments({ send } as SearchEngine, { own: 'clicks', all: 'clicks' }, erasure);
  return model.documents('clicks');
}

test('erases more documents and more keys than one query has, up to exactly their time', async () => {
  assert.deepEqual(await erase(Array<string>(1001).fill('ada')), {});
  assert.deepEqual(await erase(Array.from({ length: 251 }, (_, n) => `key-${n}`)), {});
});

for (const [problem, fault, message] of [
  ['a search times out', [/_search\?/, 200, { timed_out: true }], /cannot be searched/],
  ['a shard fails', [/_search\?/, 200, { _shards: { failed: 1 } }], /cannot be searched/],
  ['the user may not read the index', [/_search$/, 403, {}], /privilege "read"/],
  ['an index is closed', [/_settings/, 200, { clicks: {} }], /clicks is closed/],
  ['a delete has no effect', [/_bulk/, 200, { items: [{ delete: { status: 200 } }] }], /keeps deleted/],
] as const)
  test(`an erasure must be retried if ${problem}`, () =>
    assert.rejects(erase(['ada'], fault), { name: 'RetriableError', message }));
