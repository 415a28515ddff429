import assert from 'node:assert/strict';
import test from 'node:test';

import { RecordingObserver, appendMany } from '../../../test-support/storage/log-fixture.ts';
import { ClusterFixture, partitionId } from '../../../test-support/storage/cluster/cluster-fixture.ts';

test('replays each batch once if the leader appends while the follower is opening the partition', async (t) => {
  const fixture = new ClusterFixture();
  const leaderLog = await fixture.start().lead(0);
  appendMany(leaderLog, 1);
  await fixture.runFor();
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
