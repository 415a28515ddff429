import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ApiKey, ErrorCode, ZERO_UUID } from '@moldau/protocol';
import { MOVED_RESPONSES } from './moved-responses.ts';

const errorCode = ErrorCode.NOT_COORDINATOR;
const respond = (apiKey: number, request: object) =>
  MOVED_RESPONSES.get(apiKey)!(request as never) as Record<string, unknown>;

test('fails a heartbeat and the steps of a transaction with NOT_COORDINATOR', () => {
  for (const apiKey of [
    ApiKey.Heartbeat,
    ApiKey.ConsumerGroupHeartbeat,
    ApiKey.AddOffsetsToTxn,
    ApiKey.EndTxn,
  ])
    assert.equal(respond(apiKey, {})['errorCode'], errorCode);
});

test('fails each partition of a commit, because a response without it would count as a success', () => {
  const topic = { name: 'orders', topicId: ZERO_UUID };
  const topics = [{ ...topic, partitions: [{ partitionIndex: 3, committedOffset: 7 }] }];
  for (const apiKey of [ApiKey.OffsetCommit, ApiKey.TxnOffsetCommit])
    assert.deepEqual(respond(apiKey, { topics })['topics'], [
      { ...topic, partitions: [{ partitionIndex: 3, errorCode }] },
    ]);
});

test('fails each partition that a producer adds to its transaction', () => {
  const response = respond(ApiKey.AddPartitionsToTxn, {
    v3AndBelowTopics: [{ name: 'orders', partitions: [3] }],
  });
  assert.deepEqual(response['resultsByTopicV3AndBelow'], [
    { name: 'orders', resultsByPartition: [{ partitionIndex: 3, partitionErrorCode: errorCode }] },
  ]);
});
