import assert from 'node:assert/strict';
import test from 'node:test';
import { overrideLimits } from '@moldau/primitives';

import {
  RecordingObserver,
  appendMany,
  range,
  sliceBaseOffsets,
  TOPIC_ID,
} from '../../../test-support/storage/log-fixture.ts';
import { ClusterFixture, partitionId } from '../../../test-support/storage/cluster/cluster-fixture.ts';

test('replays each batch once if the leader appends while the follower is opening the partition', async (t) => {
  const fixture = new ClusterFixture();
  const leaderLog = await fixture.start().lead(0);
  appendMany(leaderLog, 1);
  await fixture.runFor();
  await fixture.materializeJournal();
  const leaderAdvanced = Promise.withResolvers<void>();
  const rows = fixture.sequencer.rowsOfMany.bind(fixture.sequencer);
  t.mock.method(fixture.sequencer, 'rowsOfMany', (...args: Parameters<typeof rows>) =>
    leaderAdvanced.promise.then(() => rows(...args)),
  );
  const { followed } = fixture.start().store;
  const observer = new RecordingObserver();
  const opening = followed.open(partitionId(0), observer);
  await fixture.runFor(100);
  appendMany(leaderLog, 1);
  await fixture.runFor();
  await fixture.materializeJournal();
  leaderAdvanced.resolve();
  await fixture.run(followed.catchUp([(await fixture.run(opening))!]));
  assert.deepEqual(observer.drainEvents(), ['restore nothing at 0', 'replay 0', 'replay 1', 'durable 2']);
});

test('opens and follows many partitions with a few queries, and materializes nothing', async (t) => {
  const fixture = new ClusterFixture({ inlineMaxBytes: 1 });
  const leader = fixture.start();
  const led = [];
  for (const partition of range(0, 100)) led.push(await leader.lead(partition));
  for (const log of led) appendMany(log, 1, { size: 10_000 });
  await fixture.runFor(500);
  const queries = (['describe', 'follow', 'materialize', 'readJournalBytes', 'rowsOfMany'] as const).map(
    (name) => t.mock.method(fixture.sequencer, name).mock,
  );
  const { followed } = fixture.start().store;
  const logs = await fixture.run(
    Promise.all(led.map(async ({ id }) => (await followed.open(id, new RecordingObserver()))!)),
  );
  assert.deepEqual(await fixture.run(followed.catchUp(logs)), []);
  assert.ok(logs.every(({ endOffset }) => endOffset === 1));
  assert.deepEqual(
    queries.map((query) => query.callCount()),
    [1, 1, 0, 0, 0],
  );
  assert.equal(fixture.objects.requests.get, 1);
});

/** Opens a follower while offsets 0 to 2 are in the journal, and the snapshot is at offset 2. */
async function openAfterSnapshot() {
  const fixture = new ClusterFixture({ snapshotBytes: 1 });
  const leaderLog = await fixture.start().lead(0);
  appendMany(leaderLog, 2);
  await fixture.runFor(1100);
  appendMany(leaderLog, 1);
  await fixture.runFor();
  const { followed } = fixture.start().store;
  const observer = new RecordingObserver();
  const log = (await fixture.run(followed.open(partitionId(0), observer)))!;
  return { fixture, log, observer, catchUp: () => fixture.run(followed.catchUp([log])) };
}

test('serves but does not replay the journal entries that the snapshot covers', async () => {
  const { fixture, log, observer, catchUp } = await openAfterSnapshot();
  assert.deepEqual(await catchUp(), []);
  assert.deepEqual(observer.drainEvents().slice(1), ['replay 2', 'durable 3']);
  const read = log.read(0, { maxBytes: 1000, atLeastOneBatch: true, upToOffset: 2 });
  assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(read))), [0, 1]);
});

test('returns a new log if a failover hides the journal entries before its snapshot', async () => {
  const { fixture, catchUp } = await openAfterSnapshot();
  await fixture.sequencer.assign('next', [{ topicId: TOPIC_ID, partition: 0, leaderEpoch: 0 }]);
  assert.equal((await catchUp()).length, 1);
});

test("keeps serving the previous leader's journal entries if it adds a partition during a failover", async () => {
  const fixture = new ClusterFixture();
  const leader = fixture.start();
  appendMany(await leader.lead(0), 2);
  await leader.lead(1);
  await fixture.runFor();
  const { followed } = fixture.start().store;
  const log = (await fixture.run(followed.open(partitionId(0), new RecordingObserver())))!;
  await fixture.run(followed.catchUp([log]));
  const moved = [0, 1].map((partition) => ({ topicId: TOPIC_ID, partition, leaderEpoch: 0 }));
  await fixture.sequencer.assign('next', moved);
  const added = (await fixture.run(followed.open(partitionId(1), new RecordingObserver())))!;
  assert.deepEqual(await fixture.run(followed.catchUp([log, added])), []);
  // Drop the cached batches, so that the read looks up its rows.
  followed.close(log);
  const read = log.read(0, { maxBytes: 1000, atLeastOneBatch: true, upToOffset: 2 });
  assert.deepEqual(sliceBaseOffsets(await fixture.run(Promise.resolve(read))), [0, 1]);
});

/** Returns a follower of a leader that has written offsets 0 and 1 in epoch 0, and 2 and 3 in epoch 1. */
async function follow() {
  const fixture = new ClusterFixture();
  appendMany(await fixture.start().lead(0), 2);
  await fixture.runFor();
  const leaderLog = await fixture.start().lead(0, 1);
  const { followed } = fixture.start().store;
  const observer = new RecordingObserver();
  const log = (await fixture.run(followed.open(partitionId(0), observer)))!;
  appendMany(leaderLog, 2, { epoch: 1 });
  await fixture.runFor();
  const catchUp = async (): Promise<boolean> => (await fixture.run(followed.catchUp([log]))).length === 0;
  assert.ok(await catchUp());
  observer.drainEvents();
  return { fixture, leaderLog, log, observer, catchUp };
}

test("follows the leader's start offset, and serves nothing outside its log", async () => {
  const { fixture, leaderLog, log, observer, catchUp } = await follow();
  assert.deepEqual([log.latestEpoch, log.endOffsetForEpoch(0)], [1, { epoch: 0, endOffset: 2 }]);
  await fixture.run(leaderLog.deleteBefore(3));
  assert.ok((await catchUp()) && (await catchUp()));
  assert.deepEqual(observer.drainEvents(), ['start 3']);
  assert.deepEqual(log.epochs.entries, [{ epoch: 1, startOffset: 3 }]);
  const limits = { maxBytes: 1000, atLeastOneBatch: true, upToOffset: Infinity };
  const reads = [2, 3, 4].map(async (offset) => sliceBaseOffsets(await log.read(offset, limits)));
  assert.deepEqual(await fixture.run(Promise.all(reads)), [[], [3], []]);
});

test('returns a log whose topic was deleted, or that holds too many aborted transactions', async () => {
  const { fixture, log, catchUp } = await follow();
  log.recordAborted({ producerId: 1, firstOffset: 0, lastOffset: 1, lastStableOffset: 2 });
  for (const limit of [1, 0]) {
    using _limits = overrideLimits(({ name, usual }) =>
      name === 'cluster.followed-aborted' ? limit : usual,
    );
    assert.equal(await catchUp(), limit === 1);
  }
  fixture.sequencer.remove(TOPIC_ID, 0);
  assert.equal(await catchUp(), false);
});

test('rejects every operation that only a leader can perform', async () => {
  const { log } = await follow();
  const writes = ['append', 'importBatches', 'deleteBefore', 'applyRetention', 'compact'] as const;
  for (const name of [...writes, 'findByTimestamp', 'findMaxTimestamp'] as const)
    await assert.rejects(async () => log[name](), { code: 'FENCED' }, name);
});
