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
