// Tests which jobs a share group delivers again after a loop has ended.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SECOND, simulate, type World } from '../world.ts';

const WORKER = { group: 'workers', topics: ['jobs'] } as const;

async function sendJobs(world: World, length: number): Promise<void> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'jobs', partitions: 1 });
  await kafka.admin.configs.alter({
    type: 'group',
    name: 'workers',
    set: { 'share.auto.offset.reset': 'earliest' },
  });
  await kafka.producer().sendMany(
    'jobs',
    Array.from({ length }, () => ({ value: '' })),
  );
}

test('a loop that exits releases its current job at once', () =>
  simulate({}, async (world) => {
    await sendJobs(world, 2);
    const consumer = world.connect().shareConsumer(WORKER);
    for await (const { offset } of consumer) if (offset === 1) break;
    const { value: job } = await world.within(5 * SECOND, consumer[Symbol.asyncIterator]().next());
    assert.deepEqual([job?.offset, job?.deliveryCount], [1, 2]);
  }));

test('with explicit acknowledgement, only the released and the unacknowledged job are delivered again', () =>
  simulate({}, async (world) => {
    await sendJobs(world, 5);
    const consumer = world.connect().shareConsumer({ ...WORKER, acknowledge: 'explicit' });
    for await (const job of consumer) {
      const method = (['accept', 'reject', undefined, 'release', 'accept'] as const)[job.offset];
      if (method === undefined) continue;
      job[method]();
      assert.throws(() => job.release(), { code: 'INVALID_STATE' });
      if (job.offset === 4) break;
    }
    await consumer.close();
    const redelivered: number[] = [];
    void world
      .connect()
      .shareConsumer(WORKER)
      .run({ handler: ({ offset }) => void redelivered.push(offset) });
    await world.sleep(10 * SECOND);
    assert.deepEqual(new Set(redelivered), new Set([2, 3]));
  }));
