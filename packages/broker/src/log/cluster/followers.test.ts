import assert from 'node:assert/strict';
import test from 'node:test';

import { Witness, appendMany } from '../log-fixture.ts';
import { ClusterWorld, partitionId } from './shared-log-fixture.ts';

test('replays each batch once if the leader appends while the follower is opening the partition', async (t) => {
  const world = new ClusterWorld();
  const led = await world.start().lead(0);
  appendMany(led, 1);
  await world.settle();
  const goneOn = Promise.withResolvers<void>();
  const rows = world.sequencer.rows.bind(world.sequencer);
  t.mock.method(world.sequencer, 'rows', (...asked: Parameters<typeof rows>) =>
    goneOn.promise.then(() => rows(...asked)),
  );
  const { followed } = world.start().store;
  const witness = new Witness();
  const opening = followed.open(partitionId(0), witness);
  await world.settle(100);
  appendMany(led, 1);
  await world.settle();
  await world.emptyJournal();
  goneOn.resolve();
  await world.run(followed.catchUp([(await world.run(opening))!]));
  assert.deepEqual(witness.take(), ['restore nothing at 0', 'replay 0', 'replay 1', 'durable 2']);
});
