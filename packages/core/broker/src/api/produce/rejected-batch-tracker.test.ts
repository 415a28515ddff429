import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { idempotentBatch } from '../../../test-support/batches.ts';
import { createTopic, newProducerId, produce } from '../../../test-support/requests/topics.ts';
import { setConfig, topicResource } from '../../../test-support/requests/configs.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';
import { RejectedBatchTracker, readBatchIdentity } from './rejected-batch-tracker.ts';

const { NONE, NOT_ENOUGH_REPLICAS, NOT_LEADER_OR_FOLLOWER, MESSAGE_TOO_LARGE } = ErrorCode;

test('batches after a rejected batch get the same error until that batch is resent', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic', 1, { 'min.insync.replicas': '2' });
    const id = await newProducerId(client);
    const send = async (sequence: number) =>
      (await produce(client, 'topic', idempotentBatch([`${sequence}`], id, sequence), { acks: -1 }))
        .errorCode;
    assert.equal(await send(0), NOT_ENOUGH_REPLICAS);
    await setConfig(client, topicResource('topic'), 'min.insync.replicas', '1');
    assert.equal(
      await send(1),
      NOT_ENOUGH_REPLICAS,
      'without the tracker, an unknown producer could start at sequence 1',
    );
    assert.deepEqual([await send(0), await send(1)], [NONE, NONE]);
  }));

test('repeats only retriable errors, for up to four batches of the same partition and epoch within 500 ms', () => {
  const connection = {};
  const batch = (sequence: number, epoch = 0) => ({ producerId: 7, epoch, sequence });
  const after = (error: ErrorCode) => {
    const tracker = new RejectedBatchTracker();
    tracker.record(connection, 'a/0', batch(5), error, 1000);
    return (sequence: number, { partition = 'a/0', epoch = 0, nowMs = 1001, from = connection } = {}) =>
      tracker.takeErrorToRepeat(from, partition, batch(sequence, epoch), nowMs);
  };
  assert.equal(after(MESSAGE_TOO_LARGE)(6), undefined);
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(6), NOT_LEADER_OR_FOLLOWER);
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(4), undefined, 'an earlier sequence is not affected');
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(6, { partition: 'a/1' }), undefined);
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(0, { epoch: 1 }), undefined);
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(6, { from: {} }), undefined);
  assert.equal(after(NOT_LEADER_OR_FOLLOWER)(6, { nowMs: 1500 }), undefined);
  const many = after(NOT_LEADER_OR_FOLLOWER);
  assert.deepEqual(
    [6, 7, 8, 9, 10].map((sequence) => many(sequence)),
    [...Array.from({ length: 4 }, () => NOT_LEADER_OR_FOLLOWER), undefined],
  );
});

test('a wrapped sequence counts as later', () => {
  const tracker = new RejectedBatchTracker();
  const last = { producerId: 7, epoch: 0, sequence: 0x7fff_ffff };
  tracker.record(tracker, 'a/0', last, NOT_LEADER_OR_FOLLOWER, 0);
  const reason = tracker.takeErrorToRepeat(tracker, 'a/0', { ...last, sequence: 0 }, 1);
  assert.equal(reason, NOT_LEADER_OR_FOLLOWER);
});

test('a truncated batch or one without a producer ID has no identity', () => {
  assert.equal(readBatchIdentity(new Uint8Array(10)), undefined);
  assert.equal(readBatchIdentity(idempotentBatch(['a'], -1, -1)), undefined);
  assert.deepEqual(readBatchIdentity(idempotentBatch(['a'], 3, 9, 2)), {
    producerId: 3,
    epoch: 2,
    sequence: 9,
  });
});

test('an overlong topic name is not tracked', () => {
  const tracker = new RejectedBatchTracker();
  const [name, batch] = ['x'.repeat(30_000), { producerId: 7, epoch: 0, sequence: 0 }];
  tracker.record(tracker, name, batch, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, 0);
  assert.equal(tracker.takeErrorToRepeat(tracker, name, { ...batch, sequence: 1 }, 1), undefined);
});
