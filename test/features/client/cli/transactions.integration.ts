// Tests aborting an open transaction with `moldau transactions`.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connect } from '@moldau/client';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);

describe('moldau transactions', () => {
  it('aborts an open transaction by ID but not per partition, and fences its producer', async (t) => {
    if (await skipUnlessSupported(t, cluster.brokers, { DescribeProducers: 0, ListTransactions: 0 })) return;
    const [topic, id] = [cluster.uniqueName('cli-open'), cluster.uniqueName('cli-payments')];
    const created = await moldau(['topics', 'create', topic, '-n', '1']);
    assert.equal(created.status, 0, created.err);
    await using kafka = connect({ brokers: cluster.brokers });
    await using producer = kafka.producer({ transactionalId: id });
    const sent = Promise.withResolvers<void>();
    const aborted = Promise.withResolvers<void>();
    const transaction = producer.transaction(async (open) => {
      await open.send(topic, { value: 'never seen' });
      sent.resolve();
      await aborted.promise;
    });
    transaction.catch(sent.reject);
    await sent.promise;

    const perPartition = await moldau(['transactions', 'abort', topic, '0', '--yes']);
    assert.equal(perPartition.status, 1, perPartition.err);
    assert.match(perPartition.err, new RegExp(`moldau transactions abort ${id}`));
    const unconfirmed = await moldau(['transactions', 'abort', id]);
    assert.equal(unconfirmed.status, 2, unconfirmed.err);
    const byId = await moldau(['transactions', 'abort', id, '--yes']);
    assert.equal(byId.status, 0, byId.err);
    assert.equal(byId.out, `aborted: ${id} in ${topic}-0\n`);
    aborted.resolve();
    await assert.rejects(transaction, { fatal: true });

    const read = await moldau(['consume', topic, '--exit']);
    assert.deepEqual([read.status, read.out], [0, ''], read.err);
    const again = await moldau(['transactions', 'abort', id, '--yes']);
    assert.equal(again.status, 3, again.err);
  });
});
