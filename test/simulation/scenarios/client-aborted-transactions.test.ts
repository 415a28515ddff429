// One fetch response can list many aborted transactions, of one producer or of several.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, simulate } from '../world.ts';

test('a consumer omits every aborted transaction of a response', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
    const producers = ['a', 'b'].map((transactionalId) => kafka.producer({ transactionalId }));
    for (const [index, value] of ['kept 1', 'aborted', 'aborted', 'aborted', 'kept 2'].entries()) {
      const ended = producers[index % 2]!.transaction(async (tx) => {
        await tx.send('orders', { value });
        if (value === 'aborted') throw new Error(value);
      });
      await (value === 'aborted' ? assert.rejects(ended, /aborted/) : ended);
    }

    const values: string[] = [];
    const consumer = kafka.consumer({ assign: [{ topic: 'orders', partition: 0 }], from: 'earliest' });
    void consumer.run({ handler: ({ value }) => void values.push(Buffer.from(value!).toString()) });
    await world.sleep(3 * SECOND);
    assert.deepEqual(values, ['kept 1', 'kept 2']);
  }));
