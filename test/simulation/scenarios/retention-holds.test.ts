// The default retention waits for the sinks that Connect has listed, on both engines.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedCluster } from '@moldau/broker/test-support';
import type { Kafka } from '@moldau/client';
import { SINKS_TOPIC, toSinkListRecord, toSinkListTombstone } from '@moldau/protocol/records/sink-list';
import { ENGINES } from '../brokers.ts';
import { DAY, MINUTE, simulate, type World } from '../world.ts';

const TOPICS = {
  orders: {},
  chosen: { 'retention.ms': String(7 * DAY) },
  unlisted: {},
};
const SINK = { group: 'connect-a', connector: 'a', owner: '', topics: ['orders', 'chosen'], starts: {} };
/** In a cluster, one of them has another leader than the list, and one another than the group. */
const PARTITIONS = [0, 1];

async function setUp(world: World): Promise<Kafka> {
  const kafka = world.connect();
  await using producer = kafka.producer();
  await kafka.admin.topics.create({
    topic: SINKS_TOPIC,
    partitions: 1,
    configs: { 'cleanup.policy': 'compact' },
  });
  const invalid = ['{', 'null', '{"version":1,"topics":3}'].map((value) => ({ key: 'other', value }));
  await producer.sendMany(SINKS_TOPIC, [...invalid, toSinkListRecord(SINK)]);
  for (const [topic, configs] of Object.entries(TOPICS)) {
    await kafka.admin.topics.create({ topic, partitions: PARTITIONS.length, configs });
    for (const partition of PARTITIONS)
      for (const value of ['a', 'b', 'c']) await producer.send(topic, { partition, value });
  }
  return kafka;
}

async function listStarts({ admin }: Kafka, topic: string): Promise<number[]> {
  const specs = PARTITIONS.map((partition) => ({ topic, partition, at: 'earliest' as const }));
  return (await admin.offsets.list(specs)).orThrow().map(({ offset }) => offset);
}

async function commit({ admin }: Kafka, group: string, topic: string, offset: number): Promise<void> {
  const offsets = PARTITIONS.map((partition) => ({ topic, partition, offset }));
  (await admin.groups.alterOffsets(group, offsets)).orThrow();
}

for (const engine of ENGINES)
  test(`${engine}: only a default retention waits, and only for a listed sink`, () =>
    simulate({ engine }, async (world) => {
      const kafka = await setUp(world);
      await commit(kafka, 'billing', 'unlisted', 0);
      await world.skip(9 * DAY);
      const { brokers } = world;
      for (const process of brokers.hosts.keys()) brokers.crash(process);
      await Promise.all(brokers.hosts.map((_, process) => brokers.start(process)));
      await world.sleep(6 * MINUTE);
      assert.deepEqual(await listStarts(kafka, 'orders'), [0, 0]);
      for (const topic of ['chosen', 'unlisted']) assert.deepEqual(await listStarts(kafka, topic), [3, 3]);

      await commit(kafka, SINK.group, 'orders', 2);
      await world.skip(20 * MINUTE);
      assert.deepEqual(await listStarts(kafka, 'orders'), [2, 2]);
      await kafka.producer().sendMany(SINKS_TOPIC, [toSinkListTombstone(SINK)]);
      await world.skip(20 * MINUTE);
      assert.deepEqual(await listStarts(kafka, 'orders'), [3, 3]);
    }));

for (const engine of ENGINES)
  test(`${engine}: retention.bytes does not wait`, () =>
    simulate({ engine }, async (world) => {
      const kafka = await setUp(world);
      await kafka.admin.configs.alter({
        type: 'topic',
        name: 'orders',
        set: { 'retention.bytes': '100000' },
      });
      await world.skip(9 * DAY);
      const producer = kafka.producer({ compression: 'none' });
      for (let index = 0; index < 3; index++) {
        await producer.send('orders', { partition: 0, value: Buffer.alloc(110_000) });
        await world.skip(DAY);
      }
      const [large, small] = await listStarts(kafka, 'orders');
      assert.ok(large! >= 3, `the log starts at ${large}`);
      assert.equal(small, 0);
    }));

test("the broker's retention is a deadline too", () =>
  simulate({ config: ['log.retention.hours=168'] }, async (world) => {
    const kafka = await setUp(world);
    await world.skip(9 * DAY);
    assert.deepEqual(await listStarts(kafka, 'orders'), [3, 3]);
  }));

test('stops waiting when the disk is nearly full', () =>
  simulate({}, async (world) => {
    const kafka = await setUp(world);
    await world.skip(9 * DAY);
    assert.deepEqual(await listStarts(kafka, 'orders'), [0, 0]);
    const { cluster } = world.brokers;
    assert.ok(cluster instanceof SimulatedCluster);
    const { free, total } = await cluster.running.brokers[0]!.context.logs.space();
    cluster.disk.setCapacity(Math.ceil((total - free) * 1.04));
    await world.skip(20 * MINUTE);
    assert.deepEqual(await listStarts(kafka, 'orders'), [3, 3]);
  }));
