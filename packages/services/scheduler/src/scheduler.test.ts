import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MemoryCluster, TARGET } from '../test-support/memory-cluster.ts';
import { ScheduleTask } from './delivery/schedule-task.ts';
import { Scheduler } from './scheduler.ts';

function setUp(maxBytes?: number) {
  const cluster = new MemoryCluster();
  const logger = { info: () => {}, warn: () => {}, error: () => {} };
  const scheduler = new Scheduler({ connection: { brokers: ['unused:1'] }, logger, maxBytes });
  Object.assign(scheduler, { kafka: Object.assign(cluster.kafka, { close: async () => {} }) });
  const read = (name: string) =>
    scheduler.collectMetrics().find((family) => family.name === `moldau_scheduler_${name}`);
  return { cluster, scheduler, read };
}

test('runs one task for each valid target, until the target is removed or the scheduler is closed', async (t) => {
  const { cluster, scheduler, read } = setUp();
  const stop = t.mock.method(ScheduleTask.prototype, 'stop');
  cluster.schedule('a', -2000);
  scheduler.assign([TARGET, 'other', '_schedules.a', '']);
  assert.deepEqual(read('up')!.labelValues, [TARGET, 'other']);
  scheduler.assign([TARGET]);
  await cluster.runFor(1000);
  assert.deepEqual(
    [scheduler.isIdle(TARGET, 1), scheduler.isIdle('other', 0), stop.mock.callCount()],
    [true, false, 1],
  );
  assert.deepEqual([scheduler.status.state, read('delivered_records_total')!.values], ['running', [1]]);
  await cluster.run(scheduler.close());
  scheduler.assign([TARGET]);
  assert.deepEqual([read('up'), cluster.producers.every(({ isClosed }) => isClosed)], [undefined, true]);
});

test('a task may use the memory that the others leave, also after its target has moved', async () => {
  const { cluster, scheduler } = setUp(10_000);
  // These take about 9,000 bytes.
  for (let index = 0; index < 90; index++) cluster.schedule(`${index}`, 3_600_000);
  for (let round = 0; round < 2; round++) {
    cluster.checkpoint = undefined;
    scheduler.assign([TARGET, 'other']);
    await cluster.runFor(1500);
    assert.partialDeepStrictEqual(JSON.parse(cluster.checkpoint!['metadata']), {
      pending: 90,
      isExact: true,
    });
    scheduler.assign([]);
    await cluster.runFor(100);
  }
});

test('refreshes the metadata at most once per second, and waits for it for at most 500 ms', async (t) => {
  const { cluster, scheduler } = setUp();
  const refresh = t.mock.method(cluster.kafka.cluster, 'refreshMetadata', () => new Promise(() => {}));
  for (const delayMs of [0, 700, 1200]) cluster.schedule(`${delayMs}`, delayMs);
  scheduler.assign([TARGET]);
  const progress = [];
  for (let step = 0; step < 5; step++) {
    await cluster.runFor(400);
    progress.push(cluster.delivered.length);
  }
  assert.deepEqual([progress, refresh.mock.callCount()], [[0, 2, 2, 2, 3], 2]);
});
