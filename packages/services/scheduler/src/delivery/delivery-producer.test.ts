import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryCluster, TARGET } from '../../test-support/memory-cluster.ts';
import { DeliveryProducer } from './delivery-producer.ts';
import { TargetMonitor } from './target-monitor.ts';

function setUp() {
  const cluster = new MemoryCluster();
  const producer = new DeliveryProducer(cluster.kafka, TARGET, new TargetMonitor(cluster.kafka, TARGET));
  /** Returns the suffix of the transactional id. */
  const use = async (outcome: 'succeed' | 'fail', codec: 'none' | 'gzip' = 'none'): Promise<string> => {
    cluster.clock.advance(5000);
    const used = producer.use(codec, cluster.signal, async () => assert.equal(outcome, 'succeed'));
    await (outcome === 'succeed' ? used : assert.rejects(used));
    return cluster.producers.at(-1)!.transactionalId.replace('moldau-scheduler.mails', '');
  };
  return { cluster, use };
}

test('keeps a producer until it fails or the codec changes', async () => {
  const { cluster, use } = setUp();
  for (const outcome of ['succeed', 'fail', 'succeed', 'succeed'] as const)
    assert.equal(await use(outcome), '');
  await use('succeed', 'gzip');
  assert.deepEqual(
    cluster.producers.map(({ compression, isClosed }) => [compression, isClosed]),
    [
      ['none', true],
      ['none', true],
      ['gzip', false],
    ],
  );
  assert.equal(cluster.availabilityChecks, 1);
});

test('takes the next id after each failure during an outage, and the first id afterwards', async () => {
  const { cluster, use } = setUp();
  cluster.unavailable.add(0);
  const ids = [];
  for (const outcome of ['succeed', 'fail', 'succeed', 'fail', 'succeed'] as const)
    ids.push(await use(outcome));
  cluster.unavailable.clear();
  assert.deepEqual([...ids, await use('succeed')], ['', '', '/1', '/1', '/2', '']);
});

test('uses at most 64 ids, and only the first for a missing target', async () => {
  const { cluster, use } = setUp();
  cluster.unavailable.add(0);
  const ids = new Set<string>();
  for (let count = 0; count < 70; count++) ids.add(await use('fail'));
  cluster.partitions = undefined;
  assert.deepEqual([ids.size, await use('succeed')], [64, '']);
});
