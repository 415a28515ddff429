// Tests what the members of a group process and commit while their partitions change owners.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Consumer, ConsumerOptions, Kafka } from '@moldau/client';
import { HOUR, SECOND, simulate, type World } from '../world.ts';

const RECORDS = 40;

type MemberOptions = Omit<ConsumerOptions, 'topics' | 'assign'>;

/** Creates the topic `orders`, with half of the records in each of its two partitions. */
async function createOrders(world: World): Promise<Kafka> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'orders', partitions: 2 });
  const records = Array.from({ length: RECORDS }, (_, index) => ({ value: '', partition: index % 2 }));
  await kafka.producer().sendMany('orders', records);
  return kafka;
}

function join(kafka: Kafka, options: MemberOptions = {}): Consumer {
  const consumer = kafka.consumer({ group: 'g', topics: ['orders'], from: 'earliest', ...options });
  consumer.start();
  return consumer;
}

for (const protocol of ['classic', 'consumer'] as const)
  test(`no record is processed twice when a loop loses its partition to a new member (${protocol})`, () =>
    simulate({}, async (world) => {
      await createOrders(world);
      const started: string[] = [];
      const startMember = (): Consumer => {
        const consumer = join(world.connect(), { protocol, autoCommit: { interval: HOUR } });
        void (async () => {
          for await (const stream of consumer.partitionStreams())
            void (async () => {
              for await (const { partition, offset } of stream) {
                started.push(`${partition}@${offset}`);
                await world.sleep(SECOND);
              }
            })();
        })();
        return consumer;
      };
      startMember();
      await world.until(10 * SECOND, () => started.length > 2);
      const second = startMember();
      await world.sleep(25 * SECOND);
      assert.equal(second.assignment.length, 1);
      assert.deepEqual([started.length, new Set(started).size], [RECORDS, RECORDS]);
    }));

test('a member without auto-commit commits nothing at a revocation, and cannot commit after it', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const first = join(world.connect(), { autoCommit: false });
    let count = 0;
    for await (const _ of first) if (++count === RECORDS) break;
    const second = join(world.connect(), { autoCommit: false });
    assert.ok(await world.until(20 * SECOND, () => second.assignment.length === 1));
    await assert.rejects(first.commit([{ ...second.assignment[0]!, offset: 7 }]), /no longer owns/);
    assert.deepEqual(await kafka.admin.groups.committed('g'), []);
  }));

test('a member that is cut off loses its partitions, and delivers no buffered record', () =>
  simulate({}, async (world) => {
    await createOrders(world);
    const process = world.spawn();
    let lost = 0;
    const onRebalance = { lost: (partitions: readonly unknown[]) => (lost += partitions.length) };
    const consumer = join(process.connect(), { sessionTimeout: 6 * SECOND, onRebalance });
    const records = consumer.records();
    await records.next();
    world.network.partition(process.host, world.brokers.hosts[0]!);
    await world.sleep(7 * SECOND);
    assert.deepEqual([lost, consumer.assignment], [2, []]);
    await assert.rejects(world.within(SECOND, records.next()), /no result/);
  }));

for (const [name, options, closeOptions, expected] of [
  ['a member hands over its partition at once when it closes', {}, {}, 2],
  ['a member keeps its partition when it closes with `leave: false`', {}, { leave: false }, 1],
  ['a static member keeps its partition when it closes', { instanceId: 'a' }, {}, 1],
] as const)
  test(name, () =>
    simulate({}, async (world) => {
      await createOrders(world);
      const [closing, other] = [join(world.connect(), options), join(world.connect())];
      const isBalanced = () => closing.assignment.length === 1 && other.assignment.length === 1;
      assert.ok(await world.until(20 * SECOND, isBalanced));
      await closing.close(closeOptions);
      await world.sleep(8 * SECOND);
      assert.equal(other.assignment.length, expected);
    }),
  );

test('a member with the default protocol does not convert a classic group', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const classic = join(kafka, { protocol: 'classic' });
    await world.until(10 * SECOND, () => classic.assignment.length > 0);
    const added = join(world.connect());
    assert.ok(await world.until(20 * SECOND, () => added.assignment.length > 0));
    assert.equal((await kafka.admin.groups.describe('g')).type, 'classic');
  }));

test('a closing client lets a running handler send its record, and then commits', () =>
  simulate({}, async (world) => {
    const { admin } = await createOrders(world);
    const kafka = world.connect();
    const producer = kafka.producer();
    const started = Promise.withResolvers<void>();
    const run = kafka
      .consumer({ group: 'g', assign: [{ topic: 'orders', partition: 0 }], from: 'earliest' })
      .run({
        handler: async () => {
          started.resolve();
          await world.sleep(SECOND);
          await producer.send('invoices', { value: '' });
        },
      });
    await started.promise;
    await Promise.all([kafka.close(), run]);
    assert.equal((await admin.groups.committed('g'))[0]?.offset, 1);
  }));
