import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY_MS } from '@moldau/archive-format/archive-table';
import { click, MemoryTable } from '@moldau/archive-format/test-support/memory-table';
import { hours, minutes, sleep } from '@moldau/primitives';
import { SimulatedScheduler } from '@moldau/runtime/simulated';
import { writeAndFlush } from '../../test-support/open-sink.ts';
import {
  clickRecord,
  feed,
  openArchiveSink,
  put,
  startWriter,
} from '../../test-support/simulated-archive.ts';
import { digestKey, ErasedKeys } from '../toolkit/erased-keys.ts';
import type { ArchiveSink } from './archive-sink.ts';

function simulate(name: string, body: (f: MemoryTable) => Promise<void>): void {
  void test(name, async () => {
    const f = new MemoryTable();
    await new SimulatedScheduler(f).run(body(f), { limitMs: 100 * DAY_MS });
  });
}

const countFiles = async (f: MemoryTable): Promise<number> => (await (await f.load()).listFiles()).length;

simulate('commits all partitions of a topic in one file after a minute', async (f) => {
  const sink = openArchiveSink(f);
  const writers = [await startWriter(sink, 0), await startWriter(sink, 1)];
  const flush = (): Promise<number[]> => Promise.all(writers.map((writer) => writer.flush(false)));
  for (const [partition, writer] of writers.entries()) await put(writer, [clickRecord(partition, 0, 5)]);
  await flush();
  await sleep(f.clock, 59_000);
  assert.deepEqual(await flush(), [0, 0]);
  await sleep(f.clock, 1000);
  assert.deepEqual(await flush(), [1, 1]);
  assert.equal(await countFiles(f), 1);
});

simulate('commits early when its rows take too much memory', async (f) => {
  const writer = await startWriter(openArchiveSink(f));
  const bytes = { key: Buffer.alloc(1_000_000, 'k'), value: null };
  for (let offset = 0; offset < 10; offset++) {
    await put(writer, [{ ...clickRecord(0, offset, 5), bytes }]);
    await writer.flush(false);
  }
  assert.equal(writer.position, 6);
});

simulate('rewinds a writer whose table was lost, so that the runtime fills the new one', async (f) => {
  const sink = openArchiveSink(f);
  const writer = await startWriter(sink);
  await feed(f.clock, [writer], { steps: 1, stepMs: 1, perStep: 3 });
  await f.store.remove([...f.store.files().keys()]);
  await put(writer, [clickRecord(0, 3, 5)]);
  await assert.rejects(writer.flush(true), { name: 'RewindError' });
  assert.equal((await startWriter(sink)).position, 0);
  assert.deepEqual(await f.listOffsets(), []);
});

simulate('warns of records that it could not read', async (f) => {
  const sink = openArchiveSink(f);
  await feed(f.clock, [await startWriter(sink)], { steps: 1, stepMs: 1, perStep: 3 });
  const writer = await startWriter(sink, 0, 10);
  await put(writer, [clickRecord(0, 10, 5)]);
  await writer.flush(true);
  assert.match(sink.findWarning()!, /lacks records within the offsets 3 to 9 of clicks-0\./);
});

simulate(
  'removes the days that are older than the retention, but not after a jump of the clock',
  async (f) => {
    const writer = await startWriter(
      openArchiveSink(f, { retention: { connector: 'backup', ms: 2 * DAY_MS } }),
    );
    await feed(f.clock, [writer], { steps: 20, stepMs: hours(6), perStep: 1 });
    await sleep(f.clock, hours(2));
    const sinceMs = Math.floor(f.clock.now() / DAY_MS - 2) * DAY_MS;
    const offsets = await f.listOffsets();
    assert.equal((await f.load()).retainedSinceMs, sinceMs);
    assert.deepEqual(await f.listOffsets({ min: 0, max: sinceMs - 1 }), []);
    assert.ok(offsets.length >= 7 && offsets.length <= 12, offsets.join());
    f.clock.jump(1000 * DAY_MS);
    await sleep(f.clock, hours(2));
    assert.deepEqual((await f.listOffsets()).slice(-3), [17, 18, 19]);
  },
);

simulate('lets only its own connector shorten the retention of a table', async (f) => {
  async function maintain(connector: string, ms: number): Promise<[number, string | undefined]> {
    const sink = openArchiveSink(f, { retention: { connector, ms } });
    await startWriter(sink);
    await sleep(f.clock, minutes(2));
    await sink.close();
    return [await countFiles(f), sink.findWarning()?.match(/belongs to the connector \w+/)?.[0]];
  }
  await f.append(...[2, 4, 6].map((age) => click(age, f.clock.now() - age * DAY_MS)));
  assert.deepEqual(await maintain('backup', -1), [3, undefined]);
  assert.deepEqual(await maintain('other', DAY_MS), [3, 'belongs to the connector backup']);
  assert.deepEqual(await maintain('backup', 5 * DAY_MS), [2, undefined]);
  assert.deepEqual(await maintain('other', 3 * DAY_MS), [2, 'belongs to the connector backup']);
  await sleep(f.clock, 2 * DAY_MS);
  assert.deepEqual(await maintain('renamed', 5 * DAY_MS), [1, undefined]);
});

simulate('names a damaged file, deletes nothing of its day, and continues with the others', async (f) => {
  const sink = openArchiveSink(f);
  const writer = await startWriter(sink);
  for (let offset = 0; offset < 4; offset++) {
    await put(writer, [clickRecord(0, offset, (offset % 2) * DAY_MS)]);
    await writer.flush(true);
  }
  const day = f.store.files('clicks/data/1970-01-01');
  const [path, content] = [...day][0]!;
  await f.store.write(path, content.with(9, content[9]! ^ 1));
  await sleep(f.clock, hours(2));
  assert.ok(sink.findWarning()!.includes(`${path} is damaged`));
  assert.deepEqual([...f.store.files('clicks/data/1970-01-01').keys()], [...day.keys()]);
  assert.equal(await countFiles(f), 3);
  await f.store.write(path, content);
  await sleep(f.clock, minutes(10));
  assert.deepEqual([sink.findWarning(), await countFiles(f)], [undefined, 2]);
  assert.deepEqual(await f.listOffsets(), [0, 1, 2, 3]);
});

simulate('merges a backfill of many days in a few commits', async (f) => {
  const writer = await startWriter(openArchiveSink(f));
  for (const first of [0, 150]) {
    await put(
      writer,
      Array.from({ length: 150 }, (_, day) => clickRecord(0, first + day, day * DAY_MS)),
    );
    await writer.flush(true);
  }
  const { sequence } = await f.load();
  await sleep(f.clock, minutes(2));
  assert.deepEqual([await countFiles(f), (await f.load()).sequence], [150, sequence + 2]);
});

simulate('rejects only the record whose timestamp is in nanoseconds', async (f) => {
  const writer = await startWriter(openArchiveSink(f));
  const records = [1.8e18, 8.64e15].map((timestamp, offset) => clickRecord(0, offset, timestamp));
  assert.deepEqual(await writeAndFlush(writer, records), [
    "0: The record's timestamp 1800000000000000000 is not a date in milliseconds.",
  ]);
  assert.deepEqual(await f.listOffsets(), [1]);
});

simulate("another partition's commit does not pass a record whose dead letter is pending", async (f) => {
  const sink = openArchiveSink(f);
  const [waiting, other] = [await startWriter(sink, 0), await startWriter(sink, 1)];
  const commitOther = async (): Promise<void> => {
    await put(other, [clickRecord(1, 0, 5)]);
    await other.flush(true);
  };
  await waiting.put([clickRecord(0, 0, 1.8e18)], 1, () => {}, commitOther);
  assert.deepEqual([waiting.position, other.position], [0, 1]);
});

simulate('a former owner cannot commit after a claim, although the new one has no record', async (f) => {
  const former = await startWriter(openArchiveSink(f));
  const ownership = { claim: () => 'claimed', verify: async () => {} };
  await openArchiveSink(f).openPartition({ topic: 'clicks', partition: 0 }, AbortSignal.any([]), ownership);
  await put(former, [clickRecord(0, 0, 5)]);
  await assert.rejects(former.flush(true), { name: 'RewindError' });
  assert.deepEqual(await f.listOffsets(), []);
});

simulate('no commit stores the rows of a discarded writer', async (f) => {
  const sink = openArchiveSink(f);
  const [discarded, other] = [await startWriter(sink, 0), await startWriter(sink, 1)];
  await put(discarded, [clickRecord(0, 7, 5)]);
  await discarded.discard();
  await writeAndFlush(other, [clickRecord(1, 0, 5)]);
  assert.deepEqual(await f.listOffsets(), [0]);
});

/** Erases the records of the keys up to the time 5. */
function erase(sink: ArchiveSink, ...names: string[]): Promise<undefined> {
  const due = new Map(names.map((name) => [digestKey('clicks', Buffer.from(name)), 5]));
  const progress = { signal: AbortSignal.any([]), onProgress() {} };
  return sink.erase({
    topic: 'clicks',
    routedTopic: '',
    keys: new ErasedKeys('clicks', due),
    due,
    ...progress,
  });
}

simulate('erases a row of a later commit, and checks the earlier files again for a new key', async (f) => {
  const sink = openArchiveSink(f);
  const writer = await startWriter(sink);
  const store = (offset: number, key: string) =>
    writeAndFlush(writer, [{ ...clickRecord(0, offset, 5), bytes: { key: Buffer.from(key), value: null } }]);
  await store(0, 'bob');
  await store(1, 'eve');
  await erase(sink, 'ada');
  await store(2, 'ada');
  await erase(sink, 'ada');
  assert.deepEqual(await f.listOffsets(), [0, 1]);
  await erase(sink, 'ada', 'bob');
  assert.deepEqual(await f.listOffsets(), [1]);
});

simulate('an erasure creates no table', async (f) => {
  await erase(openArchiveSink(f), 'ada');
  assert.equal(f.store.files().size, 0);
});
