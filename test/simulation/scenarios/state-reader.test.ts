// Tests the services' reader of state topics against real brokers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { recordsOf, StateReader } from '@moldau/client/service';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

const TOPIC = 'state';

async function createTopic(world: World, partitions = 1) {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: TOPIC, partitions });
  const producer = kafka.producer();
  const send = (key: string, partition = 0) => producer.send(TOPIC, { key, value: 'v', partition });
  return { kafka, send };
}

function openReader({ cluster }: Kafka, partitions = [0]) {
  const keys: string[] = [];
  const reader = new StateReader(cluster, {
    topic: TOPIC,
    partitions,
    signal: cluster.closed,
    apply: (batch) => {
      for (const { key } of recordsOf(batch)) keys.push(Buffer.from(key!).toString());
    },
  });
  return { reader, keys };
}

test('skips aborted records, and passes the marker at the end', () =>
  simulate({}, async (world) => {
    const { kafka } = await createTopic(world);
    const producer = kafka.producer({ transactionalId: 'writer' });
    await producer.transaction((tx) => tx.send(TOPIC, { key: 'committed', value: 'v' }));
    const aborted = producer.transaction(async (tx) => {
      await tx.send(TOPIC, { key: 'aborted', value: 'v' });
      throw new Error('abort');
    });
    await assert.rejects(aborted, /abort/);
    await world.sleep(SECOND);
    const { reader, keys } = openReader(world.connect());
    await reader.readToEnd('high-watermark');
    assert.deepEqual([keys, reader.position(0)], [['committed'], 4]);
  }));

test('waits for an open transaction, beyond its own timeout, only for the high watermark', () =>
  simulate({}, async (world) => {
    const { kafka, send } = await createTopic(world);
    const sent = Promise.withResolvers<void>();
    void kafka.producer({ transactionalId: 'writer' }).transaction(async (tx) => {
      await tx.send(TOPIC, { key: 'first', value: 'v' });
      sent.resolve();
      await world.sleep(45 * SECOND);
    });
    await sent.promise;
    await send('second');
    const { reader, keys } = openReader(world.connect());
    await reader.readToEnd('last-stable');
    assert.deepEqual([...keys], []);
    await reader.readToEnd('high-watermark');
    assert.deepEqual(keys, ['first', 'second']);
  }));

test('applies each record once while concurrent calls read from leaders that fail', () =>
  simulate({ engine: 'cluster' }, async (world) => {
    const partitions = [0, 1, 2, 3];
    const { send } = await createTopic(world, partitions.length);
    const { reader, keys } = openReader(world.connect(), partitions);
    const expected: string[] = [];
    for (const round of [0, 1, 2]) {
      if (round === 1) world.brokers.crash(0);
      if (round === 2) await world.brokers.start(0);
      const writes = partitions.map(async (partition) => {
        const key = `${round}-${partition}`;
        expected.push(key);
        await reader.readTo(partition, (await send(key, partition)).offset + 1);
        assert.ok(keys.includes(key));
      });
      await Promise.all([...writes, reader.poll(), reader.readToEnd('high-watermark')]);
    }
    assert.deepEqual(keys.toSorted(), expected);
  }));

test('starts at the log start, but does not skip records that are deleted later', () =>
  simulate({}, async (world) => {
    const { kafka, send } = await createTopic(world);
    const deleteBefore = (before: number) =>
      kafka.admin.topics.deleteRecords({ topic: TOPIC, partition: 0, before });
    for (const key of 'ab') await send(key);
    await deleteBefore(1);
    const { reader, keys } = openReader(world.connect());
    await reader.readToEnd('last-stable');
    for (const key of 'cd') await send(key);
    await deleteBefore(3);
    await assert.rejects(reader.readToEnd('last-stable'), {
      name: 'StaleStateError',
      code: 'OFFSET_REMOVED',
    });
    assert.deepEqual(keys, ['b']);
  }));

test('never continues in a recreated topic, which a new reader of the same client reads', () =>
  simulate({}, async (world) => {
    const { kafka, send } = await createTopic(world);
    await send('old');
    const clients = [world.connect(), world.connect()] as const;
    const { reader, keys } = openReader(clients[0]);
    await reader.readToEnd('last-stable');
    await clients[1].cluster.topics([TOPIC]);
    await kafka.admin.topics.delete(TOPIC);
    const recreated = await createTopic(world);
    for (const key of 'ab') await recreated.send(key);
    await assert.rejects(reader.readToEnd('last-stable'), { code: 'TOPIC_DELETED' });
    const second = openReader(clients[1]);
    await second.reader.readToEnd('last-stable');
    assert.deepEqual([keys, second.keys], [['old'], ['a', 'b']]);
  }));

test('fails if the broker stays unreachable, or the offset never arrives', () =>
  simulate({}, async (world) => {
    const { kafka } = await createTopic(world);
    const { reader } = openReader(kafka);
    await assert.rejects(world.within(MINUTE, reader.readTo(0, 1)), { code: 'TIMED_OUT' });
    world.brokers.crash(0);
    await assert.rejects(world.within(MINUTE, reader.readToEnd('last-stable')), { retriable: true });
    await assert.rejects(world.within(MINUTE, openReader(kafka).reader.poll()), { retriable: true });
  }));
