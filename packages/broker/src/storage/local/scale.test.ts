// Counts the disk operations of a store with many partitions or frames.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  appendMany,
  DIRECTORY,
  KB,
  LocalLogFixture,
  range,
  readAll,
  RecordingObserver,
  TEST_CONFIG,
  TOPIC_ID,
} from '../../../test-support/storage/local-log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { readCheckpoint } from './checkpoint-file.ts';

const PARTITIONS = 600;
const idOf = (partition: number) => ({ topic: 'topic', topicId: TOPIC_ID, partition });

async function openAll(fixture: LocalLogFixture, config = TEST_CONFIG): Promise<PartitionLog[]> {
  const logs: PartitionLog[] = [];
  while (logs.length < PARTITIONS) logs.push(await fixture.open(logs.length, config));
  return logs;
}

const listDirectories = async (fixture: LocalLogFixture): Promise<string[]> =>
  (await fixture.names()).filter((name) => name.startsWith('topic-'));

it('flushes no small partition when together they exceed `flushBytes`, also after a crash', async () => {
  const fixture = await LocalLogFixture.start({ flushBytes: 16 * KB, manyPartitions: 10 });
  for (const log of await openAll(fixture)) appendMany(log, 1);
  await fixture.runFor(1000);
  await fixture.powerCut();
  assert.deepEqual(await listDirectories(fixture), []);
  for (const log of await openAll(fixture)) assert.deepEqual(await readAll(fixture, log), [0]);
});

it('flushes only the largest partitions during a recovery that exceeds its memory', async () => {
  const config = {
    flushBytes: 4096 * KB,
    manyPartitions: 10,
    directMinBytes: Infinity,
    walFileBytes: 4096 * KB,
  };
  const fixture = await LocalLogFixture.start(config);
  const logs = await openAll(fixture);
  for (const log of logs) {
    appendMany(log, 1);
    appendMany(logs[7]!, 1, { size: 2 * KB });
    await fixture.runFor();
  }
  fixture.configure({ flushBytes: 16 * KB });
  await fixture.powerCut();
  assert.deepEqual(await listDirectories(fixture), ['topic-7']);
  for (const [partition, log] of (await openAll(fixture)).entries())
    assert.deepEqual(await readAll(fixture, log), range(0, partition === 7 ? PARTITIONS + 1 : 1));
});

it('reads many small frames with few calls', async () => {
  const fixture = await LocalLogFixture.start({ walFileBytes: 4096 * KB });
  const log = await fixture.open();
  while (log.endOffset < 500) {
    appendMany(log, 1);
    await fixture.runFor();
  }
  fixture.calls.length = 0;
  await fixture.kill();
  assert(fixture.count('read ') < 30, `${fixture.count('read ')} reads`);
  assert.equal((await fixture.open()).endOffset, 500);
});

it('opens a log without I/O if the checkpoint has its producer snapshot', async () => {
  const fixture = await LocalLogFixture.start();
  for (const [partition, snapshot] of ['small', 'large'.repeat(200)].entries()) {
    appendMany(await fixture.open(partition), 3);
    fixture.observers[partition]!.snapshot = Buffer.from(snapshot);
  }
  await fixture.reopen();
  fixture.calls.length = 0;
  const observer = new RecordingObserver();
  assert.equal(fixture.store.openNow(idOf(0), TEST_CONFIG, observer)?.endOffset, 3);
  assert.deepEqual([observer.events, fixture.calls], [['restore small at 3'], []]);
  assert.deepEqual(
    [0, 1, 2].map((partition) => fixture.store.canOpenNow(idOf(partition))),
    [false, false, true],
  );
  assert.equal(fixture.store.canOpenNow({ ...idOf(2), topicId: 'A'.repeat(22) }), false);
});

it('writes a large checkpoint in slices', async () => {
  const fixture = await LocalLogFixture.start({ closeTimeoutMs: Infinity });
  for (const log of await openAll(fixture)) appendMany(log, 2);
  await fixture.reopen();
  const checkpoint = await fixture.run(readCheckpoint(fixture.disk, DIRECTORY));
  assert.deepEqual(
    checkpoint!.partitions.map(({ id }) => id.partition),
    range(0, PARTITIONS),
  );
  const lines = range(0, PARTITIONS).map((partition) => `topic ${partition} 2\n`);
  assert.equal(
    String(await fixture.content('recovery-point-offset-checkpoint')),
    `0\n${PARTITIONS}\n${lines.join('')}`,
  );
});

it('deletes the expired segments of many partitions with few concurrent calls and checkpoints', async () => {
  const fixture = await LocalLogFixture.start({ closeTimeoutMs: Infinity, retentionCheckIntervalMs: 60_000 });
  for (const log of await openAll(fixture)) appendMany(log, 1);
  await fixture.reopen();
  const logs = await openAll(fixture, { ...TEST_CONFIG, retentionMs: 1 });
  let [running, concurrency] = [0, 0];
  const exists = fixture.disk.exists.bind(fixture.disk);
  fixture.disk.exists = (path) => {
    concurrency = Math.max(concurrency, ++running);
    return exists(path).finally(() => running--);
  };
  fixture.calls.length = 0;
  await fixture.runFor(100_000);
  assert(logs.every((log) => log.startOffset === 1 && log.sizeInBytes === 0));
  assert(concurrency <= 8, `${concurrency} concurrent calls`);
  assert(fixture.count(`rename ${DIRECTORY}/checkpoint`) < PARTITIONS / 20);
});

it('holds fewer bytes of small batches than of large ones', async () => {
  const fixture = await LocalLogFixture.start({ flushBytes: 0, tailMaxBytes: 100 * KB });
  const log = await fixture.open();
  while (log.endOffset < 600) {
    appendMany(log, 5, { size: 100 });
    await fixture.runFor(20);
  }
  assert.equal(fixture.store.memoryUse.tails, 100 * 100);
  assert.deepEqual(await readAll(fixture, log), range(0, 600));
});
