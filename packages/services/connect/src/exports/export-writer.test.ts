// Tests exports on a simulated disk, with power failures, lost responses and two workers that both believe
// they own a partition.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Disk } from '@moldau/runtime';
import { SimulatedClock, SimulatedDisk } from '@moldau/runtime/simulated';
import { RewindError } from '../api/connector.ts';
import type { SinkRecord } from '../api/writer-api.ts';
import type { ExportWriter } from './export-writer.ts';
import { ExportSink, type ExportSinkOptions } from './export-sink.ts';
import type { FileEncoder } from './file-format.ts';
import { DirectoryStore, type FileStore } from '../stores/file-store.ts';
import { jsonLines } from './line-format.ts';

const clock = new SimulatedClock();
const LINES = jsonLines({ extension: '.jsonl' });
let ids = 0;

function createSink(disk: Disk, options: Partial<ExportSinkOptions> = {}): ExportSink {
  return new ExportSink({
    store: () => new DirectoryStore(disk, '/export'),
    stagingParent: '/export/_moldau/staging',
    disk,
    clock,
    getFormat: () => LINES,
    newId: () => `w${ids++}`,
    fileName: (_, first, last) =>
      `clicks+0+${[first, last].map((n) => String(n).padStart(10, '0')).join('+')}`,
    partitioner: ({ offset }) => (offset % 2 === 0 ? 'even' : 'odd'),
    nulls: 'write',
    rotation: { records: 10, bytes: 1e9, ageMs: 60_000 },
    ...options,
  });
}

const openWriter = (disk: Disk, options?: Partial<ExportSinkOptions>): Promise<ExportWriter> =>
  createSink(disk, options).openPartition({ topic: 'clicks', partition: 0 });

function records(from: number, to: number): SinkRecord[] {
  return Array.from({ length: to - from }, (_, index) => ({
    topic: 'clicks',
    partition: 0,
    offset: from + index,
    id: BigInt(from + index),
    version: BigInt(from + index),
    timestamp: 0,
    key: null,
    value: from + index,
    headers: new Map() as never,
  }));
}

const failOnReject = (record: SinkRecord, reason: unknown): never => {
  throw new Error(`offset ${record.offset} was rejected`, { cause: reason });
};

/** Returns what a reader would find: the values in each file, by file name. */
async function readPublished(disk: Disk): Promise<Record<string, number[]>> {
  const found: Record<string, number[]> = {};
  const store = new DirectoryStore(disk, '/export');
  for (const directory of ['even', 'odd'])
    for (const name of [...(await store.list(`clicks/${directory}`))].sort())
      found[`${directory}/${name.slice('clicks+0+'.length)}`] = Buffer.from(
        (await store.read(`clicks/${directory}/${name}`))!,
      )
        .toString()
        .trim()
        .split('\n')
        .map(Number);
  return found;
}

const FIRST_TEN = {
  'even/0000000000+0000000008.jsonl': [0, 2, 4, 6, 8],
  'odd/0000000001+0000000009.jsonl': [1, 3, 5, 7, 9],
};

void test('publishes files when the record count or the age is reached, and on a forced flush', async () => {
  const disk = new SimulatedDisk();
  const writer = await openWriter(disk);
  await writer.put(records(0, 9), 9, failOnReject);
  assert.equal(await writer.flush(false), 0);
  assert.deepEqual(await readPublished(disk), {});
  await writer.put(records(9, 10), 10, failOnReject);
  assert.equal(await writer.flush(false), 10);
  assert.deepEqual(await readPublished(disk), FIRST_TEN);
  await writer.put(records(10, 11), 11, failOnReject);
  clock.advance(59_999);
  assert.equal(await writer.flush(false), 10);
  clock.advance(1);
  assert.equal(await writer.flush(false), 11);
  await writer.put(records(11, 12), 12, failOnReject);
  assert.equal(await writer.flush(true), 12);
  assert.deepEqual(Object.keys(await readPublished(disk)).length, 4);
});

void test('stores each record once when any store call fails, before or after taking effect', async () => {
  for (const takesEffect of [false, true])
    for (let failing = 0; ; failing++) {
      const disk = new SimulatedDisk();
      const store = new DirectoryStore(disk, '/export');
      let calls = 0;
      const flaky = new Proxy(store, {
        get(target, name: keyof FileStore) {
          const value = target[name];
          if (typeof value !== 'function') return value;
          return async (...all: never[]) => {
            const fails = calls++ === failing;
            if (fails && !takesEffect) throw new Error('no response');
            const result = await (value as (...all: never[]) => Promise<unknown>).apply(target, all);
            if (fails) throw new Error('the response was lost');
            return result;
          };
        },
      });
      const retryOnce = async <T>(work: () => Promise<T>): Promise<T> => work().catch(work);
      const writer = await retryOnce(() => openWriter(disk, { store: () => flaky }));
      await writer.put(records(0, 10), 10, failOnReject);
      await retryOnce(() => writer.flush(false));
      assert.deepEqual(await readPublished(disk), FIRST_TEN);
      if (calls <= failing) break;
    }
});

void test('never exposes a partial file after a power failure, and the next worker completes the commit', async () => {
  for (let steps = 0; ; steps++) {
    let disk = new SimulatedDisk();
    const writer = await openWriter(disk);
    await writer.put(records(0, 10), 10, failOnReject);
    let isDone = false;
    const work = writer.flush(false).then(
      () => (isDone = true),
      () => {},
    );
    for (let step = 0; step < steps * 3; step++) await Promise.resolve();
    const finished = isDone;
    disk.powerCut();
    disk = disk.restart();
    void work;
    for (const [name, numbers] of Object.entries(await readPublished(disk)))
      assert.deepEqual(numbers, FIRST_TEN[name as keyof typeof FIRST_TEN]);
    const next = await openWriter(disk);
    if (next.position === 0) {
      await next.put(records(0, 10), 10, failOnReject);
      await next.flush(false);
    }
    assert.equal(next.position, 10);
    assert.deepEqual(await readPublished(disk), FIRST_TEN);
    if (finished) break;
  }
});

void test('when two workers write the same partition, one commits and the other rewinds', async () => {
  const disk = new SimulatedDisk();
  const [one, other] = [await openWriter(disk), await openWriter(disk)];
  await one.put(records(0, 10), 10, failOnReject);
  await other.put(records(0, 12), 12, failOnReject);
  assert.equal(await one.flush(true), 10);
  await assert.rejects(other.flush(true), RewindError);
  assert.deepEqual(await readPublished(disk), FIRST_TEN);
  assert.equal((await openWriter(disk)).position, 10);
});

void test('commits the markers after a full file, but no buffered record and nothing of a later batch', async () => {
  for (const [count, expected] of [
    [10, 12],
    [11, 10],
  ] as const) {
    const disk = new SimulatedDisk();
    const [writer, zombie] = [await openWriter(disk), await openWriter(disk)];
    await zombie.put(records(0, 10), 10, failOnReject);
    await writer.put(records(0, count), 12, failOnReject);
    // A failed flush could already have created the link.
    await writer.put([], 13, failOnReject);
    await writer.flush(false);
    await assert.rejects(zombie.flush(false), RewindError);
    assert.equal((await openWriter(disk)).position, expected);
    assert.deepEqual(await readPublished(disk), FIRST_TEN);
  }
});

void test('removes the staging directory of a killed worker, but not those of live workers', async () => {
  const killed = new SimulatedDisk();
  const dead = await openWriter(killed);
  await dead.put(records(0, 5), 5, failOnReject);
  killed.processCrash();
  const disk = killed.restart();
  const directories = async (): Promise<number> => (await disk.list('/export/_moldau/staging')).length;
  assert.equal(await directories(), 1);
  const one = createSink(disk);
  const writer = await one.openPartition({ topic: 'clicks', partition: 0 });
  await writer.put(records(0, 5), 5, failOnReject);
  assert.equal(await directories(), 1);
  const other = createSink(disk);
  await other.openPartition({ topic: 'clicks', partition: 1 });
  assert.equal(await directories(), 2);
  await writer.put(records(5, 10), 10, failOnReject);
  assert.equal(await writer.flush(false), 10);
  assert.deepEqual(await readPublished(disk), FIRST_TEN);
  await one.close();
  await other.close();
  assert.equal(await directories(), 0);
});

void test('rewinds when a staged file has been deleted', async () => {
  const disk = new SimulatedDisk();
  const writer = await openWriter(disk);
  await writer.put(records(0, 5), 5, failOnReject);
  await disk.removeTree('/export/_moldau/staging');
  await assert.rejects(writer.put(records(5, 7), 7, failOnReject), RewindError);
});

void test('writes records with different columns to separate files', async () => {
  const disk = new SimulatedDisk();
  const formats = [jsonLines({ extension: '.jsonl' }), jsonLines({ extension: '.jsonl' })];
  const writer = await openWriter(disk, {
    getFormat: ({ offset }) => formats[offset >= 4 ? 1 : 0]!,
  });
  await writer.put(records(0, 10), 10, failOnReject);
  assert.equal(await writer.flush(false), 10);
  assert.deepEqual(await readPublished(disk), {
    'even/0000000000+0000000002.jsonl': [0, 2],
    'even/0000000004+0000000008.jsonl': [4, 6, 8],
    'odd/0000000001+0000000003.jsonl': [1, 3],
    'odd/0000000005+0000000009.jsonl': [5, 7, 9],
  });
});

void test('writes, ignores or rejects a null value, as configured', async () => {
  for (const [nulls, lines, rejected] of [
    ['write', 'null\n1\n', []],
    ['ignore', '1\n', []],
    ['fail', '1\n', [0]],
  ] as const) {
    const disk = new SimulatedDisk();
    const writer = await openWriter(disk, { nulls, partitioner: () => '' });
    const actual: number[] = [];
    const [first, second] = records(0, 2);
    const reject = ({ offset }: SinkRecord): void => void actual.push(offset);
    await writer.put([{ ...first!, value: null }, second!], 2, reject);
    assert.equal(await writer.flush(true), 2);
    const store = new DirectoryStore(disk, '/export');
    const [name] = await store.list('clicks');
    assert.equal(Buffer.from((await store.read(`clicks/${name}`))!).toString(), lines);
    assert.deepEqual(actual, rejected);
  }
});

void test('writes exactly flush.size records per file, regardless of batch sizes', async () => {
  const disk = new SimulatedDisk();
  const writer = await openWriter(disk);
  await writer.put(records(0, 7), 7, failOnReject);
  await writer.put(records(7, 14), 14, failOnReject);
  assert.equal(await writer.flush(false), 10);
  assert.deepEqual(await readPublished(disk), FIRST_TEN);
});

void test('publishes the records of a quiet partition when they reach the maximum age', async () => {
  const writer = await openWriter(new SimulatedDisk());
  await writer.put(records(0, 3), 3, failOnReject);
  assert.equal(await writer.flush(false), 0);
  clock.advance(60_000);
  assert.equal(await writer.flush(false), 3);
});

void test('rotates by record time, and at the scheduled wall-clock time', async () => {
  const disk = new SimulatedDisk();
  const span = { ms: 3000, extract: ({ offset }: SinkRecord) => offset * 1000 };
  const rotation = { records: 100, bytes: 1e9, ageMs: Infinity, span, schedule: (now: number) => now + 500 };
  const writer = await openWriter(disk, { rotation });
  await writer.put(records(0, 8), 8, failOnReject);
  assert.equal(await writer.flush(false), 6);
  clock.advance(500);
  assert.equal(await writer.flush(false), 8);
});

void test('a partition opens after a reader has removed the published files and their directories', async () => {
  const disk = new SimulatedDisk();
  const store = new DirectoryStore(disk, '/export');
  const first = await openWriter(disk, { store: () => store });
  await first.put(records(0, 10), 10, failOnReject);
  await first.flush(false);
  await disk.removeTree('/export/clicks');
  const second = await openWriter(disk, { store: () => store });
  await second.put(records(10, 20), 20, failOnReject);
  assert.equal(await second.flush(false), 20);
});

void test('rejects a record whose path is too long or reserved, and keeps a routed topic in the export', async () => {
  const disk = new SimulatedDisk();
  const directories = ['é'.repeat(128), Array(5).fill('x'.repeat(200)).join('/')];
  const writer = await openWriter(disk, { partitioner: ({ offset }) => directories[offset] ?? '' });
  const topics = ['clicks', 'clicks', '_moldau', '..', '../../etc'];
  const rejected: number[] = [];
  const routed = records(0, 5).map((record) => ({ ...record, topic: topics[record.offset]! }));
  await writer.put(routed, 5, ({ offset }) => void rejected.push(offset));
  assert.equal(await writer.flush(true), 5);
  assert.deepEqual(rejected, [0, 1, 2]);
  const names = (await disk.list('/export')).map(({ name }) => name);
  assert.deepEqual(names.sort(), ['%2E%2E', '..%2F..%2Fetc', '_moldau']);
});

void test('writes buffered records to the disk when they exceed the memory budget', async () => {
  let peak = 0;
  const begin = (): FileEncoder => ({
    memory: 0,
    encoded: 0,
    add(this: { memory: number }) {
      peak = Math.max(peak, (this.memory += 10 * 2 ** 20));
    },
    drain(this: { memory: number }, mode) {
      if (mode !== 'ready') this.memory = 0;
      return new Uint8Array(1);
    },
  });
  const format = { extension: '', begin };
  const writer = await openWriter(new SimulatedDisk(), { getFormat: () => format, partitioner: () => '' });
  await writer.put(records(0, 9), 9, failOnReject);
  assert.equal(peak, 40 * 2 ** 20);
});

void test('rejects a commit file that names a path outside the export', async () => {
  const draft = '_moldau/clicks/0/draft';
  const links = [
    { next: 1, files: [{ from: draft, to: '../outside/plugin' }] },
    { next: 1, files: [{ from: draft, to: 'clicks/../../outside/plugin' }] },
    // The directory part has the length of the real one.
    { next: 1, files: [{ from: '../outside///////draft', to: 'clicks/stolen' }] },
    { next: 1, files: [null] },
    { next: 'x', files: [] },
    null,
  ];
  for (const link of links) {
    const disk = new SimulatedDisk();
    const store = new DirectoryStore(disk, '/export');
    await store.claim(draft, Buffer.from('code'));
    const text = JSON.stringify(link && { format: 3, ...link });
    await store.claim(`_moldau/clicks/0/${'0'.repeat(20)}.json`, Buffer.from(text));
    await assert.rejects(openWriter(disk), /commit file .* is corrupt/, JSON.stringify(link));
  }
});

void test('rejects the export of a topic whose name differs only in case, if the disk ignores that', async () => {
  const disk = new SimulatedDisk();
  const writer = await openWriter(disk);
  await writer.put(records(0, 10), 10, failOnReject);
  await writer.flush(true);
  await assert.rejects(
    createSink(disk).openPartition({ topic: 'Clicks', partition: 0 }),
    /belongs to another topic or partition/,
  );
  assert.deepEqual(await readPublished(disk), FIRST_TEN);
});
