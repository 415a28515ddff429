import assert from 'node:assert/strict';
import { test } from 'node:test';
import { CooperativeScheduler } from '@moldau/primitives';
import fc from 'fast-check';
import { handleInChunks, type ChunkSpec } from './chunking.ts';

interface Topic {
  readonly name: string;
  readonly partitions: readonly { readonly index: number; readonly value: number }[];
}

const BY_PARTITION: ChunkSpec = {
  levels: [
    { requestField: 'topics', responseField: 'results', keyFields: ['name'] },
    { requestField: 'partitions', responseField: 'partitions', keyFields: ['index'] },
  ],
  size: 4,
};

/** A scheduler whose clock advances on every read, so that it always yields. */
function alwaysYieldingScheduler(): CooperativeScheduler {
  let nowMs = 0;
  const clock = { monotonic: () => (nowMs += 10), defer: (callback: () => void) => setImmediate(callback) };
  return new CooperativeScheduler(clock);
}

/** Runs an echo handler. Returns the chunks that it received and the merged results. */
async function runChunked(spec: ChunkSpec, request: object) {
  const chunks: Topic[][] = [];
  const handle = (chunk: Record<string, unknown>) => {
    const topics = chunk['topics'] as Topic[];
    chunks.push(topics);
    return {
      errorCode: 0,
      results: topics.map(({ name, partitions }) => ({ name, partitions: [...partitions] })),
    };
  };
  const response = await handleInChunks(
    spec,
    request as Record<string, unknown>,
    handle,
    alwaysYieldingScheduler(),
    {},
  );
  return { chunks, results: response?.['results'] as Topic[] };
}

const countElements = (topics: readonly Topic[]): number =>
  topics.reduce((sum, { partitions }) => sum + Math.max(1, partitions.length), 0);

test('handles each element once, keeps the last duplicate, and respects the chunk size', () =>
  fc.assert(
    fc.asyncProperty(
      fc.array(
        fc.record({
          name: fc.constantFrom('a', 'b', 'c'),
          partitions: fc.array(fc.record({ index: fc.nat(9), value: fc.nat() }), { maxLength: 12 }),
        }),
        { maxLength: 6 },
      ),
      async (topics) => {
        const expected = new Map<string, Map<number, number>>();
        for (const { name, partitions } of topics) {
          const known = expected.get(name) ?? new Map<number, number>();
          expected.set(name, known);
          for (const { index, value } of partitions) known.set(index, value);
        }
        const { chunks, results } = await runChunked(BY_PARTITION, { topics });
        const found = new Map<string, Map<number, number>>();
        for (const { name, partitions } of results) {
          const known = found.get(name) ?? new Map<number, number>();
          found.set(name, known);
          for (const { index, value } of partitions) {
            assert.ok(!known.has(index), `${name}-${index} appears once`);
            known.set(index, value);
          }
        }
        assert.deepEqual(found, expected);
        // A topic that continues in the next chunk is repeated there.
        for (const chunk of chunks)
          assert.ok(countElements(chunk) <= BY_PARTITION.size + 1, JSON.stringify(chunk));
      },
    ),
  ));

test('handles each leaf of three levels once, and distinguishes keys of several fields', () => {
  const text = fc.constantFrom('', '1', '1:', '1:1');
  const topic = fc.record({
    name: text,
    id: text,
    indexes: fc.array(fc.nat(2), { minLength: 1, maxLength: 2 }),
  });
  const group = fc.record({ id: text, topics: fc.array(topic, { minLength: 1, maxLength: 2 }) });
  const spec: ChunkSpec = {
    levels: [
      { requestField: 'groups', responseField: 'groups', keyFields: ['id'] },
      { requestField: 'topics', responseField: 'topics', keyFields: ['name', 'id'] },
      { requestField: 'indexes', responseField: 'indexes', keyFields: [] },
    ],
    size: 3,
  };
  return fc.assert(
    fc.asyncProperty(fc.array(group), async (groups) => {
      const leaves = (all: typeof groups): string[] =>
        all.flatMap(({ id, topics }) =>
          topics.flatMap((each) => each.indexes.map((index) => [id, each.name, each.id, index].join())),
        );
      const response = await handleInChunks(spec, { groups }, structuredClone, alwaysYieldingScheduler(), {});
      assert.deepEqual(
        leaves(response!['groups'] as typeof groups).sort(),
        [...new Set(leaves(groups))].sort(),
      );
    }),
  );
});

test('a small request reaches its handler unchanged', async () => {
  const topics = [{ name: 'a', partitions: [{ index: 0, value: 1 }] }];
  const { chunks } = await runChunked(BY_PARTITION, { topics });
  assert.equal(chunks.length, 1);
  assert.equal(chunks[0], topics);
});

test('with rejectsDuplicates, the first occurrence of a duplicate is passed twice in one chunk', async () => {
  const spec: ChunkSpec = { levels: BY_PARTITION.levels.slice(0, 1), size: 2, rejectsDuplicates: true };
  const named = ['a', 'b', 'c', 'a', 'd', 'a'].map((name, index) => ({
    name,
    partitions: [{ index, value: 0 }],
  }));
  const { chunks } = await runChunked(spec, { topics: named });
  assert.deepEqual(chunks[0]!.slice(0, 2), [named[0], named[0]]);
  assert.deepEqual(
    chunks.map((chunk) => chunk.map(({ name }) => name)),
    [
      ['a', 'a', 'b'],
      ['c', 'd'],
    ],
  );
});

test('yields to the event loop between chunks', async () => {
  const topics = Array.from({ length: 40 }, (_, index) => ({ name: `${index}`, partitions: [] }));
  const spec: ChunkSpec = { levels: BY_PARTITION.levels.slice(0, 1), size: 10 };
  let iterations = 0;
  const count = (): void => {
    iterations += 1;
    if (iterations < 100) setImmediate(count);
  };
  setImmediate(count);
  const { results } = await runChunked(spec, { topics });
  assert.equal(results.length, 40);
  assert.ok(iterations >= 4);
});

test('elements with long inner arrays produce smaller chunks', async () => {
  const heavy: ChunkSpec = {
    ...BY_PARTITION,
    levels: BY_PARTITION.levels.slice(0, 1),
    innerField: 'partitions',
  };
  const topics = (count: number) =>
    ['a', 'b', 'c'].map((name) => ({ name, partitions: Array.from({ length: count }, () => ({})) }));
  const sizes = async (count: number) =>
    (await runChunked(heavy, { topics: topics(count) })).chunks.map((chunk) => chunk.length);
  assert.deepEqual(await sizes(20), [3]);
  assert.deepEqual(await sizes(50), [2, 1]);
  assert.deepEqual(await sizes(1000), [1, 1, 1]);
});
