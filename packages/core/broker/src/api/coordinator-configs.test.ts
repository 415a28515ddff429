// Tests that the broker configs of the group and transaction coordinators have their effect.
import assert from 'node:assert/strict';
import test from 'node:test';
import { ErrorCode, errorName } from '@moldau/protocol';
import {
  commitOffset,
  committedOffset,
  findCoordinator,
  joinGroup,
} from '../../test-support/requests/groups.ts';
import { sendForErrorCodes } from '../../test-support/requests/send-request.ts';
import { createTopic } from '../../test-support/requests/topics.ts';
import {
  connectToTxnCoordinator,
  initProducer,
  initProducerWithRetry,
  transactionState,
} from '../../test-support/requests/transactions.ts';
import { simulate } from '../../test-support/simulation/simulated-cluster.ts';

test('a classic group enforces its size and the range of session timeouts', () => {
  const config = [
    'group.max.size=1',
    'group.min.session.timeout.ms=100',
    'group.max.session.timeout.ms=9000',
  ];
  return simulate({ config }, async (cluster) => {
    const client = await cluster.connect();
    await findCoordinator(client, 'g');
    const join = async (groupId: string, sessionTimeoutMs: number) =>
      errorName((await joinGroup(client, groupId, { sessionTimeoutMs })).errorCode);
    assert.deepEqual(
      [await join('a', 99), await join('b', 100), await join('c', 9001), await join('g', 9000)],
      ['INVALID_SESSION_TIMEOUT', 'NONE', 'INVALID_SESSION_TIMEOUT', 'NONE'],
    );
    assert.equal(await join('g', 9000), 'GROUP_MAX_SIZE_REACHED');
  });
});

for (const [api, config, fields] of [
  ['ConsumerGroupHeartbeat', 'group.consumer.max.size=1', { rebalanceTimeoutMs: 1000, topicPartitions: [] }],
  ['ShareGroupHeartbeat', 'group.share.max.size=1', {}],
] as const)
  test(`${config} rejects a second member, but lets the first one rejoin`, () =>
    simulate({ config: [config] }, async (cluster) => {
      const client = await cluster.connect();
      await findCoordinator(client, 'g');
      const join = (memberId: string) =>
        sendForErrorCodes(client, api, { groupId: 'g', memberId, subscribedTopicNames: ['jobs'], ...fields });
      assert.deepEqual([await join('a'), await join('b'), await join('a')].flat().map(errorName), [
        'NONE',
        'GROUP_MAX_SIZE_REACHED',
        'NONE',
      ]);
    }));

test('offset.metadata.max.bytes is an inclusive limit', () =>
  simulate({ config: ['offset.metadata.max.bytes=3'] }, async (cluster) => {
    const client = await cluster.connect();
    const { topicId } = await createTopic(client, 'clicks', 2);
    await findCoordinator(client, 'g');
    const partitions = ['abc', 'abcd'].map((committedMetadata, partitionIndex) => ({
      partitionIndex,
      committedMetadata,
    }));
    const codes = await sendForErrorCodes(client, 'OffsetCommit', {
      groupId: 'g',
      topics: [{ topicId, partitions }],
    });
    assert.deepEqual(codes, [ErrorCode.NONE, ErrorCode.OFFSET_METADATA_TOO_LARGE]);
  }));

test('offsets and transactional ids expire after their configured times', () => {
  const config = [
    'offsets.retention.minutes=1',
    'offsets.retention.check.interval.ms=5000',
    'transactional.id.expiration.ms=60000',
    'transaction.remove.expired.transaction.cleanup.interval.ms=5000',
  ];
  return simulate({ config }, async (cluster) => {
    const client = await cluster.connect();
    await createTopic(client, 'clicks');
    await findCoordinator(client, 'g');
    await commitOffset(client, { groupId: 'g', memberId: '', generationId: -1 }, 'clicks', 0, 7);
    await initProducerWithRetry(cluster, await connectToTxnCoordinator(cluster, client, 'x'), 'x');
    const describe = async () => [
      (await committedOffset(client, 'g', 'clicks', 0)).offset,
      await transactionState(client, 'x'),
    ];
    await cluster.sleep(58_000);
    assert.deepEqual(await describe(), [7, 'Empty']);
    await cluster.sleep(8000);
    assert.deepEqual(await describe(), [-1, 'TRANSACTIONAL_ID_NOT_FOUND']);
  });
});

test('transaction.max.timeout.ms is an inclusive limit', () =>
  simulate({ config: ['transaction.max.timeout.ms=5000'] }, async (cluster) => {
    const coordinator = await connectToTxnCoordinator(cluster, await cluster.connect(), 'x');
    await initProducerWithRetry(cluster, coordinator, 'x', { timeoutMs: 5000 });
    assert.equal(
      (await initProducer(coordinator, 'x', { timeoutMs: 5001 })).error,
      'INVALID_TRANSACTION_TIMEOUT',
    );
  }));
