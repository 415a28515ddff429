import assert from 'node:assert/strict';
import { test } from 'node:test';
import { sleep } from '@moldau/primitives';
import { MemoryCluster } from '../../test-support/memory-cluster.ts';
import { FetchLimits } from './fetch-limits.ts';

test('allows 16 long polls for each client, and another when one has ended', async () => {
  const cluster = new MemoryCluster();
  const poll = (ms: number) => FetchLimits.of(cluster.kafka).tryLongPoll(() => sleep(cluster.clock, ms));
  const polls = Array.from({ length: 17 }, (_, index) => poll(index + 1));
  assert.equal(polls.indexOf(undefined), 16);
  await cluster.run(polls[0]!);
  assert.deepEqual([poll(1) !== undefined, poll(1)], [true, undefined]);
});

test('runs four tasks of each kind at a time', async () => {
  const cluster = new MemoryCluster();
  const limits = FetchLimits.of(cluster.kafka);
  let started = 0;
  for (const kind of ['fetch', 'decompress'])
    for (let index = 0; index < 50; index++)
      void limits.inLane(kind, `topic${index}`, () => new Promise(() => started++));
  await cluster.runFor(1);
  assert.equal(started, 8);
});
