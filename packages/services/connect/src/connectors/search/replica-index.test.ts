import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sinkRecord } from '../../../test-support/open-sink.ts';
import { type BulkItem, type BulkOptions, toVersion } from './bulk-request.ts';
import { ReplicaIndex, type ReplicaIndexOptions, toRowRecord } from './replica-index.ts';
import type { SearchRequest } from './search-engine.ts';
import type { WriteFence } from './write-fence.ts';

const BULK = {
  connector: 'shop',
  method: 'replica',
  index: '{topic}',
  indexes: new Map(),
} as unknown as BulkOptions;
const TRUNCATE = sinkRecord(5, null, { op: 't' });
const { signal } = new AbortController();

/** The index has the documents `hits`. `deletes` receives the items of the bulk requests. */
function setUp(hits: readonly object[], options: Partial<ReplicaIndexOptions> = {}) {
  const deletes: { _index: string; version: number }[] = [];
  const respond = ({ path, body }: SearchRequest): object => {
    if (path !== '/_bulk') return { docs: hits, hits: { hits: path.includes('?scroll') ? hits : [] } };
    const items = body!.trim().split('\n');
    deletes.push(...items.flatMap((line) => (JSON.parse(line) as { delete?: never }).delete ?? []));
    return { items: items.filter((line) => line !== '{"doc":{}}').map(() => ({ delete: { status: 200 } })) };
  };
  const replica = new ReplicaIndex({
    engine: { send: async (request) => ({ status: 200, text: JSON.stringify(respond(request)) }) },
    catalog: { mapping: async () => ({}) },
    bulk: BULK,
    hasOneTopic: false,
    countPartitions: async () => 1,
    ...options,
  } as ReplicaIndexOptions);
  return { replica, deletes };
}

const twoTopics = new Map(Object.entries({ clicks: 'all', views: 'all' }));
for (const [situation, options, originalTopic] of [
  ['all topics have one index', { bulk: { ...BULK, index: 'all' } }],
  ['another topic is mapped to its index', { bulk: { ...BULK, indexes: twoTopics } }],
  ['a transform has routed the event', {}, 'eu'],
  ['the topic has two partitions', { countPartitions: async () => 2 }],
] as const)
  test(`a truncate deletes nothing if ${situation}`, async () => {
    const { replica, deletes } = setUp([{ _id: 'a', _version: 1 }], options);
    await assert.rejects(replica.truncate({ ...TRUNCATE, originalTopic }, undefined, signal), /could delete/);
    assert.deepEqual(deletes, []);
  });

test("a truncate's version deletes every document except a later one of its partition", async () => {
  const own = Number(toVersion(TRUNCATE, BULK));
  const [earlier, later, foreign] = [own - 1000, own + 1000, own + 1001];
  const { replica, deletes } = setUp([earlier, later, foreign].map((_version) => ({ _id: 'a', _version })));
  await replica.truncate(TRUNCATE, undefined, signal);
  assert.deepEqual(
    deletes.map(({ version }) => version),
    [own, own, foreign],
  );
});

test("a truncate deletes through its owner's alias", async () => {
  const { replica, deletes } = setUp([{ _id: 'a', _version: 1 }]);
  const fence = { run: (_, write) => write('owner') } as WriteFence;
  await replica.truncate(TRUNCATE, fence, signal);
  assert.partialDeepStrictEqual(deletes, [{ _index: 'owner' }]);
});

test('takes an unchanged value from the stored document, or from an earlier record of the batch', async () => {
  const { replica } = setUp([{ _id: 'a', _version: 1, found: true, _source: { text: 'stored' } }]);
  const item = (type: string, source: string) =>
    ({ type, index: 'clicks', id: 'a', source, record: { unavailable: ['text'] } }) as unknown as BulkItem;
  const items = [item('update', '{"n":1}'), item('index', '{"text":"new"}'), item('update', '{"n":3}')];
  assert.deepEqual(
    (await replica.complete(items, signal)).map(({ type, source }) => `${type} ${source}`),
    ['index {"n":1,"text":"stored"}', 'index {"text":"new"}', 'index {"n":3,"text":"new"}'],
  );
});

test('rejects a change event without a key, whose document no later event could replace', () => {
  assert.throws(() => toRowRecord(sinkRecord(0, null, { op: 'c', after: { n: 1 } })), /has no key/);
});
