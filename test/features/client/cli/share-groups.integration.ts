// Tests `moldau groups` with share groups.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connect } from '@moldau/client';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);

describe('moldau groups with share groups', () => {
  it('shows members and lag, and resets and deletes the group once it is empty', async (t) => {
    if (await skipUnlessSupported(t, cluster.brokers, { ShareGroupDescribe: 1, AlterShareGroupOffsets: 0 }))
      return;
    const [topic, group] = [cluster.uniqueName('cli-jobs'), cluster.uniqueName('cli-workers')];
    await using kafka = connect({ brokers: cluster.brokers });
    await kafka.admin.configs.alter({
      type: 'group',
      name: group,
      set: { 'share.auto.offset.reset': 'earliest' },
    });
    await kafka.admin.topics.create({ topic, partitions: 1 });
    for (const value of ['a', 'b', 'c']) await kafka.producer().send(topic, { value });
    const worker = kafka.shareConsumer({ group, topics: [topic], acknowledge: 'explicit' });
    for await (const job of worker) {
      job.accept();
      await worker.commit();
      const described = await moldau(['groups', 'describe', group, '-o', 'json']);
      const [{ type, members }] = JSON.parse(described.out) as [{ type: string; members: unknown[] }];
      assert.deepEqual([type, members.length], ['share', 1]);
      const rejected = await moldau(['groups', 'seek', group, '--to', 'earliest', '--yes']);
      assert.match(rejected.err, /Stop its consumers first/);
      break;
    }
    await worker.close();

    const lag = await moldau(['groups', 'lag', group, '--max', '1']);
    assert.equal(lag.status, 6, `two jobs are left: ${lag.out}${lag.err}`);
    if (cluster.kind === 'moldau')
      assert.match((await moldau(['groups', 'list'])).out, new RegExp(`${group} .* behind`));
    const moved = await moldau(['groups', 'seek', group, '--to', 'latest', '--yes', '-o', 'json']);
    assert.equal(moved.status, 0, moved.err);
    assert.deepEqual(
      (JSON.parse(moved.out) as { to: number }[]).map(({ to }) => to),
      [3],
    );
    assert.equal((await moldau(['groups', 'lag', group, '--max', '0'])).status, 0);
    const deleted = await moldau(['groups', 'delete', group, '--yes']);
    assert.equal(deleted.status, 0, deleted.err);
  });

  it('counts the lag of a consumer group that has never committed from the log start', async (t) => {
    if (cluster.kind !== 'moldau') return t.skip('only Moldau reports such a group');
    const [topic, group] = [cluster.uniqueName('cli-stuck'), cluster.uniqueName('cli-sink')];
    await using kafka = connect({ brokers: cluster.brokers });
    await kafka.admin.topics.create({ topic, partitions: 1 });
    for (const value of ['a', 'b', 'c']) await kafka.producer().send(topic, { value });
    await kafka.consumer({ group, topics: [topic], from: 'earliest', autoCommit: false }).source.poll(1);
    const lag = await moldau(['groups', 'lag', group, '--max', '2']);
    assert.equal(lag.status, 6, `${lag.out}${lag.err}`);
    assert.match(lag.out, /never committed/);
  });
});
