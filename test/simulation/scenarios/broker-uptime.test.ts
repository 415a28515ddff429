// Tests brokers with default configs that run for longer than 2^31 ms, which is 24.8 days.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { DAY, simulate } from '../world.ts';

for (const engine of ['local', 'cluster'] as const) {
  test(`retention of 7 and of 30 days applies on time, and writes continue (${engine})`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'week', partitions: 1 });
      await kafka.admin.topics.create({
        topic: 'month',
        partitions: 1,
        configs: { 'retention.ms': String(30 * DAY) },
      });
      const producer = kafka.producer();
      const topics = ['week', 'month'];
      const send = () =>
        Promise.all(topics.map(async (topic) => (await producer.send(topic, { value: 'x' })).offset));
      const startOffsets = async (): Promise<unknown[]> => {
        const listed = await kafka.admin.offsets.list(
          topics.map((topic) => ({ topic, partition: 0, at: 'earliest' as const })),
        );
        return [...listed].map(({ value }) => value?.offset);
      };
      await send();
      await world.skip(6 * DAY, 6 * DAY);
      assert.deepEqual(await startOffsets(), [0, 0]);
      await world.skip(22 * DAY, 11 * DAY);
      assert.deepEqual(await startOffsets(), [1, 0]);
      await world.skip(4 * DAY, 4 * DAY);
      assert.deepEqual(await startOffsets(), [1, 1]);
      assert.deepEqual(await send(), [1, 1]);
    }));
}
