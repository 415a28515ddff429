// Tests archives on a simulated disk, with power failures, lost responses and two workers that both believe
// they own a partition.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated/simulated-clock.ts';
import { SimulatedDisk } from '@moldau/runtime/simulated/simulated-disk.ts';
import type { Disk } from '@moldau/runtime';
import { ReadAgain, type SinkRecord } from '../connector.ts';
import { Archive, type ArchiveTargetOptions } from './archive.ts';
import type { ArchiveWriter } from './archive-writer.ts';
import { FolderStore } from './folder-store.ts';
import type { FileEncoder } from './file-format.ts';
import type { FileStore } from './file-store.ts';
import { jsonLines } from './line-format.ts';

const clock = new SimulatedClock();
const LINES = jsonLines({ extension: '.jsonl' });
let ids = 0;

function archive(disk: Disk, options: Partial<ArchiveTargetOptions> = {}): Archive {
  return new Archive({
    store: () => new FolderStore(disk, '/archive'),
    stagingParent: '/archive/_moldau/staging',
    disk,
    clock,
    formatOf: () => LINES,
    newId: () => `w${ids++}`,
    fileName: (_, first, last) =>
      `clicks+0+${[first, last].map((n) => String(n).padStart(10, '0')).join('+')}`,
    partitioner: ({ offset }) => (offset % 2 === 0 ? 'even' : 'odd'),
    nulls: 'write',
    rotation: { records: 10, bytes: 1e9, ageMs: 60_000 },
    ...options,
  });
}

const worker = (disk: Disk, options?: Partial<ArchiveTargetOptions>): Promise<ArchiveWriter> =>
  archive(disk, options).openPartition({ topic: 'clicks', partition: 0 });

function records(from: number, to: number): SinkRecord[] {
  return Array.from({ length: to - from }, (_, at) => ({
    topic: 'clicks',
    partition: 0,
    offset: from + at,
    timestamp: 0,
    key: null,
    value: from + at,
    headers: new Map() as never,
  }));
}

const never = (record: SinkRecord, why: unknown): never => {
  throw new Error(`offset ${record.offset} was rejected`, { cause: why });
};

/** Returns what a reader would find: the values in each file, by file name. */
async function seen(disk: Disk): Promise<Record<string, number[]>> {
  const found: Record<string, number[]> = {};
  const store = new FolderStore(disk, '/archive');
  for (const folder of ['even', 'odd'])
    for (const name of [...(await store.list(`clicks/${folder}`))].sort())
      found[`${folder}/${name.slice('clicks+0+'.length)}`] = Buffer.from(
        await store.read(`clicks/${folder}/${name}`),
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
  const writer = await worker(disk);
  await writer.take(records(0, 9), 9, never);
  assert.equal(await writer.settle(false), 0);
  assert.deepEqual(await seen(disk), {});
  await writer.take(records(9, 10), 10, never);
  assert.equal(await writer.settle(false), 10);
  assert.deepEqual(await seen(disk), FIRST_TEN);
  await writer.take(records(10, 11), 11, never);
  clock.advance(59_999);
  assert.equal(await writer.settle(false), 10);
  clock.advance(1);
  assert.equal(await writer.settle(false), 11);
  await writer.take(records(11, 12), 12, never);
  assert.equal(await writer.settle(true), 12);
  assert.deepEqual(Object.keys(await seen(disk)).length, 4);
});

void test('stores each record once when any store call fails, before or after taking effect', async () => {
  for (const done of [false, true])
    for (let failing = 0; ; failing++) {
      const disk = new SimulatedDisk();
      const store = new FolderStore(disk, '/archive');
      let calls = 0;
      const flaky = new Proxy(store, {
        get(target, name: keyof FileStore) {
          const value = target[name];
          if (typeof value !== 'function') return value;
          return async (...all: never[]) => {
            const fails = calls++ === failing;
            if (fails && !done) throw new Error('no response');
            const result = await (value as (...all: never[]) => Promise<unknown>).apply(target, all);
            if (fails) throw new Error('the response was lost');
            return result;
          };
        },
      });
      const again = async <T>(work: () => Promise<T>): Promise<T> => work().catch(work);
      const writer = await again(() => worker(disk, { store: () => flaky }));
      await writer.take(records(0, 10), 10, never);
      await again(() => writer.settle(false));
      assert.deepEqual(await seen(disk), FIRST_TEN);
      if (calls <= failing) break;
    }
});

void test('never exposes a partial file after a power failure, and the next worker completes the commit', async () => {
  for (let steps = 0; ; steps++) {
    let disk = new SimulatedDisk();
    const writer = await worker(disk);
    await writer.take(records(0, 10), 10, never);
    let over = false;
    const work = writer.settle(false).then(
      () => (over = true),
      () => {},
    );
    for (let step = 0; step < steps * 3; step++) await Promise.resolve();
    const finished = over;
    disk.powerCut();
    disk = disk.restart();
    void work;
    for (const [name, numbers] of Object.entries(await seen(disk)))
      assert.deepEqual(numbers, FIRST_TEN[name as keyof typeof FIRST_TEN]);
    const next = await worker(disk);
    if (next.position === 0) {
      await next.take(records(0, 10), 10, never);
      await next.settle(false);
    }
    assert.equal(next.position, 10);
    assert.deepEqual(await seen(disk), FIRST_TEN);
    if (finished) break;
  }
});

void test('when two workers write the same partition, one commits and the other rewinds', async () => {
  const disk = new SimulatedDisk();
  const [one, other] = [await worker(disk), await worker(disk)];
  await one.take(records(0, 10), 10, never);
  await other.take(records(0, 12), 12, never);
  assert.equal(await one.settle(true), 10);
  await assert.rejects(other.settle(true), ReadAgain);
  assert.deepEqual(await seen(disk), FIRST_TEN);
  assert.equal((await worker(disk)).position, 10);
});

void test('removes the staging directory of a killed worker, but not those of live workers', async () => {
  const killed = new SimulatedDisk();
  const dead = await worker(killed);
  await dead.take(records(0, 5), 5, never);
  killed.processCrash();
  const disk = killed.restart();
  const folders = async (): Promise<number> => (await disk.list('/archive/_moldau/staging')).length;
  assert.equal(await folders(), 1);
  const one = archive(disk);
  const writer = await one.openPartition({ topic: 'clicks', partition: 0 });
  await writer.take(records(0, 5), 5, never);
  assert.equal(await folders(), 1);
  const other = archive(disk);
  await other.openPartition({ topic: 'clicks', partition: 1 });
  assert.equal(await folders(), 2);
  await writer.take(records(5, 10), 10, never);
  assert.equal(await writer.settle(false), 10);
  assert.deepEqual(await seen(disk), FIRST_TEN);
  await one.close();
  await other.close();
  assert.equal(await folders(), 0);
});

void test('rewinds when a staged file has been deleted', async () => {
  const disk = new SimulatedDisk();
  const writer = await worker(disk);
  await writer.take(records(0, 5), 5, never);
  await disk.removeTree('/archive/_moldau/staging');
  await assert.rejects(writer.take(records(5, 7), 7, never), ReadAgain);
});

void test('writes records with different columns to separate files', async () => {
  const disk = new SimulatedDisk();
  const formats = [jsonLines({ extension: '.jsonl' }), jsonLines({ extension: '.jsonl' })];
  const writer = await worker(disk, {
    formatOf: ({ offset }) => formats[offset >= 4 ? 1 : 0]!,
  });
  await writer.take(records(0, 10), 10, never);
  assert.equal(await writer.settle(false), 10);
  assert.deepEqual(await seen(disk), {
    'even/0000000000+0000000002.jsonl': [0, 2],
    'even/0000000004+0000000008.jsonl': [4, 6, 8],
    'odd/0000000001+0000000003.jsonl': [1, 3],
    'odd/0000000005+0000000009.jsonl': [5, 7, 9],
  });
});

void test('writes, ignores or rejects a null value, as configured', async () => {
  for (const [nulls, lines, refused] of [
    ['write', 'null\n1\n', []],
    ['ignore', '1\n', []],
    ['fail', '1\n', [0]],
  ] as const) {
    const disk = new SimulatedDisk();
    const writer = await worker(disk, { nulls, partitioner: () => '' });
    const said: number[] = [];
    const [first, second] = records(0, 2);
    const refuse = ({ offset }: SinkRecord): void => void said.push(offset);
    await writer.take([{ ...first!, value: null }, second!], 2, refuse);
    assert.equal(await writer.settle(true), 2);
    const store = new FolderStore(disk, '/archive');
    const [name] = await store.list('clicks');
    assert.equal(Buffer.from(await store.read(`clicks/${name}`)).toString(), lines);
    assert.deepEqual(said, refused);
  }
});

void test('writes exactly flush.size records per file, regardless of batch sizes', async () => {
  const disk = new SimulatedDisk();
  const writer = await worker(disk);
  await writer.take(records(0, 7), 7, never);
  await writer.take(records(7, 14), 14, never);
  assert.equal(await writer.settle(false), 10);
  assert.deepEqual(await seen(disk), FIRST_TEN);
});

void test('rotates by record time, and at the scheduled wall-clock time', async () => {
  const disk = new SimulatedDisk();
  const span = { ms: 3000, extract: ({ offset }: SinkRecord) => offset * 1000 };
  const rotation = { records: 100, bytes: 1e9, ageMs: Infinity, span, schedule: (now: number) => now + 500 };
  const writer = await worker(disk, { rotation });
  await writer.take(records(0, 8), 8, never);
  assert.equal(await writer.settle(false), 6);
  clock.advance(500);
  assert.equal(await writer.settle(false), 8);
});

void test('a partition opens after a reader has removed the published files and their directories', async () => {
  const disk = new SimulatedDisk();
  const store = new FolderStore(disk, '/archive');
  const first = await worker(disk, { store: () => store });
  await first.take(records(0, 10), 10, never);
  await first.settle(false);
  await disk.removeTree('/archive/clicks');
  const second = await worker(disk, { store: () => store });
  await second.take(records(10, 20), 20, never);
  assert.equal(await second.settle(false), 20);
});

void test('rejects a record whose path is too long or reserved, and keeps a routed topic in the archive', async () => {
  const disk = new SimulatedDisk();
  const directories = ['é'.repeat(128), Array(5).fill('x'.repeat(200)).join('/')];
  const writer = await worker(disk, { partitioner: ({ offset }) => directories[offset] ?? '' });
  const topics = ['clicks', 'clicks', '_moldau', '..', '../../etc'];
  const rejected: number[] = [];
  const routed = records(0, 5).map((record) => ({ ...record, topic: topics[record.offset]! }));
  await writer.take(routed, 5, ({ offset }) => void rejected.push(offset));
  assert.equal(await writer.settle(true), 5);
  assert.deepEqual(rejected, [0, 1, 2]);
  const names = (await disk.list('/archive')).map(({ name }) => name);
  assert.deepEqual(names.sort(), ['%2E.', '..%2F..%2Fetc', '_moldau']);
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
  const writer = await worker(new SimulatedDisk(), { formatOf: () => format, partitioner: () => '' });
  await writer.take(records(0, 9), 9, never);
  assert.equal(peak, 40 * 2 ** 20);
});

void test('rejects a commit file that names a path outside the archive', async () => {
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
    const store = new FolderStore(disk, '/archive');
    await store.claim(draft, Buffer.from('code'));
    await store.claim(`_moldau/clicks/0/${'0'.repeat(20)}.json`, Buffer.from(JSON.stringify(link)));
    await assert.rejects(worker(disk), /commit file .* is corrupt/, JSON.stringify(link));
  }
});
