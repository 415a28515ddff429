// Tests producers whose producer id, transactional id or transaction expires.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka, Transaction } from '@moldau/client';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

/** Returns the committed values of the topic `out`. */
async function readOutput(world: World): Promise<string[]> {
  const values: string[] = [];
  const consumer = world.connect().consumer({ assign: [{ topic: 'out', partition: 0 }], from: 'earliest' });
  void consumer.run({ handler: ({ value }) => void values.push(Buffer.from(value!).toString()) });
  await world.sleep(3 * SECOND);
  return values;
}

async function createTopics(world: World): Promise<Kafka> {
  const kafka = world.connect();
  const configs = { 'retention.ms': -1 };
  await kafka.admin.topics.create(['in', 'out'].map((topic) => ({ topic, partitions: 1, configs })));
  return kafka;
}

async function expireTransactionalIds(world: World): Promise<void> {
  await world.sleep(10 * SECOND);
  await world.skip(8 * DAY, 8 * DAY);
  assert.deepEqual(await world.connect().admin.transactions.list(), []);
}

test('an idempotent producer continues after its producer id has expired', () =>
  simulate({}, async (world) => {
    const kafka = await createTopics(world);
    const producer = kafka.producer();
    await producer.send('out', { value: 'a' });
    await world.skip(3 * DAY);
    assert.deepEqual(await kafka.admin.transactions.describeProducers({ topic: 'out', partition: 0 }), []);
    await Promise.all(['b', 'c'].map((value) => producer.send('out', { value })));
    assert.deepEqual(await readOutput(world), ['a', 'b', 'c']);
  }));

test('exactlyOnce() continues after its transactional id has expired', () =>
  simulate({}, async (world) => {
    const kafka = await createTopics(world);
    const application = world.connect();
    const consumer = application.consumer({ group: 'g', topics: ['in'], from: 'earliest' });
    const running = application.exactlyOnce(consumer, {
      transactionalId: 'copy',
      handler: async (records, tx) => {
        for (const { value } of records) await tx.send('out', { value });
      },
    });
    await kafka.producer().send('in', { value: 'a' });
    await expireTransactionalIds(world);
    await kafka.producer().send('in', { value: 'b' });
    await Promise.race([running, world.sleep(10 * SECOND)]);
    assert.deepEqual(await readOutput(world), ['a', 'b']);
  }));

test('a producer whose transactional id has expired does not fence the new owner of that id', () =>
  simulate({}, async (world) => {
    await createTopics(world);
    const [old, current] = [0, 1].map(() => world.connect().producer({ transactionalId: 'copy' }));
    await old!.transaction((tx) => tx.send('out', { value: 'a' }));
    await expireTransactionalIds(world);
    await current!.transaction((tx) => tx.send('out', { value: 'b' }));
    await assert.rejects(
      old!.transaction((tx) => tx.send('out', { value: 'zombie' })),
      { code: 'PRODUCER_FENCED' },
    );
    await current!.transaction((tx) => tx.send('out', { value: 'c' }));
    assert.deepEqual(await readOutput(world), ['a', 'b', 'c']);
  }));

test('without retries, an expired transactional id fails one transaction and names the remedy', () =>
  simulate({}, async (world) => {
    const producer = (await createTopics(world)).producer({ transactionalId: 'copy' });
    const send = (value: string): Promise<unknown> =>
      producer.transaction((tx) => tx.send('out', { value }), { retries: 0 });
    await send('a');
    await expireTransactionalIds(world);
    await assert.rejects(send('b'), { hint: /transactional\.id\.expiration\.ms.*Run the transaction again/ });
    await send('b');
    assert.deepEqual(await readOutput(world), ['a', 'b']);
  }));

for (const next of ['commit', 'send'] as const) {
  test(`a ${next} after transactionTimeout fails with that cause, and the producer stays usable`, () =>
    simulate({}, async (world) => {
      const producer = (await createTopics(world)).producer({ transactionalId: 'copy' });
      const slow = async (tx: Transaction): Promise<void> => {
        await tx.send('out', { value: 'a' });
        await world.skip(2 * MINUTE);
        if (next === 'send') await tx.send('out', { value: 'b' });
      };
      await assert.rejects(producer.transaction(slow, { retries: 0 }), {
        message: /open for \d+ ms, which exceeds transactionTimeout \(60000 ms\)/,
      });
      await producer.transaction((tx) => tx.send('out', { value: 'c' }));
      assert.deepEqual(await readOutput(world), ['c']);
    }));
}
