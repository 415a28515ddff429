// A reader that starts at `latest` must not skip the records that are written to a partition between its
// creation and the moment at which the reader detects it.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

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
