// Materialization covers only the journal entries that existed when it started, so it finishes even under
// constant writes.
import assert from 'node:assert/strict';
import test from 'node:test';

import { appendMany } from '../../../test-support/storage/log-fixture.ts';
import type { PartitionLog } from '../partition-log.ts';
import { ClusterFixture } from '../../../test-support/storage/cluster/cluster-fixture.ts';

const BUSY_MS = 3000;

/** Appends continuously for BUSY_MS. The returned function reports whether it is still appending. */
function keepWriting({ scheduler: { clock } }: ClusterFixture, log: PartitionLog): () => boolean {
  const endMs = clock.monotonic() + BUSY_MS;
  const isWriting = (): boolean => clock.monotonic() < endMs;
  const write = (): void => {
    appendMany(log, 1);
    if (isWriting()) clock.setTimer(1, write);
  };
  write();
  return isWriting;
}

test('failover completes while other brokers write continuously', async () => {
  const fixture = new ClusterFixture();
  appendMany(await fixture.start().lead(0), 3);
  const others = [
    await fixture.start().lead(1),
    await fixture.start().lead(2),
    await fixture.start().lead(3),
  ];
  const writers = others.map((log) => keepWriting(fixture, log));
  await fixture.runFor();
  assert.equal((await fixture.start().lead(0, 1)).durableEndOffset, 3);
  assert.ok(writers.every((isWriting) => isWriting()));
});

test('a writer resumes materializing from memory after another process has materialized its commits', async (t) => {
  const fixture = new ClusterFixture({ mergeIntervalMs: 200 });
  keepWriting(fixture, await fixture.start().lead(0));
  await fixture.runFor(100);
  await fixture.materializeJournal();
  await fixture.runFor(1000);
  const readBack = t.mock.method(fixture.sequencer, 'journal').mock;
  await fixture.runFor(1000);
  assert.equal(readBack.callCount(), 0);
});
