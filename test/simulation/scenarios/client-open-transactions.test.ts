// Tests what consumers see of an open transaction, and whose offsets a transaction may commit.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { SECOND, simulate, type World } from '../world.ts';

const ORDERS = { topic: 'orders', partition: 0 };

async function createOrders(world: World): Promise<Kafka> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
  await kafka.producer().sendMany('orders', [{ value: 'a' }, { value: 'b' }, { value: 'c' }]);
  return kafka;
}

test('a consumer that starts at the end during a transaction has no lag, and then reads its records', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const consumer = world.connect().consumer({ assign: [ORDERS] });
    await kafka.producer({ transactionalId: 'x' }).transaction(async (tx) => {
      await tx.send('orders', { value: 'd' });
      consumer.start();
      await world.sleep(SECOND);
      assert.equal(consumer.lagOf(ORDERS)?.lag, 0);
      assert.equal((await consumer.endOffsets())[0]?.offset, 3);
    });
    assert.equal((await world.within(SECOND, consumer.records().next())).value?.offset, 3);
  }));

test('a consumer that starts during a transaction waits for the offset that it commits', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const consumer = world.connect().consumer({ group: 'g', assign: [ORDERS], from: 'earliest' });
    const group = { groupId: 'g', generationId: -1, memberId: '', groupInstanceId: null };
    await kafka.producer({ transactionalId: 'x' }).transaction(async (tx) => {
      await tx.sendOffsets(group, [{ ...ORDERS, offset: 2, metadata: 'note' }]);
      consumer.start();
      await world.sleep(SECOND);
    });
    assert.equal((await consumer.records().next()).value?.offset, 2);
    assert.equal((await consumer.committed())[0]?.metadata, 'note');
  }));

test('a transaction cannot commit the offsets of a member that has left its group', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const options = { group: 'g', topics: ['orders'], from: 'earliest', autoCommit: false } as const;
    const former = kafka.consumer(options);
    await former.records().next();
    const staleMetadata = former.groupMetadata!;
    await former.close();
    await world.connect().consumer(options).records().next();
    const producer = kafka.producer({ transactionalId: 'x' });
    for (const [member, code] of [
      [staleMetadata, 'UNKNOWN_MEMBER_ID'],
      [{ groupMetadata: undefined }, 'INVALID_STATE'],
    ] as const)
      await assert.rejects(
        producer.transaction((tx) => tx.sendOffsets(member, [{ ...ORDERS, offset: 1 }])),
        { code },
      );
    assert.deepEqual(await kafka.admin.groups.committed('g'), []);
  }));

test('exactlyOnce() puts at most maxRecords into a transaction', () =>
  simulate({}, async (world) => {
    const kafka = await createOrders(world);
    const sizes: number[] = [];
    const consumer = kafka.consumer({ group: 'g', topics: ['orders'], from: 'earliest' });
    const handler = (records: readonly unknown[]): void => void sizes.push(records.length);
    void kafka.exactlyOnce(consumer, { transactionalId: 'x', maxRecords: 2, handler });
    await world.until(10 * SECOND, () => sizes.length === 2);
    assert.deepEqual(sizes, [2, 1]);
  }));
