import assert from 'node:assert/strict';
import { test } from 'node:test';
import { batchLeaderEpoch } from '@moldau/protocol/records';
import { recordsIn, testBatch } from '../../test-support/batches.ts';
import { LocalLogFixture, TOPIC_ID } from '../../test-support/storage/local-log-fixture.ts';
import { buildTopicConfig } from '../config/topic-config.ts';
import { Partition } from '../partition/partition.ts';
import type { LocalPartitionLog } from '../storage/local/partition/local-partition-log.ts';
import { LogError } from '../storage/partition-log.ts';
import { appendBatch, findJunction, flush, joinLogs, type JoinTarget } from './join-logs.ts';

/** Creates a topic with the records `a` and `b` in epoch 5, and a successor with `c` to `e` in epoch 0. */
async function createLogs() {
  const fixture = await LocalLogFixture.start();
  const create = async (index: number, leaderEpoch: number, ...batches: string[][]): Promise<JoinTarget> => {
    const id = { topic: 'topic', topicId: TOPIC_ID, partition: index };
    const partition = new Partition(id, buildTopicConfig(new Map(), []), fixture.scheduler.clock);
    partition.attach(await fixture.run(fixture.store.open(id, partition.config.log, partition)));
    const target = { partition, leaderEpoch, endOffset: 0 };
    for (const values of batches) appendBatch(target, testBatch(values, { leaderEpoch }), target.endOffset);
    await fixture.run(flush(target));
    return target;
  };
  const target = await create(0, 5, ['a', 'b']);
  const { partition: successor } = await create(1, 0, ['c', 'd'], ['e']);
  const read = async (): Promise<string> => {
    const limits = { maxBytes: 2 ** 20, atLeastOneBatch: true, upToOffset: Infinity };
    const { buffers } = await fixture.run(Promise.resolve(target.partition.read(0, limits)));
    return recordsIn(buffers)
      .map(({ value, offset }) => `${value}${offset}`)
      .join(' ');
  };
  return { fixture, target, successor, read };
}

test('continues an interrupted copy after the last batch of the target', async () => {
  const { fixture, target, successor, read } = await createLogs();
  const junction = await fixture.run(findJunction(target.partition, successor));
  appendBatch(target, testBatch(['c', 'd']), junction.shift);
  await fixture.run(joinLogs(target, successor, junction));
  assert.equal(await read(), 'a0 b1 c2 d3 e4');
});

for (const [startOffset, expected] of [
  [1, 'a0 b1 c2 d3 e4'],
  [2, 'a0 b1 e2'],
] as const)
  test(`appends whole batches without a gap if the successor starts at offset ${startOffset}`, async () => {
    const { fixture, target, successor, read } = await createLogs();
    await fixture.run(successor.log.deleteBefore(startOffset));
    await fixture.run(
      joinLogs(target, successor, await fixture.run(findJunction(target.partition, successor))),
    );
    assert.equal(await read(), expected);
  });

test('never lowers the leader epoch, which consumers would take for a truncation', async () => {
  const { target } = await createLogs();
  const batch = testBatch(['c'], { leaderEpoch: 0 });
  appendBatch(target, batch, 2);
  assert.equal(batchLeaderEpoch(batch, 0), 5);
});

test('fails instead of continuing after a gap if a commit is lost', async () => {
  const { fixture, target } = await createLogs();
  appendBatch(target, testBatch(['c']), 2);
  (target.partition.log as LocalPartitionLog).discard(new LogError('NO_SPACE', 'the disk is full'));
  await assert.rejects(fixture.run(flush(target)), /A write to topic-0 has failed/);
  assert.throws(() => appendBatch(target, testBatch(['d']), 3), /A write to topic-0 has failed/);
});
