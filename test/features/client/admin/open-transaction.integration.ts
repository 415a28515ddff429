// Tests how an open transaction affects lag, and how an admin client describes and aborts it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnRequest,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { RawProducer } from '../consumer/raw-producer.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { initProducerId } from './init-producer-id.ts';

const { admin, cluster, testCluster } = await adminUnderTest();

test('read_committed lag stops at the start of an open transaction', async () => {
  const { topic, group } = await openTransaction();
  const committed = await admin.groups.lag(group);
  assert.deepEqual([committed.partitions[0]?.end, committed.total], [0, 0]);
  const uncommitted = await admin.groups.lag(group, { isolation: 'read_uncommitted' });
  assert.deepEqual([uncommitted.partitions[0]?.end, uncommitted.total], [2, 2]);
  await admin.topics.delete(topic);
});

test('describes an open transaction and aborts it with a marker', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { DescribeTransactions: 0, DescribeProducers: 0 }))
    return;
  const { topic, transactionalId, group } = await openTransaction();
  const described = await admin.transactions.describe(transactionalId);
  assert.deepEqual([described.state, described.partitions], ['Ongoing', [{ topic, partition: 0 }]]);
  const [active] = await admin.transactions.describeProducers({ topic, partition: 0 });
  assert.equal(active?.transactionStart, 0);
  assert.deepEqual(
    await admin.transactions.findHanging({ topics: [topic], olderThan: 0 }),
    [],
    'a transaction that its coordinator tracks is not hanging',
  );
  await admin.transactions.abort({ topic, partition: 0, startOffset: 0 });
  await eventually(async () => assert.equal((await admin.groups.lag(group)).partitions[0]?.end, 3));
  await admin.topics.delete(topic);
});

/** Leaves two records of an open transaction in a new topic, with a group at its start. */
async function openTransaction(): Promise<{ topic: string; transactionalId: string; group: string }> {
  const topic = testCluster.uniqueName('admin-open-tx');
  const transactionalId = testCluster.uniqueName('admin-open-tx-id');
  const group = testCluster.uniqueName('admin-open-tx-group');
  await admin.topics.create({ topic, partitions: 1 });
  await using producer = new RawProducer(testCluster.brokers, transactionalId);
  const options = { ...(await begin(topic, transactionalId)), baseSequence: 0, transactional: true };
  await producer.sendNumbers(topic, 0, 0, 2, options);
  (await admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  return { topic, transactionalId, group };
}

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Opens a transaction that includes partition 0 of the topic. Retries while the coordinator is loading. */
async function begin(topic: string, transactionalId: string): Promise<Producer> {
  const coordinator = { coordinator: 'transaction', key: transactionalId } as const;
  const producer = await initProducerId(cluster, transactionalId, 60_000);
  const api = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };
  const message = newAddPartitionsToTxnRequest({
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producer.producerId,
    v3AndBelowProducerEpoch: producer.producerEpoch,
    v3AndBelowTopics: [{ name: topic, partitions: [0] }],
  });
  await eventually(async () => {
    const response = (await cluster.request(coordinator, api, message, { maxVersion: 3 })).message;
    assert.equal(response.resultsByTopicV3AndBelow[0]?.resultsByPartition[0]?.partitionErrorCode, 0);
  });
  return producer;
}
