// Tests the admin APIs for the cluster, replica placement and transactions.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import { eventually, waitUntil } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';

const fixture = await adminUnderTest();

test('describes the cluster', async () => {
  const described = await fixture.admin.cluster.describe();
  assert.ok(described.clusterId);
  assert.ok(described.brokers.length > 0);
  assert.ok(described.brokers.every(({ fenced }) => !fenced));
});

test('describes features and the metadata quorum', async (t) => {
  if (await skipUnlessSupported(t, fixture.testCluster.brokers, { DescribeQuorum: 0, UpdateFeatures: 1 }))
    return;
  const features = await fixture.admin.cluster.features();
  assert.ok(features.some(({ name, level }) => name === 'metadata.version' && level > 0));
  const quorum = await fixture.admin.quorum.describe();
  assert.ok(quorum.voters.length > 0);
  assert.ok(quorum.highWatermark >= 0);
  await assert.rejects(
    fixture.admin.cluster.updateFeatures([{ name: 'no.such.feature', level: 1 }], { validateOnly: true }),
  );
});

test('log directories list the replicas of a topic', async () => {
  const topic = fixture.testCluster.uniqueName('admin-place');
  await fixture.admin.topics.create({ topic, partitions: 2 });
  const described = await fixture.admin.topics.describe(topic);
  const partitions = described.partitions.map(({ partition }) => ({ topic, partition }));
  await eventually(async () => {
    const dirs = await fixture.admin.logDirs.describe('all', { partitions });
    const replicas = dirs.orThrow().flatMap((brokerDirs) => brokerDirs.flatMap((dir) => dir.replicas));
    assert.equal(new Set(replicas.map(({ partition }) => partition)).size, 2);
  });
  await fixture.admin.topics.delete(topic);
});

test('handles an election that is not needed and a reassignment that is not in progress', async (t) => {
  if (
    await skipUnlessSupported(t, fixture.testCluster.brokers, {
      ElectLeaders: 0,
      AlterPartitionReassignments: 0,
    })
  )
    return;
  const topic = fixture.testCluster.uniqueName('admin-place');
  await fixture.admin.topics.create({ topic, partitions: 2 });
  await fixture.admin.topics.describe(topic);
  const elected = await fixture.admin.reassignments.electLeaders('preferred', [{ topic, partition: 0 }]);
  assert.deepEqual([...elected], [], 'the preferred replica is already the leader');
  assert.deepEqual(await fixture.admin.reassignments.list({ partitions: [{ topic, partition: 0 }] }), []);
  await assert.rejects(fixture.admin.reassignments.alter({ topic, partition: 0, replicas: null }), {
    code: 'NO_REASSIGNMENT_IN_PROGRESS',
  });
  await fixture.admin.topics.delete(topic);
});

test('lists and describes transactions and rejects aborting a nonexistent one', async (t) => {
  if (
    await skipUnlessSupported(t, fixture.testCluster.brokers, {
      ListTransactions: 0,
      DescribeTransactions: 0,
    })
  )
    return;
  const transactionalId = fixture.testCluster.uniqueName('admin-tx');
  const topic = fixture.testCluster.uniqueName('admin-tx-topic');
  await fixture.admin.topics.create({ topic, partitions: 1 });
  const api = { request: initProducerIdRequest, response: initProducerIdResponse };
  const message = newInitProducerIdRequest({ transactionalId, transactionTimeoutMs: 20_000 });
  await waitUntil(
    async () => {
      const response = await fixture.cluster.request(
        { coordinator: 'transaction', key: transactionalId },
        api,
        message,
      );
      if (response.message.errorCode === 0) return true;
      fixture.cluster.invalidateCoordinator('transaction', transactionalId);
      return false;
    },
    { intervalMs: 100 },
  );
  const listed = await fixture.admin.transactions.list({ states: ['Empty'] });
  assert.ok(listed.some((entry) => entry.transactionalId === transactionalId && entry.state === 'Empty'));
  const described = await fixture.admin.transactions.describe([
    transactionalId,
    fixture.testCluster.uniqueName('unknown'),
  ]);
  assert.equal(described.values[0]?.timeout, 20_000);
  assert.equal(described.errors[0]?.code, 'TRANSACTIONAL_ID_NOT_FOUND');
  await assert.rejects(fixture.admin.transactions.list({ states: ['NoSuch'] }), { code: 'INVALID_ARGUMENT' });
  assert.deepEqual(await fixture.admin.transactions.describeProducers({ topic, partition: 0 }), []);
  await assert.rejects(fixture.admin.transactions.abort({ topic, partition: 0, startOffset: 0 }), {
    code: 'INVALID_ARGUMENT',
  });
  assert.deepEqual(await fixture.admin.transactions.findHanging({ topics: [topic] }), []);
  await fixture.admin.topics.delete(topic);
});
