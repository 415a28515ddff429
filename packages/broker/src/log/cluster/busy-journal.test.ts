// Materialization covers only the journal entries that existed when it started, so it finishes even under
// constant writes.
import assert from 'node:assert/strict';
import test from 'node:test';

import { appendMany } from '../log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { ClusterWorld } from './shared-log-fixture.ts';

const BUSY_MS = 3000;

/** Appends continuously for BUSY_MS. The returned function reports whether it is still appending. */
function keepWriting({ scheduler: { clock } }: ClusterWorld, log: PartitionLog): () => boolean {
  const endMs = clock.monotonic() + BUSY_MS;
  const goesOn = (): boolean => clock.monotonic() < endMs;
  const write = (): void => {
    appendMany(log, 1);
    if (goesOn()) clock.setTimer(1, write);
  };
  write();
  return goesOn;
}

test('failover completes while other brokers write continuously', async () => {
  const world = new ClusterWorld();
  appendMany(await world.start().lead(0), 3);
  const others = [await world.start().lead(1), await world.start().lead(2), await world.start().lead(3)];
  const writers = others.map((log) => keepWriting(world, log));
  await world.settle();
  assert.equal((await world.start().lead(0, 1)).durableEndOffset, 3);
  assert.ok(writers.every((goesOn) => goesOn()));
});

test('a writer resumes materializing from memory after another process has materialized its commits', async (t) => {
  const world = new ClusterWorld({ mergeIntervalMs: 200 });
  keepWriting(world, await world.start().lead(0));
  await world.settle(100);
  await world.emptyJournal();
  await world.settle(1000);
  const readBack = t.mock.method(world.sequencer, 'journal').mock;
  await world.settle(1000);
  assert.equal(readBack.callCount(), 0);
});
