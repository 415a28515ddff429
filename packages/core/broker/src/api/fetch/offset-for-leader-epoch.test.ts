import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import {
  offsetForLeaderEpochRequest,
  offsetForLeaderEpochResponse,
} from '@moldau/protocol/messages/offset-for-leader-epoch';
import { sendRequest } from '../../../test-support/requests/send-request.ts';
import { testBatch } from '../../../test-support/batches.ts';
import { createTopic, produce } from '../../../test-support/requests/topics.ts';
import { simulate } from '../../../test-support/simulation/simulated-cluster.ts';

test('the current epoch ends at the high watermark, later epochs are unknown, and currentLeaderEpoch is validated', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await produce(client, 'topic', testBatch(['a', 'b']));
    const queryEpochEnd = async (leaderEpoch: number, currentLeaderEpoch = -1, topic = 'topic') => {
      const topics = [{ topic, partitions: [{ partition: 0, currentLeaderEpoch, leaderEpoch }] }];
      const response = await sendRequest(client, offsetForLeaderEpochRequest, offsetForLeaderEpochResponse, {
        replicaId: -1,
        topics,
      });
      const { errorCode, leaderEpoch: epoch, endOffset } = response.topics[0]!.partitions[0]!;
      return [errorCode, epoch, endOffset];
    };
    assert.deepEqual(await queryEpochEnd(0), [ErrorCode.NONE, 0, 2]);
    assert.deepEqual(await queryEpochEnd(0, 0), [ErrorCode.NONE, 0, 2]);
    assert.deepEqual(await queryEpochEnd(7), [ErrorCode.NONE, -1, -1]);
    assert.deepEqual(await queryEpochEnd(0, 1), [ErrorCode.UNKNOWN_LEADER_EPOCH, -1, -1]);
    assert.deepEqual(await queryEpochEnd(0, -1, 'none'), [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, -1, -1]);
  }));

test('an epoch without records ends at the end of the log once a later epoch has begun', () =>
  simulate({}, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'topic');
    await produce(client, 'topic', testBatch(['a', 'b']));
    await cluster.running.brokers[0]!.context.metadata.propose((image) => {
      const state = { ...image.topics.get('topic')!.partitions[0]!, leaderEpoch: 1000 };
      return {
        changes: [{ kind: 'partition-changed', topic: 'topic', partition: 0, state }],
        response: undefined,
      };
    });
    const topics = [
      { topic: 'topic', partitions: [{ partition: 0, currentLeaderEpoch: 1000, leaderEpoch: 7 }] },
    ];
    const request = { replicaId: -1, topics };
    const response = await sendRequest(
      client,
      offsetForLeaderEpochRequest,
      offsetForLeaderEpochResponse,
      request,
    );
    const { errorCode, leaderEpoch, endOffset } = response.topics[0]!.partitions[0]!;
    assert.deepEqual([errorCode, leaderEpoch, endOffset], [ErrorCode.NONE, 0, 2]);
  }));
