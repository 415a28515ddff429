import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedClock } from '@moldau/runtime/simulated';
import { STALL_AFTER_MS } from '../runtime/task-scope.ts';
import { OffsetCommitter, type OffsetCommitterOptions } from './offset-committer.ts';
import type { PartitionPipeline } from './partition-pipeline.ts';
import type { SinkConfig } from './sink-config.ts';

const INTERVAL_MS = 5000;
const place = (partition: number) => ({ topic: 'clicks', partition });

/** The consumer has read the partitions 0 to 2 up to offset 50. A commit is a list of `partition@offset`. */
function setUp(reset = 'earliest') {
  const clock = new SimulatedClock();
  const state = { commits: [] as string[][], failures: [] as string[], isDown: false, wasReset: false };
  const consumer = {
    assignment: [0, 1, 2].map(place),
    paused: [place(2)],
    position: () => 50,
    seek() {},
    async commit(offsets: readonly { partition: number; offset: number }[]) {
      if (state.isDown) throw new Error('no coordinator');
      state.commits.push(offsets.map(({ partition, offset }) => `${partition}@${offset}`));
    },
  };
  const committer = new OffsetCommitter({
    consumer: consumer as unknown as OffsetCommitterOptions['consumer'],
    clock,
    config: { 'offset.flush.interval.ms': INTERVAL_MS, 'auto.offset.reset': reset } as SinkConfig,
    storesOffsets: false,
    refills: undefined,
    backup: { expiredOffset: () => 7, wasReset: async () => state.wasReset, onAssigned() {}, onCommit() {} },
    onFailure: ({ message }) => state.failures.push(message),
  });
  const tick = (ms: number, ...pipelines: PartitionPipeline[]): Promise<void> => {
    clock.advance(ms);
    return committer.commitIfDue(pipelines);
  };
  return { clock, state, committer, tick };
}

function pipeline(partition: number, durable: number, signal = new AbortController().signal) {
  const position = { offset: durable, topicId: undefined, marks: [] };
  const fields = { partition: { ...place(partition), signal }, durable, committed: 0, position };
  return fields as unknown as PartitionPipeline;
}

test('commits an advanced offset once, and omits a revoked partition', async () => {
  const { state, committer } = setUp();
  const pipelines = [pipeline(0, 5), pipeline(1, 0), pipeline(2, 9, AbortSignal.abort())];
  await committer.commit(pipelines);
  await committer.commit(pipelines);
  assert.deepEqual(state.commits, [['0@5']]);
});

test('commits an offset that became durable during the previous commit', async () => {
  const { state, committer } = setUp();
  const busy = pipeline(0, 5);
  const committing = committer.commit([busy]);
  Object.assign(busy, pipeline(0, 8));
  await committing;
  await committer.commit([busy]);
  assert.deepEqual(state.commits, [['0@5'], ['0@8']]);
});

test('splits the commit of many partitions, and omits none', async () => {
  const { state, committer } = setUp();
  await committer.commit(Array.from({ length: 1001 }, (_, partition) => pipeline(partition, 1)));
  assert.deepEqual([state.commits[0]!.length, state.commits[1]], [1000, ['1000@1']]);
});

test('commits once in each offset.flush.interval.ms', async () => {
  const { state, tick } = setUp();
  await tick(INTERVAL_MS, pipeline(0, 1));
  await tick(INTERVAL_MS - 1, pipeline(0, 2));
  await tick(1, pipeline(0, 3));
  assert.deepEqual(state.commits, [['0@1'], ['0@3']]);
});

test('repeats a failed commit, and is stalled while the failure persists', async () => {
  const { state, committer, tick } = setUp();
  const waiting = pipeline(0, 5);
  state.isDown = true;
  await tick(INTERVAL_MS, waiting);
  assert.equal(committer.stallReason, undefined);
  await tick(STALL_AFTER_MS, waiting);
  assert.equal(committer.stallReason, 'offset commits are failing: no coordinator');
  state.isDown = false;
  await tick(INTERVAL_MS, waiting);
  assert.deepEqual([state.commits, committer.stallReason], [[['0@5']], undefined]);
});

test("with latest, commits the consumer's position only if no record of the partition is pending", async () => {
  const { state, committer } = setUp('latest');
  for (const partition of [0, 1, 2]) committer.onReset(place(partition));
  committer.onBatch(place(1));
  await committer.commit([]);
  assert.deepEqual(state.commits, [['0@50']]);
});

test('does not restore an offset that is missing too early to have expired', () => {
  const { clock, committer } = setUp();
  assert.equal(committer.restore(place(0)), false);
  clock.advance(60_000);
  assert.equal(committer.restore(place(0)), true);
});

test('fails instead of committing a restored offset if the sink has been reset', async () => {
  const { clock, state, committer } = setUp();
  clock.advance(60_000);
  committer.restore(place(0));
  state.wasReset = true;
  await committer.commit([pipeline(0, 9)]);
  assert.deepEqual(state.commits, []);
  assert.match(state.failures.join(), /were reset/);
});
