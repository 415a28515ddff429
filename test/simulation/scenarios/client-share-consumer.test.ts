// Tests share workers that run for long, have a backlog, or take longer than the acquisition lock.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SerdeNotReadyError, type ShareConsumer, type ShareConsumerOptions, topic } from '@moldau/client';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

interface Worker {
  readonly consumer: ShareConsumer<'jobs'>;
  /** The values of the jobs that the worker has started, in order. */
  readonly started: number[];
}

/** Creates the topic and the group, and returns a function that sends the jobs `from` to `to - 1`. */
async function createQueue(
  world: World,
  { partitions = 1, groupConfigs = {} } = {},
): Promise<(from: number, to: number, how?: 'one batch') => Promise<void>> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'jobs', partitions });
  const set = { 'share.auto.offset.reset': 'earliest', ...groupConfigs };
  await kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
  const producer = kafka.producer();
  return async (from, to, how) => {
    const jobs = range(from, to).map((job) => ({ value: String(job) }));
    if (how === 'one batch') await producer.sendMany('jobs', jobs);
    else for (const job of jobs) await producer.send('jobs', job);
  };
}

function startWorker(
  world: World,
  duration: (job: number) => number,
  options: Partial<ShareConsumerOptions<'jobs'>> = {},
): Worker {
  const process = world.spawn('worker');
  const consumer = process.connect().shareConsumer({ group: 'workers', topics: ['jobs'], ...options });
  const started: number[] = [];
  void (async () => {
    for await (const { value } of consumer) {
      const job = Number(Buffer.from(value!).toString());
      started.push(job);
      if (duration(job) > 0) await process.sleep(duration(job));
    }
  })();
  return { consumer, started };
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from }, (_, at) => from + at);
const allStarted = (...workers: Worker[]): number[] =>
  workers.flatMap(({ started }) => started).sort((a, b) => a - b);

test('a worker receives jobs after its topic has been quiet for longer than metadataIdle', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    const worker = startWorker(world, () => 0);
    await send(0, 1);
    await world.sleep(20 * SECOND);
    await world.skip(3 * DAY);
    await send(1, 2);
    await world.sleep(5 * SECOND);
    assert.deepEqual(worker.started, [0, 1]);
  }));

for (const how of [undefined, 'one batch'] as const) {
  test(`a slow worker processes each job of a backlog once (${how ?? 'a batch per job'})`, () =>
    simulate({}, async (world) => {
      const send = await createQueue(world);
      await send(0, 100, how);
      const worker = startWorker(world, () => 2 * SECOND);
      await world.sleep(5 * MINUTE);
      assert.deepEqual(worker.started, range(0, 100));
    }));
}

test('a job that takes longer than the lock is processed once', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    await send(0, 3, 'one batch');
    const errors: unknown[] = [];
    const worker = startWorker(world, () => 100 * SECOND, {
      onAcknowledged: (results) => errors.push(...results.map(({ error }) => error)),
    });
    await world.sleep(90 * SECOND);
    assert.equal(worker.consumer.status.state, 'running');
    await world.sleep(5 * MINUTE);
    assert.deepEqual(worker.started, [0, 1, 2]);
    assert.deepEqual(errors, [undefined, undefined, undefined]);
  }));

test('the jobs that are buffered behind a long job go to another worker', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    await send(0, 100, 'one batch');
    const first = startWorker(world, (job) => (job === 40 ? 10 * MINUTE : 0));
    await world.until(MINUTE, () => first.started.includes(40));
    const second = startWorker(world, () => 0);
    await world.sleep(30 * SECOND);
    assert.deepEqual(allStarted(first, second), range(0, 100));
  }));

test('a worker sees every job if the group does not allow renewals', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world, { groupConfigs: { 'share.renew.acknowledge.enable': 'false' } });
    await send(0, 60, 'one batch');
    const worker = startWorker(world, (job) => (job < 40 ? 0 : 10 * SECOND));
    await world.sleep(5 * MINUTE);
    assert.deepEqual(allStarted(worker), range(0, 60));
  }));

test('a worker is stalled after maxProcessingTime, and another worker gets its job', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    await send(0, 1);
    const hung = startWorker(world, () => 10 * DAY, { maxProcessingTime: MINUTE });
    await world.until(MINUTE, () => hung.started.length === 1);
    const other = startWorker(world, () => 0);
    await world.sleep(MINUTE);
    assert.deepEqual(other.started, []);
    await world.sleep(40 * SECOND);
    assert.deepEqual(other.started, [0]);
    const { status } = hung.consumer;
    assert.match(status.state === 'stalled' ? status.reason : status.state, /lock expired.*jobs-0/);
  }));

test('restarts of a slow worker do not use up the deliveries of jobs that it has not started', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    await send(0, 20, 'one batch');
    const workers: Worker[] = [];
    for (let restart = 0; restart < 7; restart++) {
      const worker = startWorker(world, () => 5 * SECOND);
      workers.push(worker);
      await world.until(MINUTE, () => worker.started.length === 2);
      await worker.consumer.close();
    }
    workers.push(startWorker(world, () => 0));
    await world.sleep(20 * SECOND);
    assert.deepEqual([...new Set(allStarted(...workers))], range(0, 20));
  }));

for (const pauseMs of [0, MINUTE]) {
  test(`a serde's outage does not use up the deliveries of a worker that pauses for ${pauseMs} ms`, () =>
    simulate({}, async (world) => {
      const send = await createQueue(world);
      await send(0, 3, 'one batch');
      const process = world.spawn('worker');
      let isLoaded = false;
      const load = () => process.sleep(10 * MINUTE).then(() => (isLoaded = true));
      const deserialize = (): void => assert.ok(isLoaded, new SerdeNotReadyError('the schema', load));
      const topics = [topic('jobs', { value: { name: 'slow', serialize: () => null, deserialize } })];
      const consumer = process.connect().shareConsumer({ group: 'workers', topics });
      const counts: number[] = [];
      void (async () => {
        for await (const job of consumer) counts.push(job.deliveryCount);
      })();
      await world.sleep(MINUTE);
      process.pause();
      await world.sleep(pauseMs);
      process.resume();
      await world.sleep(10 * MINUTE);
      // The worker has acquired only the first job. Its lock expires during a pause.
      assert.deepEqual(counts, [pauseMs === 0 ? 1 : 2, 1, 1]);
    }));
}

test('three workers get equal numbers of the keyless jobs that are sent one by one', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world, { partitions: 3 });
    const workers = range(0, 3).map(() => startWorker(world, () => 300));
    await world.sleep(20 * SECOND);
    await send(0, 30);
    await world.sleep(20 * SECOND);
    assert.deepEqual(
      workers.map(({ started }) => started.length),
      [10, 10, 10],
    );
  }));

test('a worker that closes before the response to its join does not stay in the group', () =>
  simulate({}, async (world) => {
    await createQueue(world);
    const shareGroupHeartbeatKey = 76;
    const process = world.spawn('worker');
    const kafka = process.connectWithDelays((apiKey) => (apiKey === shareGroupHeartbeatKey ? 500 : 0));
    const consumer = kafka.shareConsumer({ group: 'workers', topics: ['jobs'] });
    void consumer[Symbol.asyncIterator]().next();
    await world.sleep(400);
    await consumer.close();
    await world.sleep(5 * SECOND);
    const group = await world.connect().admin.groups.describe('workers');
    assert.deepEqual(group.members, []);
  }));

test('a worker that closes right after it has accepted a job does not leave it to the next one', () =>
  simulate({}, async (world) => {
    const send = await createQueue(world);
    await send(0, 2, 'one batch');
    const first = world.connect().shareConsumer({ group: 'workers', topics: ['jobs'] });
    for await (const record of first) {
      record.accept();
      break;
    }
    await first.close();
    const second = startWorker(world, () => 0);
    await world.sleep(2 * MINUTE);
    assert.deepEqual(second.started, [1]);
  }));
