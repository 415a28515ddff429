// A partition of the local engine whose files were inaccessible comes back without a restart.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedCluster } from '@moldau/broker/test-support';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

async function createOrders(world: World) {
  const [{ cluster }, kafka] = [world.brokers, world.connect()];
  assert(cluster instanceof SimulatedCluster);
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
  return { cluster, kafka };
}

test('a topic and a group coordinator resume after the permissions of their files are repaired', () =>
  simulate({}, async (world) => {
    const { cluster, kafka } = await createOrders(world);
    const producer = kafka.producer();
    for (const value of ['consumed', 'in the WAL']) await producer.send('orders', { value });
    (await kafka.admin.groups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 1 }])).orThrow();
    cluster.processCrash();
    for (const path of ['/orders-0', '/__consumer_offsets-']) cluster.disk.faults.deny(path);
    await world.brokers.start(0);

    const values: string[] = [];
    void (async () => {
      for await (const { value } of kafka.consumer({ group: 'g', topics: ['orders'] }))
        values.push(Buffer.from(value!).toString());
    })();
    const sent = producer.send('orders', { value: 'retried' });
    await world.sleep(10 * SECOND);
    assert.deepEqual(values, []);

    cluster.disk.faults.clear();
    await world.within(MINUTE, sent);
    await world.until(MINUTE, () => values.length >= 2);
    assert.deepEqual(values, ['in the WAL', 'retried']);
  }));

test('a group does not reset its offsets while the partition that holds them is inaccessible', () =>
  simulate({}, async (world) => {
    const { cluster, kafka } = await createOrders(world);
    for (const value of ['consumed', 'unread']) await kafka.producer().send('orders', { value });
    (await kafka.admin.groups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 1 }])).orThrow();
    cluster.processCrash();
    cluster.disk.faults.deny('/__consumer_offsets-');
    await world.brokers.start(0);

    const offsets = kafka.admin.groups.committed('g', { timeout: 2 * MINUTE });
    await world.sleep(10 * SECOND);
    cluster.disk.faults.clear();
    assert.deepEqual(
      (await world.within(MINUTE, offsets)).map(({ offset }) => offset),
      [1],
    );
  }));

test('a group coordinator loads its state again after a read has failed', () =>
  simulate({}, async (world) => {
    const { cluster, kafka } = await createOrders(world);
    (await kafka.admin.groups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 0 }])).orThrow();
    await cluster.stop();
    cluster.disk.faults.fail({ operation: 'read', path: '/__consumer_offsets-', times: 3 });
    await world.brokers.start(0);

    const offsets = await world.within(MINUTE, kafka.admin.groups.committed('g'));
    assert.equal(offsets.length, 1);
    assert.match(cluster.logged.join(), /coordinator\.load_failed/);
  }));
