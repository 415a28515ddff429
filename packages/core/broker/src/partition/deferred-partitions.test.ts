// The partitions that the local engine's startup has not opened behave like open ones.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { ErrorCode } from '@moldau/protocol';
import { testBatch } from '../../test-support/batches.ts';
import { setConfig, topicResource } from '../../test-support/requests/configs.ts';
import { createTopic, produce, purgeTopic } from '../../test-support/requests/topics.ts';
import { simulate, type SimulatedCluster } from '../../test-support/simulation/simulated-cluster.ts';

const batch = (): Uint8Array => testBatch(['a'], { producerId: 7, producerEpoch: 0, baseSequence: 0 });
const listOpen = ({ running }: SimulatedCluster) => [...running.brokers[0]!.context.partitions.all()];

/** Writes one batch of an idempotent producer, restarts the broker, and returns a new client. */
async function restartAfterWrite(cluster: SimulatedCluster, stop: 'stop' | 'powerCut') {
  const client = await cluster.connect();
  await createTopic(client, 'orders');
  await produce(client, 'orders', batch());
  await cluster[stop]();
  await cluster.start();
  return await cluster.connect();
}

for (const stop of ['stop', 'powerCut'] as const)
  test(`recognizes a retry after ${stop}`, () =>
    simulate({}, async (cluster) => {
      const client = await restartAfterWrite(cluster, stop);
      if (stop === 'stop') assert.deepEqual(listOpen(cluster), []);
      const { errorCode, baseOffset } = await produce(client, 'orders', batch());
      assert.deepEqual([errorCode, baseOffset, listOpen(cluster)[0]!.highWatermark], [ErrorCode.NONE, 0, 1]);
    }));

test('applies a new config and retention to a partition that is never used', () =>
  simulate({}, async (cluster) => {
    const client = await restartAfterWrite(cluster, 'stop');
    await setConfig(client, topicResource('orders'), 'retention.ms', '1');
    await cluster.running.health.report(0);
    assert.deepEqual(listOpen(cluster), []);
    await cluster.sleep(400_000);
    assert.equal(listOpen(cluster)[0]!.logStartOffset, 1);
  }));

test('deletes the log of a partition that was never opened', () =>
  simulate({}, async (cluster) => {
    const client = await restartAfterWrite(cluster, 'stop');
    await purgeTopic(client, 'orders');
    await cluster.sleep(2000);
    assert.deepEqual(await cluster.running.brokers[0]!.context.logs.listPartitions(), []);
    assert.deepEqual(listOpen(cluster), []);
  }));
