// Tests authorized operations in describe responses, and fencing producers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { adminUnderTest } from './admin-under-test.ts';

const { admin, testCluster } = await adminUnderTest();
const withOperations = { authorizedOperations: true };

test('topic, group and cluster descriptions include authorized operations (KIP-430)', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { DescribeCluster: 0 })) return;
  const topic = testCluster.uniqueName('admin-rights');
  const group = testCluster.uniqueName('admin-rights-group');
  const { id } = await admin.topics.create({ topic, partitions: 1 });
  (await admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  await eventually(async () => {
    const named = await admin.topics.describe(topic, withOperations);
    for (const operation of ['read', 'write', 'alter-configs'] as const)
      assert.ok(named.authorizedOperations?.includes(operation), operation);
    if (id !== undefined) {
      const identified = await admin.topics.describe({ id }, withOperations);
      assert.deepEqual(identified.authorizedOperations, named.authorizedOperations);
    }
    assert.ok((await admin.groups.describe(group, withOperations)).authorizedOperations?.includes('read'));
  });
  assert.ok((await admin.cluster.describe(withOperations)).authorizedOperations?.includes('alter'));
  assert.equal(
    (await admin.topics.describe(topic)).authorizedOperations,
    undefined,
    'operations were not requested',
  );
  await admin.groups.delete(group);
  await admin.topics.delete(topic);
});

test('fencing a producer aborts its open transaction and fails it permanently', async (t) => {
  if (await skipUnlessSupported(t, testCluster.brokers, { DescribeTransactions: 0 })) return;
  const topic = testCluster.uniqueName('admin-fence');
  const transactionalId = testCluster.uniqueName('admin-fence-id');
  await admin.topics.create({ topic, partitions: 1 });
  await using kafka = connect({ brokers: testCluster.brokers });
  await using producer = kafka.producer({ transactionalId });
  const written = producer.transaction(async (tx) => {
    await tx.send(topic, { value: 'never read', partition: 0 });
    const { producerEpoch } = await admin.transactions.describe(transactionalId);
    const [fenced, other] = await admin.transactions.fence([transactionalId, `${transactionalId}-new`]);
    assert.ok(fenced!.value!.producerEpoch > producerEpoch);
    assert.equal(other!.value!.producerEpoch, 0);
  });
  await assert.rejects(written, { fatal: true });
  await eventually(async () => {
    assert.notEqual((await admin.transactions.describe(transactionalId)).state, 'Ongoing');
    const committed = { topic, partition: 0, at: 'latest' } as const;
    const { offset } = await admin.offsets.list(committed, { isolation: 'read_committed' });
    assert.equal(offset, 2, 'one record and its abort marker');
  });
  await admin.topics.delete(topic);
});
