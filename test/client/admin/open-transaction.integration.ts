// Tests how an open transaction affects lag, and how an admin client describes and aborts it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  addPartitionsToTxnRequest,
  addPartitionsToTxnResponse,
  newAddPartitionsToTxnRequest,
} from '@moldau/protocol/messages/add-partitions-to-txn';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  newPartitionProduceData,
  newProduceRequest,
  newTopicProduceData,
  produceRequest,
  produceResponse,
} from '@moldau/protocol/messages/produce';
import { buildBatch } from '@moldau/protocol/records';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const fixture = await adminUnderTest();

test('read_committed lag stops at the start of an open transaction', async () => {
  const topic = fixture.testCluster.uniqueName('admin-open-tx');
  const transactionalId = fixture.testCluster.uniqueName('admin-open-tx-id');
  const group = fixture.testCluster.uniqueName('admin-open-tx-group');
  await fixture.admin.topics.create({ topic, partitions: 1 });
  const producer = await begin(topic, transactionalId);
  await produce(topic, transactionalId, producer);
  (await fixture.admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();

  const committed = await fixture.admin.groups.lag(group);
  assert.deepEqual([committed.partitions[0]?.end, committed.total], [0, 0]);
  const uncommitted = await fixture.admin.groups.lag(group, { isolation: 'read_uncommitted' });
  assert.deepEqual([uncommitted.partitions[0]?.end, uncommitted.total], [2, 2]);
  await fixture.admin.topics.delete(topic);
});

test('describes an open transaction and aborts it with a marker', async (t) => {
  if (
    await skipUnlessSupported(t, fixture.testCluster.brokers, {
      DescribeTransactions: 0,
      DescribeProducers: 0,
    })
  )
    return;
  const topic = fixture.testCluster.uniqueName('admin-open-tx');
  const transactionalId = fixture.testCluster.uniqueName('admin-open-tx-id');
  const group = fixture.testCluster.uniqueName('admin-open-tx-group');
  await fixture.admin.topics.create({ topic, partitions: 1 });
  const producer = await begin(topic, transactionalId);
  await produce(topic, transactionalId, producer);
  (await fixture.admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  const described = await fixture.admin.transactions.describe(transactionalId);
  assert.deepEqual([described.state, described.partitions], ['Ongoing', [{ topic, partition: 0 }]]);
  const [active] = await fixture.admin.transactions.describeProducers({ topic, partition: 0 });
  assert.equal(active?.transactionStart, 0);
  assert.deepEqual(
    await fixture.admin.transactions.findHanging({ topics: [topic], olderThan: 0 }),
    [],
    'a transaction that its coordinator tracks is not hanging',
  );
  await fixture.admin.transactions.abort({ topic, partition: 0, startOffset: 0 });
  await eventually(async () => assert.equal((await fixture.admin.groups.lag(group)).partitions[0]?.end, 3));
  await fixture.admin.topics.delete(topic);
});

interface Producer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Opens a transaction that includes partition 0 of the topic. Retries while the coordinator is loading. */
async function begin(topic: string, transactionalId: string): Promise<Producer> {
  const coordinator = { coordinator: 'transaction', key: transactionalId } as const;
  let producer: Producer | undefined;
  await eventually(async () => {
    const api = { request: initProducerIdRequest, response: initProducerIdResponse };
    const message = newInitProducerIdRequest({ transactionalId, transactionTimeoutMs: 60_000 });
    const response = (await fixture.cluster.request(coordinator, api, message)).message;
    if (response.errorCode !== 0) fixture.cluster.invalidateCoordinator('transaction', transactionalId);
    assert.equal(response.errorCode, 0);
    producer = response;
  });
  const api = { request: addPartitionsToTxnRequest, response: addPartitionsToTxnResponse };
  const message = newAddPartitionsToTxnRequest({
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producer!.producerId,
    v3AndBelowProducerEpoch: producer!.producerEpoch,
    v3AndBelowTopics: [{ name: topic, partitions: [0] }],
  });
  await eventually(async () => {
    const response = (await fixture.cluster.request(coordinator, api, message, { maxVersion: 3 })).message;
    assert.equal(response.resultsByTopicV3AndBelow[0]?.resultsByPartition[0]?.partitionErrorCode, 0);
  });
  return producer!;
}

/**
 * Produces two records in the transaction. Retries, because Kafka may advertise a leader before it is ready.
 */
async function produce(topic: string, transactionalId: string, producer: Producer): Promise<void> {
  const records = buildBatch({
    ...producer,
    baseSequence: 0,
    transactional: true,
    records: [{ value: Buffer.from('a') }, { value: Buffer.from('b') }],
  });
  const partitionData = [newPartitionProduceData({ index: 0, records })];
  const message = newProduceRequest({
    transactionalId,
    acks: -1,
    timeoutMs: 5_000,
    topicData: [newTopicProduceData({ name: topic, partitionData })],
  });
  const api = { request: produceRequest, response: produceResponse };
  await eventually(async () => {
    const leader = (await fixture.cluster.topics([topic])).get(topic)!.partitions[0]!.leader;
    const response = await fixture.cluster.request(leader, api, message, { maxVersion: 11 });
    assert.equal(response.message.responses[0]?.partitionResponses[0]?.errorCode, 0);
  });
}
