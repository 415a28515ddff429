// Tests that a running consumer keeps its committed offsets for longer than `offsets.retention.minutes`.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Consumer, Kafka } from '@moldau/client';
import type { ApplicationProcess } from '../application-process.ts';
import { DAY, MINUTE, SECOND, simulate } from '../world.ts';

const PARTITION = { topic: 'refunds', partition: 0 } as const;
const SUBSCRIBED = { group: 'billing', topics: ['refunds'] } as const;
const OFFSET_COMMIT_KEY = 8;
const ONE_WEEK = { config: ['offsets.retention.minutes=10080'] };

type Application = (kafka: Kafka, onRecord: (offset: number) => void) => Promise<void>;

const APPLICATIONS: Record<string, Application> = {
  'default options': (kafka, onRecord) =>
    kafka.consumer(SUBSCRIBED).run({ handler: ({ offset }) => onRecord(offset) }),
  'the classic protocol': (kafka, onRecord) =>
    kafka.consumer({ ...SUBSCRIBED, protocol: 'classic' }).run({ handler: ({ offset }) => onRecord(offset) }),
  'assigned partitions': (kafka, onRecord) =>
    kafka
      .consumer({ group: 'billing', assign: [PARTITION] })
      .run({ handler: ({ offset }) => onRecord(offset) }),
  'manual commits': async (kafka, onRecord) => {
    const consumer = kafka.consumer({ ...SUBSCRIBED, autoCommit: false });
    for await (const { offset } of consumer) {
      onRecord(offset);
      await consumer.commit([{ ...PARTITION, offset: offset + 1 }]);
    }
  },
  'exactlyOnce()': (kafka, onRecord) =>
    kafka.exactlyOnce(kafka.consumer(SUBSCRIBED), {
      transactionalId: 'billing',
      handler: (records) => records.forEach(({ offset }) => onRecord(offset)),
    }),
};

for (const [name, application] of Object.entries(APPLICATIONS)) {
  test(`a consumer with ${name} keeps the offset of a quiet partition through restarts`, () =>
    simulate(ONE_WEEK, async (world) => {
      const kafka = world.connect();
      const producer = kafka.producer();
      await kafka.admin.topics.create({ topic: 'refunds', partitions: 1 });
      const seen: number[] = [];
      const start = async (): Promise<Kafka> => {
        const client = world.connect();
        application(client, (offset) => void seen.push(offset)).catch(() => {});
        await world.sleep(10 * SECOND);
        return client;
      };
      const first = await start();
      await producer.send('refunds', { value: 'a' });
      await world.sleep(10 * SECOND);
      await world.skip(8 * DAY, 4 * DAY);
      await first.close();
      await world.skip(20 * MINUTE);
      // This instance never commits a new offset.
      const second = await start();
      await world.skip(8 * DAY, 4 * DAY);
      await second.close();
      await producer.send('refunds', { value: 'b' });
      await world.skip(20 * MINUTE);
      await start();
      assert.deepEqual(seen, [0, 1]);
    }));
}

test('a consumer keeps its offset while it has delivered a record without committing it', () =>
  simulate(ONE_WEEK, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'refunds', partitions: 1 });
    await kafka.producer().sendMany('refunds', [{ value: 'a' }, { value: 'b' }]);
    // A group member would lose its partition at each step of `skip`, and forget what it has delivered.
    const consumer = kafka.consumer({
      group: 'billing',
      assign: [{ ...PARTITION, offset: 0 }],
      autoCommit: false,
    });
    const records = consumer.records();
    await records.next();
    await records.next();
    await consumer.commit([{ ...PARTITION, offset: 1, metadata: 'note' }]);
    await world.skip(8 * DAY, 2 * DAY);
    assert.partialDeepStrictEqual(await consumer.committed(), [{ offset: 1, metadata: 'note' }]);
  }));

test('a consumer that runs for a moment every few days keeps its offset', () =>
  simulate(ONE_WEEK, async (world) => {
    const { admin } = world.connect();
    await admin.topics.create({ topic: 'refunds', partitions: 1 });
    await world
      .connect()
      .consumer({ group: 'billing', assign: [PARTITION] })
      .commit([{ ...PARTITION, offset: 0 }]);
    for (let run = 0; run < 2; run++) {
      const consumer = world.connect().consumer({ group: 'billing', assign: [PARTITION], from: 'error' });
      consumer.start();
      await world.sleep(2 * SECOND);
      await consumer.close();
      await world.skip(5 * DAY, 5 * DAY);
    }
    assert.equal((await admin.groups.committed('billing')).length, 1);
  }));

test('a renewal keeps the metadata, and never overwrites the offset of a transaction', () =>
  simulate(ONE_WEEK, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'refunds', partitions: 1 });
    const consumer = kafka.consumer({ ...SUBSCRIBED, autoCommit: false, from: 'earliest' });
    const records = consumer.records();
    const committed = async (): Promise<unknown> => {
      await world.sleep(40 * SECOND);
      return (await consumer.committed()).map(({ offset, metadata }) => [offset, metadata]);
    };
    await kafka.producer().send('refunds', { value: 'a' });
    await records.next();
    await consumer.commit([{ ...PARTITION, offset: 1, metadata: 'note' }]);
    assert.deepEqual(await committed(), [[1, 'note']]);

    await kafka.producer().send('refunds', { value: 'b' });
    await records.next();
    await kafka
      .producer({ transactionalId: 'billing' })
      .transaction((tx) => tx.sendOffsets(consumer, [{ ...PARTITION, offset: 2 }]));
    assert.deepEqual(await committed(), [[2, '']]);

    await consumer.commit([{ ...PARTITION, offset: 2 }]);
    consumer.pause([PARTITION]);
    consumer.seek(PARTITION, 0);
    await kafka
      .producer({ transactionalId: 'billing' })
      .transaction((tx) => tx.sendOffsets(consumer, [{ ...PARTITION, offset: 0 }]));
    assert.deepEqual(await committed(), [[0, '']]);
  }));

test('a member that reads without committing keeps its offset through short runs', () =>
  simulate(ONE_WEEK, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'refunds', partitions: 1, configs: { 'retention.ms': '-1' } });
    await kafka.producer().sendMany('refunds', [{ value: 'a' }, { value: 'b' }]);
    await kafka.consumer({ group: 'billing', assign: [PARTITION] }).commit([{ ...PARTITION, offset: 1 }]);
    for (let run = 0; run < 3; run++) {
      const consumer = world.connect().consumer({ ...SUBSCRIBED, autoCommit: false, from: 'error' });
      assert.equal((await consumer.records().next()).value?.offset, 1);
      await consumer.close();
      await world.skip(5 * DAY, 5 * DAY);
    }
  }));

test("a member with `from: 'error'` fails and leaves if its offset is out of range", () =>
  simulate(ONE_WEEK, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'refunds', partitions: 1 });
    await kafka.consumer({ group: 'billing', assign: [PARTITION] }).commit([{ ...PARTITION, offset: 1 }]);
    const consumer = kafka.consumer({ ...SUBSCRIBED, from: 'error' });
    await assert.rejects(consumer.records().next(), { code: 'OFFSET_OUT_OF_RANGE' });
    assert.ok(await world.until(MINUTE, () => consumer.assignment.length === 0));
  }));

/** Creates a consumer whose group has committed offset 0 of one record, and whose commits are slow. */
async function startWithSlowCommits(process: ApplicationProcess): Promise<Consumer> {
  const kafka = process.connect();
  await kafka.admin.topics.create({ topic: 'refunds', partitions: 1 });
  await kafka.producer().send('refunds', { value: 'a' });
  await kafka.consumer({ group: 'billing', assign: [PARTITION] }).commit([{ ...PARTITION, offset: 0 }]);
  const consumer = process
    .connectWithDelays((apiKey) => (apiKey === OFFSET_COMMIT_KEY ? 3 * SECOND : 0))
    .consumer({ ...SUBSCRIBED, autoCommit: false });
  consumer.start();
  while (!consumer.lag.length) await process.sleep(10);
  return consumer;
}

for (const owner of ['another client', 'another process']) {
  test(`a slow renewal does not overwrite the offset of a transaction of ${owner}`, () =>
    simulate(ONE_WEEK, async (world) => {
      const process = world.spawn();
      const consumer = await startWithSlowCommits(process);
      // A producer of the same process may even commit an offset that was not delivered.
      if (owner === 'another process') await consumer.records().next();
      await (owner === 'another process' ? world : process)
        .connect()
        .producer({ transactionalId: 'billing' })
        .transaction((tx) => tx.sendOffsets(consumer, [{ ...PARTITION, offset: 1 }]));
      await world.sleep(10 * SECOND);
      assert.partialDeepStrictEqual(await consumer.committed(), [{ offset: 1 }]);
    }));
}

test('a consumer is stalled while a slow renewal holds back its records', () =>
  simulate(ONE_WEEK, async (world) => {
    const consumer = await startWithSlowCommits(world.spawn());
    const next = consumer.records().next();
    assert.ok(await world.until(3 * SECOND, () => consumer.status.state === 'stalled'));
    await next;
    assert.equal(consumer.status.state, 'running');
  }));

test('offsets that wait for a renewal do not join the next transaction if theirs is aborted', () =>
  simulate(ONE_WEEK, async (world) => {
    const process = world.spawn();
    const producer = process.connect().producer({ transactionalId: 'billing' });
    await producer.transaction(() => {});
    const consumer = await startWithSlowCommits(process);
    const failing = producer.transaction((tx) =>
      Promise.all([
        tx.sendOffsets(consumer, [{ ...PARTITION, offset: 1 }]),
        Promise.reject(new Error('the refund failed')),
      ]),
    );
    await assert.rejects(failing, /the refund failed/);
    await producer.transaction(() => process.sleep(10 * SECOND));
    assert.partialDeepStrictEqual(await consumer.committed(), [{ offset: 0 }]);
  }));

test('exactlyOnce() commits the start position of a quiet partition while another one is busy', () =>
  simulate(ONE_WEEK, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'refunds', partitions: 2 });
    const producer = kafka.producer();
    const send = (): Promise<unknown> => producer.send('refunds', { partition: 0, value: 'a' });
    await send();
    const consumer = kafka.consumer({ ...SUBSCRIBED, from: 'earliest' });
    consumer.start();
    await world.until(MINUTE, () => consumer.lag.length === 2);
    void kafka.exactlyOnce(consumer, { transactionalId: 'billing', handler: send });
    await world.sleep(7 * SECOND);
    assert.equal((await kafka.admin.groups.committed('billing')).length, 2);
  }));

for (const [name, options, kept] of [
  ['the default', {}, 1],
  ['a chosen', ONE_WEEK, 0],
] as const) {
  test(`with ${name} retention, a group that is stopped for eight days has ${kept} offsets`, () =>
    simulate(options, async (world) => {
      const { admin } = world.connect();
      await admin.topics.create({ topic: 'refunds', partitions: 1 });
      await admin.groups.alterOffsets('billing', [{ ...PARTITION, offset: 0 }]);
      await world.skip(8 * DAY, 4 * DAY);
      assert.equal((await admin.groups.committed('billing')).length, kept);
    }));
}
