import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { deleteRecordsRequest, deleteRecordsResponse } from '@moldau/protocol/messages/delete-records';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, fetch, produce, readAll } from '../../../test-support/requests/topics.ts';
import type { SimulatedClient } from '../../../test-support/simulation/simulated-client.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

async function deleteBefore(client: SimulatedClient, offset: number, topic = 'topic', partitionIndex = 0) {
  const topics = [{ name: topic, partitions: [{ partitionIndex, offset }] }];
  const response = await sendRequest(client, deleteRecordsRequest, deleteRecordsResponse, {
    topics,
    timeoutMs: 1000,
  });
  const { errorCode, lowWatermark } = response.topics[0]!.partitions[0]!;
  return [errorCode, lowWatermark];
}

test('the log start offset only advances, survives a power failure, and makes lower offsets out of range', () =>
  simulate({}, async (cluster) => {
    let client = await cluster.connect();
    await createTopic(client, 'topic');
    for (const value of ['a', 'b', 'c', 'd']) await produce(client, 'topic', testBatch([value]));
    assert.deepEqual(await deleteBefore(client, 2), [ErrorCode.NONE, 2]);
    assert.deepEqual(await deleteBefore(client, 1), [ErrorCode.NONE, 2]);
    cluster.powerCut();
    await cluster.start();
    client = await cluster.connect();
    const below = await fetch(client, 'topic', 1);
    assert.deepEqual([below.errorCode, below.logStartOffset], [ErrorCode.OFFSET_OUT_OF_RANGE, -1]);
    assert.deepEqual(
      (await readAll(client, 'topic')).map(({ offset, value }) => [offset, value]),
      [
        [2, 'c'],
        [3, 'd'],
      ],
    );
    assert.deepEqual(await deleteBefore(client, -1), [ErrorCode.NONE, 4]);
    assert.equal((await produce(client, 'topic', testBatch(['e']))).baseOffset, 4);
  }));

test('the log start offset may fall inside a batch', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await produce(client, 'topic', testBatch(['a', 'b', 'c']));
    assert.deepEqual(await deleteBefore(client, 1), [ErrorCode.NONE, 1]);
    assert.equal((await fetch(client, 'topic', 0)).errorCode, ErrorCode.OFFSET_OUT_OF_RANGE);
    // The whole batch is returned. The client skips the records before its fetch offset.
    assert.ok((await fetch(client, 'topic', 1)).records!.length > 0);
  }));

test('rejects offsets beyond the high watermark, unknown partitions and compact-only topics', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await createTopic(client, 'compacted', 1, { 'cleanup.policy': 'compact' });
    assert.deepEqual(await deleteBefore(client, 1), [ErrorCode.OFFSET_OUT_OF_RANGE, -1]);
    assert.deepEqual(await deleteBefore(client, -2), [ErrorCode.OFFSET_OUT_OF_RANGE, -1]);
    assert.deepEqual(await deleteBefore(client, 0, 'topic', 5), [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1]);
    assert.deepEqual(await deleteBefore(client, 0, 'compacted'), [ErrorCode.POLICY_VIOLATION, -1]);
  }));
