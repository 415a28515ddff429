// Tests the output and exit codes of `moldau apply` and `moldau export`.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { connect } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);
const apply = (input: string, ...flags: string[]) => moldau(['apply', '-f', '-', ...flags], { input });

describe('moldau apply', () => {
  const topic = cluster.uniqueName('cli-apply');
  const queue = cluster.uniqueName('cli-apply-queue');
  const file = `queues: { ${queue}: }
topics:
  ${topic}: { partitions: 2, configs: { min.cleanable.dirty.ratio: 0.50, preallocate: FALSE } }`;

  it('changes nothing if the brokers reject a config', async () => {
    const rejected = await apply(`${file}\n  ${topic}-2: { configs: { retention.ms: soon } }`);
    assert.equal(rejected.status, 2, rejected.err);
    assert.match(rejected.err, /^moldau: stdin:4:3: .*retention\.ms.*\nNothing was changed/);
    const plan = await apply(file, '--dry-run');
    assert.equal(plan.status, 6, plan.err);
    assert.match(plan.out, /^\+ create topic .*\n {4}partitions: 2.*\n\+ create queue /);
  });

  it('has no drift after an apply', async () => {
    const applied = await apply(file);
    assert.equal(applied.status, 0, applied.err);
    await eventually(async () => {
      const { status, out } = await apply(file, '--dry-run');
      assert.deepEqual([status, out], [0, 'The cluster matches the file.\n']);
    });
  });

  it('has no drift after an export', async () => {
    const exported = await moldau(['export', '-o', 'json']);
    assert.equal(exported.status, 0, exported.err);
    // Other test files change their own topics meanwhile.
    const { topics, queues } = JSON.parse(exported.out) as Record<string, Record<string, object>>;
    assert.ok(topic in topics! && queue in queues!);
    const own = { topics: { [topic]: topics![topic] }, queues: { [queue]: queues![queue] } };
    assert.equal((await apply(JSON.stringify(own), '--dry-run')).status, 0);
  });

  it('deletes only with a confirmation', async () => {
    await using kafka = connect({ brokers: cluster.brokers });
    const removal = `{ topics: { ${topic}: { absent: true } }, queues: { ${queue}: { absent: true } } }`;
    await kafka.producer().send(topic, { value: 'a' });
    const unconfirmed = await apply(removal);
    assert.equal(unconfirmed.status, 2, unconfirmed.err);
    assert.match(unconfirmed.out, /! deletes all its records/);
    assert.match((await apply(removal, '--yes')).err, /Applied 2 changes/);
  });
});
