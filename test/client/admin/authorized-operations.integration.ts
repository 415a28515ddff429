// Tests authorized operations in describe responses, and fencing producers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { adminUnderTest } from './admin-under-test.ts';

const fixture = await adminUnderTest();
const withOperations = { authorizedOperations: true };

test('topic, group and cluster descriptions include authorized operations (KIP-430)', async (t) => {
  if (await skipUnlessSupported(t, fixture.testCluster.brokers, { DescribeCluster: 0 })) return;
  const topic = fixture.testCluster.uniqueName('admin-rights');
  const group = fixture.testCluster.uniqueName('admin-rights-group');
  const { id } = await fixture.admin.topics.create({ topic, partitions: 1 });
  (await fixture.admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  await eventually(async () => {
    const named = await fixture.admin.topics.describe(topic, withOperations);
    for (const operation of ['read', 'write', 'alter-configs'] as const)
      assert.ok(named.authorizedOperations?.includes(operation), operation);
    if (id !== undefined) {
      const identified = await fixture.admin.topics.describe({ id }, withOperations);
      assert.deepEqual(identified.authorizedOperations, named.authorizedOperations);
    }
    assert.ok(
      (await fixture.admin.groups.describe(group, withOperations)).authorizedOperations?.includes('read'),
    );
  });
  assert.ok((await fixture.admin.cluster.describe(withOperations)).authorizedOperations?.includes('alter'));
  assert.equal(
    (await fixture.admin.topics.describe(topic)).authorizedOperations,
    undefined,
    'operations were not requested',
  );
  await fixture.admin.groups.delete(group);
  await fixture.admin.topics.delete(topic);
});

test('fencing a producer aborts its open transaction and fails it permanently', async (t) => {
  if (await skipUnlessSupported(t, fixture.testCluster.brokers, { DescribeTransactions: 0 })) return;
  const topic = fixture.testCluster.uniqueName('admin-fence');
  const transactionalId = fixture.testCluster.uniqueName('admin-fence-id');
  await fixture.admin.topics.create({ topic, partitions: 1 });
  await using kafka = connect({ brokers: fixture.testCluster.brokers });
  await using producer = kafka.producer({ transactionalId });
  const written = producer.transaction(async (tx) => {
    await tx.send(topic, { value: 'never read', partition: 0 });
    const { producerEpoch } = await fixture.admin.transactions.describe(transactionalId);
    const [fenced, other] = await fixture.admin.transactions.fence([
      transactionalId,
      `${transactionalId}-new`,
    ]);
    assert.ok(fenced!.value!.producerEpoch > producerEpoch);
    assert.equal(other!.value!.producerEpoch, 0);
  });
  await assert.rejects(written, { fatal: true });
  await eventually(async () => {
    assert.notEqual((await fixture.admin.transactions.describe(transactionalId)).state, 'Ongoing');
    const committed = { topic, partition: 0, at: 'latest' } as const;
    const { offset } = await fixture.admin.offsets.list(committed, { isolation: 'read_committed' });
    assert.equal(offset, 2, 'one record and its abort marker');
  });
  await fixture.admin.topics.delete(topic);
});
