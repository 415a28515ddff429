// Runs random transactions beside a consumer that renews its offsets, while random requests are slow.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, simulate, type World } from '../world.ts';

const PARTITION = { topic: 'refunds', partition: 0 } as const;
const CONSUMERS = 10;

/** Runs transactions that may send offsets and may fail. Then checks the offset of the group. */
async function runTransactions(world: World, group: string): Promise<void> {
  const { random } = world;
  const process = world.spawn();
  const producer = process.connect().producer({ transactionalId: group });
  await producer.transaction(() => {});
  const kafka = process.connectWithDelays(() => (random.chance(0.5) ? random.integer(3 * SECOND) : 0));
  (await kafka.admin.groups.alterOffsets(group, [{ ...PARTITION, offset: 0 }])).orThrow();
  const consumer = kafka.consumer({ group, topics: [PARTITION.topic], autoCommit: false });
  consumer.start();
  while (consumer.lag.length === 0) await process.sleep(10);
  const rollback = new Error('the application aborts the transaction');
  let expected = 0;
  for (let offset = 1; offset <= 3; offset++) {
    const [sendsOffsets, aborts] = [random.chance(0.5), random.chance(0.5)];
    const ended = producer.transaction((tx) =>
      Promise.all([
        sendsOffsets ? tx.sendOffsets(consumer, [{ ...PARTITION, offset }]) : process.sleep(3 * SECOND),
        aborts ? Promise.reject(rollback) : undefined,
      ]),
    );
    await (aborts ? assert.rejects(ended, rollback) : ended);
    if (sendsOffsets && !aborts) expected = offset;
  }
  await process.sleep(3 * SECOND);
  assert.partialDeepStrictEqual(await consumer.committed(), [{ offset: expected }], group);
}

test('a group has the offset of its last committed transaction, whichever requests are slow', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: PARTITION.topic, partitions: 1 });
    await kafka.producer().send(PARTITION.topic, { value: 'a' });
    await Promise.all(Array.from({ length: CONSUMERS }, (_, i) => runTransactions(world, `group-${i}`)));
  }));
