// Tier: slow, because it takes many seconds.
// Counts the disk operations of a store with many partitions or frames.
import assert from 'node:assert/strict';
import { it } from 'node:test';
import {
  appendMany,
  batchAt,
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
  assert(fixture.store.memoryUse.tails < 25 * KB);
  assert.deepEqual(await readAll(fixture, log), range(0, 600));
});

it('counts the whole buffer that a small batch keeps in memory', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  while (log.endOffset < 200) {
    const batch = batchAt(log.endOffset, { size: 100 });
    const request = new Uint8Array(1024 * KB);
    request.set(batch.bytes);
    log.append([{ ...batch, bytes: request.subarray(0, 100) }]);
    await fixture.runFor(20);
    const heldRequests = fixture.store.memoryUse.tails / 100;
    assert(heldRequests <= 50, `${heldRequests} requests are in memory`);
  }
});

it('relieves the backpressure that the removal of partitions causes', async () => {
  const fixture = await LocalLogFixture.start({
    flushBytes: 16 * KB,
    pressureBytes: 32 * KB,
    manyPartitions: 0,
  });
  const [log] = await openAll(fixture);
  appendMany(log!, 100, { size: 2 * KB });
  await fixture.runFor(100);
  for (const partition of range(1, PARTITIONS)) await fixture.run(fixture.store.remove(idOf(partition)));
  await fixture.runFor(1000);
  assert.equal(fixture.store.pressure, false);
});

it('reserves enough space for the checkpoint of long names and large snapshots', async () => {
  const fixture = await LocalLogFixture.start({ reserveBytes: 32 * KB, closeTimeoutMs: Infinity });
  for (const partition of range(0, PARTITIONS)) {
    const observer = Object.assign(new RecordingObserver(), { snapshot: new Uint8Array(512) });
    const id = { ...idOf(partition), topic: 't'.repeat(240) };
    appendMany(await fixture.run(fixture.store.open(id, TEST_CONFIG, observer)), 1);
  }
  await fixture.reopen();
  assert((await fixture.content('reserve')).length > (await fixture.content('checkpoint')).length * 1.3);
});

it('copies the snapshot of an idle partition into a checkpoint that lacks it', async () => {
  const fixture = await LocalLogFixture.start({ inlineSnapshotBytes: 0 });
  appendMany(await fixture.open(0), 1);
  fixture.observers[0]!.snapshot = Buffer.from('producers');
  fixture.configure({ inlineSnapshotBytes: 512 });
  await fixture.reopen();
  assert.equal(fixture.store.canOpenNow(idOf(0)), false);
  await fixture.open(0);
  appendMany(await fixture.open(1), 1);
  await fixture.reopen();
  assert.equal(fixture.store.canOpenNow(idOf(0)), true);
});

it('changes no file after it has closed during a retention check', async () => {
  const fixture = await LocalLogFixture.start({ retentionCheckIntervalMs: 60_000 });
  for (const log of await openAll(fixture, { ...TEST_CONFIG, retentionMs: 1 })) appendMany(log, 1);
  await fixture.run(fixture.stallAt(/rename.*\.log/));
  await fixture.run(fixture.store.close());
  fixture.calls.length = 0;
  await fixture.runFor(100_000);
  assert.deepEqual(fixture.calls, []);
});

it('records the removals of many partitions with few checkpoints', async () => {
  const fixture = await LocalLogFixture.start({ manyPartitions: 10 });
  for (const log of await openAll(fixture)) appendMany(log, 1);
  for (const partition of range(0, 100)) await fixture.run(fixture.store.remove(idOf(partition)));
  await fixture.runFor(10_000);
  assert(fixture.count(`rename ${DIRECTORY}/checkpoint`) <= 2);
  assert.deepEqual(await listDirectories(fixture), []);
  await fixture.powerCut();
  assert.equal((await fixture.run(fixture.store.listPartitions())).length, PARTITIONS - 100);
});

/**
 * Appends to partition 0 as a producer does, and returns the most disk calls during which one append waited.
 */
async function findLongestWait(
  fixture: LocalLogFixture,
  log: PartitionLog,
  batches: number,
): Promise<number> {
  let longest = 0;
  for (let count = 0; count < batches; count++) {
    const before = fixture.calls.length;
    while (fixture.store.pressure) await fixture.runFor(1);
    appendMany(log, 1, { size: 8 * KB });
    while (log.durableEndOffset < log.endOffset) await fixture.runFor(1);
    longest = Math.max(longest, fixture.calls.length - before);
  }
  return longest;
}

it('does not make a busy partition wait for the flush of many others', async () => {
  const limits = {
    flushBytes: 32 * KB,
    pressureBytes: 64 * KB,
    manyPartitions: 0,
    tailBytesPerPartition: 220,
  };
  const fixture = await LocalLogFixture.start(limits);
  const logs = await openAll(fixture);
  for (const log of logs) appendMany(log, 1);
  assert((await findLongestWait(fixture, logs[0]!, 100)) < PARTITIONS);
  assert.deepEqual(await listDirectories(fixture), ['topic-0']);
});

for (const smallBatches of [1, 5])
  it(`flushes only busy partitions if each of the others has ${smallBatches} small batches`, async () => {
    const limits = { flushBytes: 64 * KB, pressureBytes: 128 * KB, manyPartitions: 0 };
    const fixture = await LocalLogFixture.start({ ...limits, tailBytesPerPartition: 220 * smallBatches });
    const logs = await openAll(fixture);
    for (let count = 0; count < smallBatches; count++) {
      for (const log of logs) appendMany(log, 1);
      await fixture.runFor(20);
    }
    // Each request has a large batch for partition 0 and a small one for partition 1.
    for (let count = 0; count < 300; count++) {
      while (fixture.store.pressure) await fixture.runFor(1);
      const large = batchAt(logs[0]!.endOffset, { size: 8 * KB });
      const small = batchAt(logs[1]!.endOffset);
      const memory = new Uint8Array(Buffer.concat([large.bytes, small.bytes]));
      logs[0]!.append([{ ...large, bytes: Buffer.from(memory.buffer, 0, large.bytes.length) }]);
      logs[1]!.append([{ ...small, bytes: Buffer.from(memory.buffer, large.bytes.length) }]);
      while (logs[0]!.durableEndOffset < logs[0]!.endOffset) await fixture.runFor(1);
    }
    assert((await listDirectories(fixture)).length < PARTITIONS / 10);
  });

it('does not pace the last commit before it closes', async () => {
  const wal = { walFileBytes: 64 * KB, walCheckpointBytes: 512 * KB, walMaxBytes: 2048 * KB };
  const limits = { manyPartitions: 1000, closeTimeoutMs: 0, directMaxPartitions: 0 };
  const fixture = await LocalLogFixture.start({ ...wal, ...limits });
  const logs = await openAll(fixture);
  for (const log of logs) appendMany(log, 1);
  while (fixture.count(`makeDirectory ${DIRECTORY}/topic-`) < 3) await findLongestWait(fixture, logs[0]!, 1);
  appendMany(logs[0]!, 100, { size: 8 * KB });
  while (logs[0]!.durableEndOffset < logs[0]!.endOffset) await fixture.runFor(1);
  appendMany(logs[1]!, 1);
  await fixture.run(fixture.store.close());
  assert((await listDirectories(fixture)).length < PARTITIONS / 10);
});

it('paces the commits during a checkpoint of many partitions', async () => {
  const wal = {
    walFileBytes: 64 * KB,
    walCheckpointBytes: 512 * KB,
    walMaxBytes: 2048 * KB,
    manyPartitions: 1000,
  };
  const fixture = await LocalLogFixture.start(wal);
  const logs = await openAll(fixture);
  for (const log of logs) appendMany(log, 1);
  const longest = await findLongestWait(fixture, logs[0]!, 400);
  assert.equal((await listDirectories(fixture)).length, PARTITIONS);
  assert(longest < PARTITIONS, `an append waited for ${longest} calls`);
});

it('does not wait for a flush of many partitions when it closes', async () => {
  const fixture = await LocalLogFixture.start({ flushBytes: KB, closeTimeoutMs: 0 });
  for (const log of await openAll(fixture)) appendMany(log, 1);
  await fixture.run(fixture.store.close());
  assert((await listDirectories(fixture)).length < PARTITIONS / 10);
  await fixture.powerCut();
  for (const log of await openAll(fixture)) assert.deepEqual(await readAll(fixture, log), [0]);
});
