import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryCluster, TARGET } from '../../test-support/memory-cluster.ts';
import { TargetMonitor } from './target-monitor.ts';

test('checks every second, every five during an outage, and calls an outage of ten seconds lasting', async () => {
  const cluster = new MemoryCluster();
  cluster.partitions = 3;
  const monitor = new TargetMonitor(cluster.kafka, TARGET);
  const describeAfter = async (ms: number) => {
    cluster.clock.advance(ms);
    const { unavailable, isLasting } = await monitor.describe(cluster.signal);
    return [[...unavailable], isLasting];
  };
  assert.deepEqual(await describeAfter(0), [[], false]);
  cluster.unavailable.add(1);
  assert.deepEqual(await describeAfter(999), [[], false]);
  assert.deepEqual(await describeAfter(1), [[1], false]);
  cluster.unavailable.add(2);
  assert.deepEqual(await describeAfter(4999), [[1], false]);
  assert.deepEqual(await describeAfter(5000), [[1, 2], false]);
  assert.deepEqual(await describeAfter(1), [[1, 2], true]);
  cluster.unavailable.clear();
  assert.deepEqual(await describeAfter(5000), [[], false]);
  cluster.unavailable.add(0);
  assert.deepEqual(await describeAfter(1000), [[0], false]);
  cluster.partitions = undefined;
  await assert.rejects(describeAfter(0), { code: 'UNKNOWN_TOPIC_OR_PARTITION' });
});
