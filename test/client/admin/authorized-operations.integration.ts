// Tests authorized operations in describe responses, and fencing producers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { skipWithout } from '../skip-without.ts';
import { adminUnderTest } from './admin-under-test.ts';
import { eventually } from './eventually.ts';

const on = adminUnderTest();
const asked = { authorizedOperations: true };

test('topic, group and cluster descriptions include authorized operations (KIP-430)', async (t) => {
  if (await skipWithout(t, on.under.brokers, { DescribeCluster: 0 })) return;
  const topic = on.under.uniqueName('admin-rights');
  const group = on.under.uniqueName('admin-rights-group');
  const { id } = await on.admin.topics.create({ topic, partitions: 1 });
  (await on.admin.groups.alterOffsets(group, [{ topic, partition: 0, offset: 0 }])).orThrow();
  await eventually(async () => {
    const named = await on.admin.topics.describe(topic, asked);
    for (const right of ['read', 'write', 'alter-configs'] as const)
      assert.ok(named.authorizedOperations?.includes(right), right);
    if (id !== undefined) {
      const identified = await on.admin.topics.describe({ id }, asked);
      assert.deepEqual(identified.authorizedOperations, named.authorizedOperations);
    }
    assert.ok((await on.admin.groups.describe(group, asked)).authorizedOperations?.includes('read'));
  });
  assert.ok((await on.admin.cluster.describe(asked)).authorizedOperations?.includes('alter'));
  assert.equal((await on.admin.topics.describe(topic)).authorizedOperations, undefined, 'operations were not requested');
  await on.admin.groups.delete(group);
  await on.admin.topics.delete(topic);
});

test('fencing a producer aborts its open transaction and fails it permanently', async (t) => {
  if (await skipWithout(t, on.under.brokers, { DescribeTransactions: 0 })) return;
  const topic = on.under.uniqueName('admin-fence');
  const transactionalId = on.under.uniqueName('admin-fence-id');
  await on.admin.topics.create({ topic, partitions: 1 });
  await using kafka = connect({ brokers: on.under.brokers });
  await using producer = kafka.producer({ transactionalId });
  const written = producer.transaction(async (tx) => {
    await tx.send(topic, { value: 'never read', partition: 0 });
    const { producerEpoch } = await on.admin.transactions.describe(transactionalId);
    const [fenced, other] = await on.admin.transactions.fence([transactionalId, `${transactionalId}-new`]);
    assert.ok(fenced!.value!.producerEpoch > producerEpoch);
    assert.equal(other!.value!.producerEpoch, 0);
  });
  await assert.rejects(written, { fatal: true });
  await eventually(async () => {
    assert.notEqual((await on.admin.transactions.describe(transactionalId)).state, 'Ongoing');
    const committed = { topic, partition: 0, at: 'latest' } as const;
    const { offset } = await on.admin.offsets.list(committed, { isolation: 'read_committed' });
    assert.equal(offset, 2, 'one record and its abort marker');
  });
  await on.admin.topics.delete(topic);
});
