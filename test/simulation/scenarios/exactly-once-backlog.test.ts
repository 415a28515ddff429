import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MINUTE, SECOND, simulate } from '../world.ts';

test('exactlyOnce() works through a backlog that takes longer than the transaction timeout', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    await kafka.admin.topics.create({ topic: 'invoices', partitions: 1 });
    await kafka.producer().sendMany(
      'orders',
      Array.from({ length: 40 }, (_, index) => ({ value: `${index}` })),
    );

    const app = world.connect();
    const orders = app.consumer({ group: 'billing', topics: ['orders'], from: 'earliest' });
    void app.exactlyOnce(orders, {
      transactionalId: 'billing',
      handler: async (records, tx) => {
        for (const { value } of records) {
          await world.sleep(2 * SECOND);
          await tx.send('invoices', { value });
        }
      },
    });

    const invoices: number[] = [];
    const output = kafka.consumer({ assign: [{ topic: 'invoices', partition: 0, offset: 0 }] });
    void output.run({ handler: ({ value }) => void invoices.push(Number(Buffer.from(value!).toString())) });
    await world.until(4 * MINUTE, () => invoices.length >= 40);
    assert.deepEqual(
      invoices,
      Array.from({ length: 40 }, (_, index) => index),
    );
  }));
