// Tests the admin APIs for the cluster, replica placement and transactions.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { eventually } from '@moldau/runtime/test-support';
import { adminUnderTest } from './admin-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { initProducerId } from './init-producer-id.ts';

const { admin, cluster, testCluster } = await adminUnderTest();

test('describes the cluster', async () => {
  const described = await admin.cluster.describe();
  assert.ok(described.clusterId);
  assert.ok(described.brokers.length > 0);
  assert.ok(described.brokers.every(({ fenced }) => !fenced));
});

test('describes features and the metadata quorum', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { DescribeQuorum: 0, UpdateFeatures: 1 })) return;
  const features = await admin.cluster.features();
  assert.ok(features.some(({ name, level }) => name === 'metadata.version' && level > 0));
  const quorum = await admin.quorum.describe();
  assert.ok(quorum.voters.length > 0);
  assert.ok(quorum.highWatermark >= 0);
  await assert.rejects(
    admin.cluster.updateFeatures([{ name: 'no.such.feature', level: 1 }], { validateOnly: true }),
  );
});

test('log directories list the replicas of a topic', async () => {
  const topic = testCluster.uniqueName('admin-place');
  await admin.topics.create({ topic, partitions: 2 });
  const described = await admin.topics.describe(topic);
  const partitions = described.partitions.map(({ partition }) => ({ topic, partition }));
  await eventually(async () => {
    const dirs = await admin.logDirs.describe('all', { partitions });
    const replicas = dirs.orThrow().flatMap((brokerDirs) => brokerDirs.flatMap((dir) => dir.replicas));
    assert.equal(new Set(replicas.map(({ partition }) => partition)).size, 2);
  });
  await admin.topics.delete(topic);
});

test('handles an election that is not needed and a reassignment that is not in progress', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { ElectLeaders: 0, AlterPartitionReassignments: 0 }))
    return;
  const topic = testCluster.uniqueName('admin-place');
  await admin.topics.create({ topic, partitions: 2 });
  await admin.topics.describe(topic);
  const elected = await admin.reassignments.electLeaders('preferred', [{ topic, partition: 0 }]);
  assert.deepEqual([...elected], [], 'the preferred replica is already the leader');
  assert.deepEqual(await admin.reassignments.list({ partitions: [{ topic, partition: 0 }] }), []);
  await assert.rejects(admin.reassignments.alter({ topic, partition: 0, replicas: null }), {
    code: 'NO_REASSIGNMENT_IN_PROGRESS',
  });
  await admin.topics.delete(topic);
});

test('lists and describes transactions and rejects aborting a nonexistent one', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { ListTransactions: 0, DescribeTransactions: 0 }))
    return;
  const transactionalId = testCluster.uniqueName('admin-tx');
  const topic = testCluster.uniqueName('admin-tx-topic');
  await admin.topics.create({ topic, partitions: 1 });
  await initProducerId(cluster, transactionalId, 20_000);
  const listed = await admin.transactions.list({ states: ['Empty'] });
  assert.ok(listed.some((entry) => entry.transactionalId === transactionalId && entry.state === 'Empty'));
  const described = await admin.transactions.describe([transactionalId, testCluster.uniqueName('unknown')]);
  assert.equal(described.values[0]?.timeout, 20_000);
  assert.equal(described.errors[0]?.code, 'TRANSACTIONAL_ID_NOT_FOUND');
  await assert.rejects(admin.transactions.list({ states: ['NoSuch'] }), { code: 'INVALID_ARGUMENT' });
  assert.deepEqual(await admin.transactions.describeProducers({ topic, partition: 0 }), []);
  await assert.rejects(admin.transactions.abort({ topic, partition: 0, startOffset: 0 }), {
    code: 'INVALID_ARGUMENT',
  });
  assert.deepEqual(await admin.transactions.findHanging({ topics: [topic] }), []);
  await admin.topics.delete(topic);
});
