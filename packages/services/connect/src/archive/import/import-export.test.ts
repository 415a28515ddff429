import assert from 'node:assert/strict';
import { posix } from 'node:path';
import { test } from 'node:test';
import { PROPERTY } from '@moldau/archive-format/archive-table';
import { MemoryTable, readRecords } from '@moldau/archive-format/test-support/memory-table';
import type { SinkLog } from '@moldau/client/service';
import { readEarlierExport } from '../../../test-support/earlier-exports.ts';
import { DELIVERED_ACROSS_REWINDS } from '../../../test-support/rewound-log.ts';
import { type ImportOptions, importExport } from './import-export.ts';

const NOON = Date.UTC(2026, 11, 24, 12);
/** The offset of each `n`, from 1 on. */
const OFFSETS = [0, 1, 2, 3, 5, 7];
const NUMBERS = [1, 2, 3, 4, 5, 6];

const toValue = (n: number) => ({ n, page: `/${n}`, buyer: { id: n } });
const toKey = (n: number): string => (n % 2 === 1 ? 'ada' : 'bob');
const toText = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString();

function setUp(name: string, state?: 'draft') {
  const files = readEarlierExport(name, state);
  const table = new MemoryTable();
  const topicId = /"history":"\d+\/([\w-]+)/.exec(toText([...files.values()][0]!)!)![1];
  const list = (directory: string) => [...files.keys()].filter((path) => path.startsWith(`${directory}/`));
  const read = async () =>
    (await readRecords(table.store)).map(({ key, value, timestamp, offset }) => ({
      key: toText(key),
      value: JSON.parse(toText(value)!) as { n: number },
      timestamp,
      offset,
    }));
  return {
    files,
    table,
    read,
    listNumbers: async () => (await read()).map(({ value }) => value.n),
    /** Returns a log that ends at offset 9. */
    log: (startOffset: number): SinkLog => ({
      describe: async () => ({ topicId, leaderEpoch: 0, startOffset, endOffset: 9 }),
      batchAt: async (offset) => ({
        offset,
        nextOffset: offset + 1,
        leaderEpoch: 0,
        crc: -1,
        maxTimestamp: 0,
        isTransactional: false,
      }),
      async *scan() {},
      listMerges: async () => [],
    }),
    /** Commits records as the archive's sink does, which has read from the first of them up to `next`. */
    store: async (numbers: readonly number[], next: number, change = (value: object) => value) => {
      const added = await table.write(
        numbers.map((n) => ({
          partition: 0,
          offset: OFFSETS[n - 1]!,
          version: BigInt(OFFSETS[n - 1]!),
          timestamp: NOON + n * 1000,
          key: Buffer.from(toKey(n)),
          value: Buffer.from(JSON.stringify(change(toValue(n)))),
          headers: [],
        })),
      );
      const start = OFFSETS[numbers[0]! - 1]!;
      const history = `v1 topic=${next}/${topicId} has=${next}/0/${start}/${next - start} branch=0/0//0`;
      await table.commit({ added, positions: new Map([[0, { next, history, writer: 'sink' }]]) });
    },
    run: (log?: SinkLog, options: Partial<ImportOptions> = {}) =>
      importExport({
        store: table.store,
        clock: table.clock,
        random: table.random,
        location: async () => 'file:///elsewhere',
        topic: 'clicks',
        files: {
          list: async (directory) => list(directory).map((path) => posix.basename(path)),
          async *listTree(directory) {
            yield* list(directory);
          },
          read: async (path) => files.get(path),
        },
        openLog: () => log,
        signal: new AbortController().signal,
        onProgress: () => {},
        ...options,
      }),
  };
}

for (const [name, hasKeys] of [
  ['51f6fa967 json', false],
  ['51f6fa967 text', false],
  ['ab9632bdd json', true],
  ['ab9632bdd text', true],
  ['ab9632bdd parquet', true],
] as const) {
  test(`imports all records of a deleted topic once, from the files "${name}"`, async () => {
    const { run, read } = setUp(name, 'draft');
    assert.deepEqual(await run(), { records: 6, estimated: 3, repeated: 0, waiting: [] });
    assert.equal((await run()).records, 0);
    assert.deepEqual(
      await read(),
      NUMBERS.map((n) => ({
        key: hasKeys ? toKey(n) : null,
        value: toValue(n),
        timestamp: hasKeys ? NOON + n * 1000 : -1,
        offset: n - 1,
      })),
    );
  });

  for (const first of [2, 5])
    test(`omits the records from ${first} on that the sink has stored, from the files "${name}"`, async () => {
      const { run, log, store, table, listNumbers } = setUp(name);
      await store(NUMBERS.slice(first - 1), 9);
      assert.partialDeepStrictEqual(await run(log(OFFSETS[first - 1]!)), { records: first - 1, repeated: 0 });
      assert.equal((await run(log(9))).records, 0);
      assert.deepEqual(await listNumbers(), NUMBERS);
      assert.equal((await table.load()).metadata.location, 'hdfs://lake/archive/clicks');
    });
}

test('takes keys, times and offsets from their columns, and adds the columns of the schema', async () => {
  const { run, read, table } = setUp('51f6fa967 columns');
  const schema = { type: 'struct', fields: [{ field: 'n', type: 'int64' }] } as const;
  assert.partialDeepStrictEqual(await run(undefined, { schema }), { records: 6, estimated: 0 });
  assert.deepEqual(
    await read(),
    NUMBERS.map((n) => ({
      key: toKey(n),
      value: { n, buyer: { id: n } },
      timestamp: NOON + n * 1000,
      offset: OFFSETS[n - 1],
    })),
  );
  assert.partialDeepStrictEqual((await table.load()).schema.fields, [{ name: 'n' }]);
});

for (const build of ['51f6fa967', 'ab9632bdd'])
  test(`keeps the records that the log has lost, and their order, from the files of ${build}`, async () => {
    const { run, listNumbers } = setUp(`${build} rewound`);
    await run();
    assert.equal((await run()).records, 0);
    assert.deepEqual(
      await listNumbers(),
      DELIVERED_ACROSS_REWINDS.map(([n]) => n),
    );
  });

test('does not take the records of a recreated topic for those of the files', async () => {
  const { run, log, table, listNumbers } = setUp('ab9632bdd first');
  const record = { partition: 0, offset: 0, version: 0n, timestamp: 1, key: null, headers: [] };
  const added = await table.write([{ ...record, value: Buffer.from('{"n":99}') }]);
  const history = 'v1 topic=1/new has=1/0/0/1 branch=0/0//0';
  await table.commit({ added, positions: new Map([[0, { next: 1, history, writer: 'sink' }]]) });
  const describe = async () => ({ topicId: 'new', leaderEpoch: 0, startOffset: 0, endOffset: 1 });
  await run({ ...log(0), describe });
  assert.deepEqual(await listNumbers(), [1, 2, 3, 4, 99]);
});

test('leaves the records that the sink has not reached, and says if the topic has lost some', async () => {
  const { run, log, store, listNumbers } = setUp('ab9632bdd json');
  await assert.rejects(run(log(5)), /no archive of clicks at that URL/);
  await store([5], 6);
  assert.partialDeepStrictEqual(await run(log(5)), { records: 3, waiting: [0] });
  assert.deepEqual((await run(log(3))).waiting, []);
  await store([6], 9);
  assert.equal((await run(log(7))).records, 1);
  assert.deepEqual(await listNumbers(), NUMBERS);
});

test('counts the records that can be twice, because they differ or the sink has skipped them', async () => {
  const changed = setUp('ab9632bdd json');
  await changed.store([5, 6], 9, (value) => ({ ...value, masked: 1 }));
  assert.partialDeepStrictEqual(await changed.run(changed.log(5)), { records: 6, repeated: 2 });
  const skipped = setUp('ab9632bdd json');
  await skipped.store([3, 4, 5, 6], 9);
  assert.partialDeepStrictEqual(await skipped.run(skipped.log(1)), { records: 2, repeated: 1 });
});

test('omits the records of a forgotten key', async () => {
  const { run, listNumbers } = setUp('ab9632bdd json');
  await run(undefined, { erased: { maxUntilMs: Infinity, covers: (key) => toText(key) === 'ada' } });
  assert.deepEqual(await listNumbers(), [2, 4, 6]);
});

test('commits once although the sink commits at the same time, and stops for another import', async (t) => {
  for (const change of [{ retainedSinceMs: 1 }, { imported: 'other' }])
    for (const isFirst of [true, false]) {
      const { run, table, listNumbers } = setUp('ab9632bdd json');
      await table.load();
      const claim = table.store.claim.bind(table.store);
      t.mock.method(table.store, 'claim').mock.mockImplementationOnce(async (path, content) => {
        const isClaimed = !isFirst && (await claim(path, content));
        await table.commit(change);
        return isClaimed;
      });
      if ('imported' in change) {
        await assert.rejects(run(), /Another import/);
        assert.equal((await table.load()).metadata.properties[PROPERTY.imported], 'other');
      }
      await run();
      assert.deepEqual(await listNumbers(), NUMBERS);
    }
});

test('names a file that it cannot read, and imports nothing of it', async () => {
  for (const [path, content, message] of [
    ['clicks/clicks+0+0000000000+0000000002.jsonl', '{"n":1}', /0002.jsonl: it is truncated/],
    ['clicks/clicks+0+0000000000+0000000002.jsonl', '1\n2\n3\n4\n', /more rows than offsets/],
    ['clicks/clicks+0+0000000000+0000000002.parquet', 'PAR1', /Cannot read .*parquet/],
    ['clicks/clicks+0+0000000000+0000000002.csv', '', /must be json or parquet/],
    ['clicks/clicks+1+0000000000+0000000002.jsonl', '', /no commit file in _moldau\/clicks\/1/],
  ] as const) {
    const { run, files, table } = setUp('51f6fa967 json');
    files.set(path, Buffer.from(content));
    await assert.rejects(run(), message);
    assert.equal(table.store.files('clicks/data').size, 0);
  }
  await assert.rejects(setUp('51f6fa967 json').run(undefined, { topic: 'views' }), /no commit file/);
});
