// Tests the admin APIs for the cluster, replica placement and transactions.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/generated/init-producer-id.ts';
import { eventually } from './eventually.ts';
import { adminUnderTest } from './admin-under-test.ts';
import { skipWithout } from '../skip-without.ts';

const on = adminUnderTest();

test('describes the cluster', async () => {
  const described = await on.admin.cluster.describe();
  assert.ok(described.clusterId);
  assert.ok(described.brokers.length > 0);
  assert.ok(described.brokers.every(({ fenced }) => !fenced));
});

test('describes features and the metadata quorum', async (t) => {
  if (await skipWithout(t, on.under.brokers, { DescribeQuorum: 0, UpdateFeatures: 1 })) return;
  const features = await on.admin.cluster.features();
  assert.ok(features.some(({ name, level }) => name === 'metadata.version' && level > 0));
  const quorum = await on.admin.quorum.describe();
  assert.ok(quorum.voters.length > 0);
  assert.ok(quorum.highWatermark >= 0);
  await assert.rejects(
    on.admin.cluster.updateFeatures([{ name: 'no.such.feature', level: 1 }], { validateOnly: true }),
  );
});

test('log directories list the replicas of a topic', async () => {
  const topic = on.under.uniqueName('admin-place');
  await on.admin.topics.create({ topic, partitions: 2 });
  const described = await on.admin.topics.describe(topic);
  const partitions = described.partitions.map(({ partition }) => ({ topic, partition }));
  await eventually(async () => {
    const dirs = await on.admin.logDirs.describe('all', { partitions });
    const replicas = dirs.orThrow().flatMap((of) => of.flatMap((dir) => dir.replicas));
    assert.equal(new Set(replicas.map(({ partition }) => partition)).size, 2);
  });
  await on.admin.topics.delete(topic);
});

test('handles an election that is not needed and a reassignment that is not in progress', async (t) => {
  if (await skipWithout(t, on.under.brokers, { ElectLeaders: 0, AlterPartitionReassignments: 0 })) return;
  const topic = on.under.uniqueName('admin-place');
  await on.admin.topics.create({ topic, partitions: 2 });
  await on.admin.topics.describe(topic);
  const elected = await on.admin.reassignments.electLeaders('preferred', [{ topic, partition: 0 }]);
  assert.deepEqual([...elected], [], 'the preferred replica is already the leader');
  assert.deepEqual(await on.admin.reassignments.list({ partitions: [{ topic, partition: 0 }] }), []);
  await assert.rejects(on.admin.reassignments.alter({ topic, partition: 0, replicas: null }), {
    code: 'NO_REASSIGNMENT_IN_PROGRESS',
  });
  await on.admin.topics.delete(topic);
});

test('lists and describes transactions and rejects aborting a nonexistent one', async (t) => {
  if (await skipWithout(t, on.under.brokers, { ListTransactions: 0, DescribeTransactions: 0 })) return;
  const transactionalId = on.under.uniqueName('admin-tx');
  const topic = on.under.uniqueName('admin-tx-topic');
  await on.admin.topics.create({ topic, partitions: 1 });
  const api = { request: initProducerIdRequest, response: initProducerIdResponse };
  const message = newInitProducerIdRequest({ transactionalId, transactionTimeoutMs: 20_000 });
  let code: number;
  do {
    const answer = await on.cluster.request(
      { coordinator: 'transaction', key: transactionalId },
      api,
      message,
    );
    code = answer.message.errorCode;
    if (code !== 0) {
      on.cluster.coordinatorMoved('transaction', transactionalId);
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
  } while (code !== 0);
  const listed = await on.admin.transactions.list({ states: ['Empty'] });
  assert.ok(listed.some((one) => one.transactionalId === transactionalId && one.state === 'Empty'));
  const described = await on.admin.transactions.describe([transactionalId, on.under.uniqueName('unknown')]);
  assert.equal(described.values[0]?.timeout, 20_000);
  assert.equal(described.errors[0]?.code, 'TRANSACTIONAL_ID_NOT_FOUND');
  await assert.rejects(on.admin.transactions.list({ states: ['NoSuch'] }), { code: 'INVALID_ARGUMENT' });
  assert.deepEqual(await on.admin.transactions.describeProducers({ topic, partition: 0 }), []);
  await assert.rejects(on.admin.transactions.abort({ topic, partition: 0, startOffset: 0 }), {
    code: 'INVALID_ARGUMENT',
  });
  assert.deepEqual(await on.admin.transactions.findHanging({ topics: [topic] }), []);
  await on.admin.topics.delete(topic);
});
