// Removing a partition must resolve all of its pending appends.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  DIRECTORY,
  KB,
  LocalLogFixture,
  OTHER_TOPIC_ID,
  TEST_CONFIG,
  TOPIC_ID,
  appendMany,
  range,
  readAll,
} from '../../../test-support/storage/local-log-fixture.ts';
import type { LocalPartitionLog } from './partition/local-partition-log.ts';

const REMOVED = { topic: 'topic', topicId: TOPIC_ID, partition: 0 };

test('commits in-flight batches and discards later ones', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  appendMany(log, 2);
  // Wait until the first two batches are in flight. The third then waits for the next commit.
  await new Promise((resolve) => {
    fixture.onCall = () => resolve(undefined);
    void fixture.scheduler.runFor(0);
  });
  fixture.onCall = () => {};
  appendMany(log, 1);
  const startMoves = log.deleteBefore(0).then(() => 'moved');
  await fixture.run(fixture.store.remove(REMOVED));
  assert.equal(await startMoves, 'moved');
  const events = fixture.observers[0]!.drainEvents().filter((event) => /durable|discarded/.test(event));
  assert.deepEqual(events, ['durable 2', 'discarded 2 CLOSED']);
});

test('discards pending batches and a pending start offset change', async () => {
  const fixture = await LocalLogFixture.start();
  const log = await fixture.open();
  const other = await fixture.open(1);
  appendMany(log, 1);
  await fixture.runFor();
  fixture.observers[0]!.drainEvents();
  appendMany(log, 1);
  const moved = log.deleteBefore(1).then(
    () => 'moved',
    () => 'rejected',
  );
  appendMany(other, 1);
  await fixture.run(fixture.store.remove(REMOVED));
  assert.equal(await fixture.run(moved), 'rejected');
  const events = fixture.observers[0]!.drainEvents().filter((event) => /durable|discarded/.test(event));
  assert.deepEqual(events, ['discarded 1 CLOSED']);
  await fixture.runFor();
  assert.equal(other.durableEndOffset, 1, 'other partitions are unaffected');
  assert.deepEqual(fixture.fatal, []);
});

test('a shutdown writes no indexes for a partition that is being removed', async () => {
  const fixture = await LocalLogFixture.start();
  const log = (await fixture.open()) as LocalPartitionLog;
  appendMany(log, 20, { size: 1000 });
  await fixture.runFor(20);
  await fixture.run(log.flush());
  fixture.disk.faults.at(/^metadata list .*-delete/, 0, () => 100);
  const removed = fixture.store.remove(REMOVED);
  await fixture.runFor(20);
  await fixture.run(Promise.all([removed, fixture.store.close()]));
});

test('a partition whose removal has failed stays listed, so that the removal can be repeated', async () => {
  for (const restarts of [false, true]) {
    const fixture = await LocalLogFixture.start({ reserveBytes: 0 });
    appendMany(await fixture.open(), 2);
    await fixture.runFor(20);
    await fixture.reopen();
    appendMany(await fixture.open(), 2);
    await fixture.runFor(20);
    const fault = { operation: 'metadata', path: '/topic-0', code: 'NO_SPACE' } as const;
    fixture.disk.faults.at(/rename .*topic-0/, 0, () => (fixture.disk.faults.fail(fault), 0));
    await assert.rejects(fixture.run(fixture.store.remove(REMOVED)), { code: 'NO_SPACE' });
    if (restarts) {
      await fixture.reopen();
      assert.deepEqual(await readAll(fixture, await fixture.open()), range(0, 4));
    }
    assert.deepEqual(await fixture.run(fixture.store.listPartitions()), [REMOVED]);
    await fixture.run(fixture.store.remove(REMOVED));
    await fixture.powerCut();
    assert.deepEqual(await fixture.run(fixture.store.listPartitions()), []);
    assert.equal(await fixture.run(fixture.disk.exists(`${DIRECTORY}/topic-0`)), false);
  }
});

test('a slow scan of a removed partition does not delete the segments of its successor', async () => {
  const fixture = await LocalLogFixture.start();
  appendMany(await fixture.open(), 2);
  await fixture.runFor(20);
  await fixture.reopen();
  const removed = (await fixture.open()) as LocalPartitionLog;
  fixture.disk.faults.at(/^metadata list .*topic-0$/, 1, () => 200);
  const scan = removed.state.segments.load().catch(() => {});
  await fixture.runFor(5);
  await fixture.run(fixture.store.remove(REMOVED));
  const config = { ...TEST_CONFIG, segmentBytes: 1 };
  const successor = await fixture.open(0, config, OTHER_TOPIC_ID);
  for (let i = 0; i < 4; i++) appendMany(successor, 1);
  await fixture.runFor(20);
  await fixture.run((successor as LocalPartitionLog).flush());
  await fixture.run(scan);
  await fixture.reopen();
  assert.deepEqual(await readAll(fixture, await fixture.open(0, config, OTHER_TOPIC_ID)), range(0, 4));
});

test('the shutdown ends although a partition whose removal has failed keeps the WAL full', async () => {
  const limits = { walFileBytes: 16 * KB, walMaxBytes: 32 * KB, directMinBytes: Infinity };
  const fixture = await LocalLogFixture.start({ ...limits, reserveBytes: 0, diskFullProbeMs: 10 });
  const [removed, other] = [await fixture.open(), await fixture.open(1)];
  appendMany(removed, 2);
  await fixture.runFor(20);
  fixture.disk.faults.fail({ operation: 'metadata', path: '-delete', code: 'NO_SPACE' });
  await assert.rejects(fixture.run(fixture.store.remove(REMOVED)), { code: 'NO_SPACE' });
  await fixture.runFor(50);
  while (other.durableEndOffset === other.endOffset) {
    appendMany(other, 1, { size: 8 * KB });
    await fixture.runFor(50);
  }
  const acknowledged = range(0, other.durableEndOffset);
  await fixture.reopen();
  assert.deepEqual(await readAll(fixture, await fixture.open(1)), acknowledged);
  assert.deepEqual(fixture.fatal, []);
});
