// Tests producers and consumers whose topics change, or are not looked up, for longer than `metadataIdle`.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Admin, Producer } from '@moldau/client';
import { DAY, HOUR, MINUTE, SECOND, simulate } from '../world.ts';

async function partitionsOfKeys(producer: Producer): Promise<number[]> {
  const stored = await Promise.all(
    Array.from('abcdefgh', (key) => producer.send('orders', { key, value: '' })),
  );
  return stored.map(({ partition }) => partition);
}

test('an idle producer uses the current partition count for its next records', () =>
  simulate({}, async (world) => {
    const { admin } = world.connect();
    await admin.topics.create({ topic: 'orders', partitions: 2 });
    const idle = world.connect().producer();
    await idle.send('orders', { key: 'first', value: '' });
    await world.skip(4 * HOUR, HOUR);
    await admin.topics.addPartitions({ topic: 'orders', total: 12 });
    await world.skip(HOUR);
    assert.deepEqual(await partitionsOfKeys(idle), await partitionsOfKeys(world.connect().producer()));
  }));

test('closing a client that waits for a missing topic leaves no timer', () =>
  simulate({ config: ['auto.create.topics.enable=false'] }, async (world) => {
    const process = world.spawn();
    const kafka = process.connect();
    const lookup = assert.rejects(kafka.producer().partitionsFor('missing'), { code: 'CLOSED' });
    await world.sleep(10 * SECOND);
    await kafka.close();
    await lookup;
    assert.equal(process.timers, 0);
  }));

test('a producer sends keyless records to a topic that was recreated with fewer partitions', () =>
  simulate({}, async (world) => {
    const { admin } = world.connect();
    await admin.topics.create({ topic: 'orders', partitions: 20 });
    const producer = world.connect().producer();
    while ((await producer.send('orders', { value: '' })).partition === 0);
    await admin.topics.delete('orders');
    await admin.topics.create({ topic: 'orders', partitions: 1 });
    await world.skip(4 * HOUR, HOUR);
    assert.equal((await producer.send('orders', { value: '' })).partition, 0);
  }));

test('a consumer commits for a topic that was added with assign() and then paused for days', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const partition = { topic: 'orders', partition: 0 };
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    const client = world.connect();
    const consumer = client.consumer({ group: 'g', assign: [] });
    consumer.assign([partition]);
    consumer.start();
    await world.sleep(10 * SECOND);
    let evicted = false;
    client.cluster.onImage(({ topics }) => (evicted ||= !topics.has('orders')));
    consumer.pause([partition]);
    await world.skip(9 * DAY, 3 * DAY);
    assert.equal(evicted, false);
    assert.equal((await kafka.admin.groups.committed('g')).length, 1);
  }));

for (const [name, countPartitions] of Object.entries({
  'offsets.list': async (admin: Admin) =>
    (
      await admin.offsets.list(
        [0, 1, 2].map((partition) => ({ topic: 'orders', partition, at: 'latest' as const })),
      )
    ).orThrow().length,
  'groups.seek': async (admin: Admin) =>
    (await admin.groups.seek('g', 'earliest', { topics: ['orders'] })).length,
}))
  test(`${name} sees a partition that was added after the admin client cached the topic`, () =>
    simulate({}, async (world) => {
      const [{ admin }, other] = [world.connect(), world.connect()];
      await admin.topics.create({ topic: 'orders', partitions: 2 });
      await admin.offsets.list({ topic: 'orders', partition: 0, at: 'latest' });
      await world.sleep(MINUTE);
      await other.admin.topics.addPartitions({ topic: 'orders', total: 3 });
      assert.equal(await countPartitions(admin), 3);
    }));
