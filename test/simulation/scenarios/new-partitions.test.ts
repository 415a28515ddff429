// A group that starts at `latest` must not skip any record that is written after its start.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

const READERS = {
  consumer: (world: World) => world.connect().consumer({ group: 'g', topics: ['orders'] }),
  'share consumer': (world: World) => world.connect().shareConsumer({ group: 'g', topics: ['orders'] }),
};

function collect(records: AsyncIterable<{ readonly value: Uint8Array | null }>): string[] {
  const values: string[] = [];
  void (async () => {
    for await (const { value } of records) values.push(Buffer.from(value!).toString());
  })();
  return values;
}

for (const [name, createReader] of Object.entries(READERS)) {
  test(`a ${name} reads an added partition from its start`, () =>
    simulate({}, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      await kafka.producer().send('orders', { value: 'before the start' });
      const values = collect(createReader(world));
      await world.sleep(12 * SECOND);

      await kafka.admin.topics.addPartitions({ topic: 'orders', total: 2 });
      await world.connect().producer().send('orders', { partition: 1, value: 'added' });

      await world.until(MINUTE, () => values.length > 0);
      assert.deepEqual(values, ['added']);
    }));
}

for (const subscription of ['orders', /^orders/]) {
  test(`a consumer of ${subscription} reads a topic that is created later from its start`, () =>
    simulate({}, async (world) => {
      const values = collect(world.connect().consumer({ group: 'g', topics: [subscription] }));
      await world.sleep(12 * SECOND);

      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
      await kafka.producer().send('orders', { value: 'first' });

      await world.until(MINUTE, () => values.length > 0);
      assert.deepEqual(values, ['first']);
    }));
}

test('a share group applies share.auto.offset.reset to the partitions whose offsets were not altered', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const { topics, shareGroups } = kafka.admin;
    await topics.create({ topic: 'orders', partitions: 2 });
    for (const partition of [0, 1])
      await kafka.producer().send('orders', { partition, value: `old ${partition}` });
    (await shareGroups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 0 }])).orThrow();
    await topics.addPartitions({ topic: 'orders', total: 3 });
    await world.connect().producer().send('orders', { partition: 2, value: 'added' });
    assert.equal((await shareGroups.offsets('g')).length, 1);

    const values = collect(READERS['share consumer'](world));
    await world.sleep(12 * SECOND);
    assert.deepEqual(values.toSorted(), ['added', 'old 0']);
  }));

for (const [name, createReader] of Object.entries(READERS)) {
  test(`a ${name} reads a partition that was added while its group was stopped for a month`, () =>
    simulate({}, async (world) => {
      const { admin } = world.connect();
      await admin.topics.create({ topic: 'orders', partitions: 1 });
      await world.connect().producer().send('orders', { value: 'before the start' });
      const first = createReader(world);
      collect(first);
      await world.sleep(12 * SECOND);
      await first.close();

      await world.skip(30 * DAY, 10 * DAY);
      await admin.topics.addPartitions({ topic: 'orders', total: 2 });
      for (const partition of [0, 1])
        await world
          .connect()
          .producer()
          .send('orders', { partition, value: `new ${partition}` });
      const values = collect(createReader(world));
      await world.sleep(12 * SECOND);
      assert.deepEqual(values.toSorted(), ['new 0', 'new 1']);
    }));
}

for (const protocol of ['classic', 'consumer'] as const) {
  test(`the members of a new ${protocol} group share one start, which is stored without a commit`, () =>
    simulate({}, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'orders', partitions: 3 });
      const send = (value: string) =>
        kafka.producer().sendMany(
          'orders',
          [0, 1, 2].map((partition) => ({ partition, value })),
        );
      const options = { group: 'g', topics: ['orders'], protocol, autoCommit: false };
      await send('old');
      const members = [0, 1, 2].map(() => world.connect().consumer(options));
      const early = members.map(collect);
      await world.sleep(20 * SECOND);
      assert.deepEqual(early.flat(), []);
      await Promise.all(members.map((member) => member.close()));

      await send('new');
      const values = collect(world.connect().consumer(options));
      await world.sleep(12 * SECOND);
      assert.deepEqual(values, ['new', 'new', 'new']);
    }));
}

test('a consumer that starts later with another assigned partition shares the start of its group', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 2 });
    const read = (partition: number) =>
      collect(world.connect().consumer({ group: 'g', assign: [{ topic: 'orders', partition }] }));
    await kafka.producer().send('orders', { partition: 1, value: 'old' });
    read(0);
    await world.sleep(SECOND);
    await kafka.producer().send('orders', { partition: 1, value: 'new' });
    const values = read(1);
    await world.sleep(2 * SECOND);
    assert.deepEqual(values, ['new']);
  }));

test('a group reads all of a topic that it did not subscribe to at its start', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    for (const topic of ['orders', 'refunds']) await kafka.admin.topics.create({ topic, partitions: 1 });
    await kafka.admin.groups.seek('g', 'latest', { topics: ['refunds'] });
    await kafka.producer().send('orders', { value: 'first' });
    const values = collect(READERS.consumer(world));
    await world.sleep(12 * SECOND);
    assert.deepEqual(values, ['first']);
  }));

test('a group whose offset is after the log end reads the log again', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    await kafka.producer().send('orders', { value: 'first' });
    await kafka.admin.groups.alterOffsets('g', [{ topic: 'orders', partition: 0, offset: 9 }]);
    const values = collect(kafka.consumer({ group: 'g', topics: ['orders'], onOffsetReset() {} }));
    await world.sleep(12 * SECOND);
    assert.deepEqual(values, ['first']);
  }));
