// Deletes a topic by mistake while real clients use it, and brings it back.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const TOPIC = 'clicks';

async function create(kafka: Kafka, ...values: string[]): Promise<void> {
  await kafka.admin.topics.create({ topic: TOPIC, partitions: 1 });
  await send(kafka, ...values);
}

async function send(kafka: Kafka, ...values: string[]): Promise<void> {
  await using producer = kafka.producer();
  for (const value of values) await producer.send(TOPIC, { value });
}

function consume(world: World, group: string, protocol: 'classic' | 'consumer' = 'consumer') {
  const values: string[] = [];
  const consumer = world.connect().consumer({ group, topics: [TOPIC], from: 'earliest', protocol });
  void consumer.run({ handler: ({ value }) => void values.push(Buffer.from(value!).toString()) });
  return { values, consumer };
}

async function read(world: World, group: string): Promise<string[]> {
  const { values, consumer } = consume(world, group);
  await world.sleep(10 * SECOND);
  await consumer.close();
  return values;
}

async function restart({ brokers }: World): Promise<void> {
  for (const process of brokers.hosts.keys()) brokers.crash(process);
  await Promise.all(brokers.hosts.map((_, process) => brokers.start(process)));
}

for (const engine of ['local', 'cluster'] as const) {
  test(`${engine}: restores the id, the configs and the groups after a crash`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      const { topics, groups, configs } = kafka.admin;
      const { id } = await topics.create({ topic: TOPIC, configs: { 'retention.ms': '-1' } });
      await send(kafka, 'a');
      await read(world, 'billing');
      await send(kafka, 'b');
      await topics.delete(TOPIC);
      assert.deepEqual(await groups.committed('billing'), []);
      await restart(world);
      await world.skip(23 * HOUR);

      assert.deepEqual(await topics.undelete(TOPIC), {
        name: TOPIC,
        id,
        isFromBackup: false,
        appended: [],
        repeatingGroups: [],
      });
      assert.deepEqual(await read(world, 'billing'), ['b']);
      const described = await configs.describe({ type: 'topic', name: TOPIC });
      assert.equal(described.get('retention.ms')?.value, '-1');
    }));

  test(`${engine}: keeps both parts, and running consumers get each record once`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      await create(kafka, 'a');
      await read(world, 'behind');
      await send(kafka, 'b');
      const running = [consume(world, 'classic', 'classic'), consume(world, 'modern')];
      await world.sleep(15 * SECOND);
      await kafka.admin.topics.delete(TOPIC);
      await create(kafka, 'c');
      assert.deepEqual(await read(world, 'behind'), ['c']);

      const expected = ['a', 'b', 'c'];
      const producer = kafka.producer();
      const undeleted = world.sleep(2 * SECOND).then(() => kafka.admin.topics.undelete(TOPIC));
      for (let index = 0; index < 40; index++) {
        await producer.send(TOPIC, { value: String(index) });
        expected.push(String(index));
        await world.sleep(SECOND / 2);
      }
      assert.deepEqual((await undeleted).repeatingGroups, ['behind']);

      assert.deepEqual(await read(world, 'new'), expected);
      assert.deepEqual(await read(world, 'behind'), expected.slice(1));
      assert.deepEqual(
        running.map(({ values }) => values),
        [expected, expected],
      );
      assert.deepEqual(await kafka.admin.topics.listDeleted(), []);
    }));

  test(`${engine}: names a running group that receives the newer records again`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      await create(kafka, 'a');
      await read(world, 'behind');
      await send(kafka, 'b');
      await kafka.admin.topics.delete(TOPIC);
      await create(kafka, 'c');
      const { values } = consume(world, 'behind');
      await world.sleep(10 * SECOND);
      assert.deepEqual((await kafka.admin.topics.undelete(TOPIC)).repeatingGroups, ['behind']);
      await world.sleep(10 * SECOND);
      assert.deepEqual(values, ['c', 'b', 'c']);
    }));

  test(`${engine}: ends each open transaction as its producer has decided`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      await create(kafka);
      const begin = async (value: string) => {
        const { promise: decision, resolve, reject } = Promise.withResolvers<void>();
        const ended = kafka.producer({ transactionalId: value }).transaction(async (transaction) => {
          await transaction.send(TOPIC, { value });
          await decision;
        });
        await world.sleep(SECOND);
        return {
          commit: async () => {
            resolve();
            await ended;
          },
          abort: async () => {
            reject(new Error('abort'));
            await assert.rejects(ended);
          },
        };
      };
      const early = await begin('early');
      const aborted = await begin('aborted');
      const middle = await begin('middle');
      const late = await begin('late');
      await kafka.admin.topics.delete(TOPIC);
      await early.commit();
      await aborted.abort();
      await world.sleep(SECOND);
      await create(kafka, 'plain');
      await middle.commit();
      await (await begin('aborted too')).abort();
      const newer = await begin('newer');
      await kafka.admin.topics.undelete(TOPIC);
      await late.commit();
      await newer.commit();

      assert.deepEqual(await read(world, 'new'), ['early', 'middle', 'late', 'plain', 'newer']);
    }));

  test(`${engine}: a share group gets only the records that it has not acknowledged`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      const work = async (): Promise<string[]> => {
        const values: string[] = [];
        await using consumer = world.connect().shareConsumer({ group: 'workers', topics: [TOPIC] });
        void consumer.run({ handler: ({ value }) => void values.push(Buffer.from(value!).toString()) });
        await world.sleep(10 * SECOND);
        return values;
      };
      await kafka.admin.configs.alter({
        type: 'group',
        name: 'workers',
        set: { 'share.auto.offset.reset': 'earliest' },
      });
      await create(kafka, 'a');
      assert.deepEqual(await work(), ['a']);
      await send(kafka, 'b');
      await kafka.admin.topics.delete(TOPIC);
      await create(kafka);
      const producer = kafka.producer();
      // More than fit in the window of a share partition.
      await Promise.all(Array.from({ length: 3000 }, () => producer.send(TOPIC, { value: 'c' })));
      assert.equal((await work()).length, 3000);
      await send(kafka, 'd');
      await world.skip(HOUR);
      await kafka.admin.topics.undelete(TOPIC);

      assert.deepEqual(await work(), ['b', 'd']);
    }));
}

test('delivers the scheduled records of both parts once', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const schedule = async (part: string): Promise<void> => {
      await create(kafka);
      await using producer = kafka.producer();
      await producer.send(TOPIC, { value: `${part} soon`, delay: SECOND });
      await producer.send(TOPIC, { value: `${part} later`, delay: MINUTE });
      await world.sleep(10 * SECOND);
    };
    await schedule('old');
    await kafka.admin.topics.delete(TOPIC);
    await schedule('new');
    await kafka.admin.topics.undelete(TOPIC);
    await world.sleep(MINUTE);

    assert.deepEqual(await read(world, 'new'), ['old soon', 'new soon', 'old later', 'new later']);
  }));

test('purges only the named topic at once, and its predecessor after a day', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const { topics } = kafka.admin;
    await create(kafka, 'a');
    await topics.delete(TOPIC);
    const deleted = await topics.listDeleted();
    await create(kafka, 'b');
    await topics.delete(TOPIC, { purge: true });
    assert.deepEqual(await topics.listDeleted(), deleted);
    assert.equal(deleted[0]!.purgeAt - deleted[0]!.deletedAt, 24 * HOUR);
    await world.skip(23 * HOUR);
    const files = await world.brokers.countFiles();
    await world.skip(2 * HOUR, HOUR);

    assert.ok((await world.brokers.countFiles()) < files);
    await assert.rejects(topics.undelete(TOPIC), { code: 'RESOURCE_NOT_FOUND' });
  }));
