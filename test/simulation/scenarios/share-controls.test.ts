// Tier: slow, because it simulates three brokers on both engines.
//
// Tests the controls of a whole share group: counts, pause, rate limit, purge and retention.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Kafka, queue } from '@moldau/client';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const PARTITIONS = [0, 1, 2];
const KEEP_UNFINISHED = { 'retention.ms': '-1', 'moldau.retention.share.group': 'workers' };

const configure = (kafka: Kafka, set: Record<string, string>, name = 'workers') =>
  kafka.admin.configs.alter({ type: 'group', name, set });

async function createQueue(world: World, configs = {}): Promise<Kafka> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'jobs', partitions: PARTITIONS.length, configs });
  for (const group of ['workers', 'other'])
    await configure(
      kafka,
      { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' },
      group,
    );
  return kafka;
}

/** Commits `rounds` jobs to each partition, and aborts as many. Each round takes four offsets. */
async function addJobs(kafka: Kafka, rounds: number): Promise<void> {
  await using producer = kafka.producer({ transactionalId: 'adder' });
  const rollback = new Error('rollback');
  for (let index = 0; index < 2 * rounds; index++)
    await producer
      .transaction(async (tx) => {
        await Promise.all(PARTITIONS.map((partition) => tx.send('jobs', { value: 'job', partition })));
        if (index % 2 === 1) throw rollback;
      })
      .catch((error: unknown) => assert.equal(error, rollback));
}

function startWorker(world: World, starts: number[], jobMs = 0) {
  const consumer = world.connect().shareConsumer({ group: 'workers', topics: ['jobs'] });
  void consumer.run({
    concurrency: 4,
    async handler() {
      starts.push(world.clock.monotonic());
      await world.sleep(jobMs);
    },
  });
  return consumer;
}

async function count(kafka: Kafka, group = 'workers'): Promise<string> {
  const backlog = await kafka.admin.shareGroups.backlog(group, ['jobs']);
  const sum = (field: 'waiting' | 'running') => backlog.reduce((total, each) => total + each[field], 0);
  for (const { waiting, oldestWaitingMs, isExact } of backlog)
    assert.deepEqual([isExact, oldestWaitingMs !== undefined], [true, waiting > 0]);
  return `${sum('waiting')} waiting, ${sum('running')} running`;
}

async function logStarts({ admin }: Kafka): Promise<number[]> {
  const found = await admin.offsets.list(
    PARTITIONS.map((partition) => ({ topic: 'jobs', partition, at: 'earliest' as const })),
  );
  return found.orThrow().map(({ offset }) => offset);
}

const startOffsets = (offsets: number[]) =>
  offsets.map((offset, partition) => ({ topic: 'jobs', partition, offset }));

for (const engine of ['local', 'cluster'] as const) {
  const options = { engine, brokers: 3 };

  test(`counts and purges only the waiting jobs of one group (${engine})`, () =>
    simulate(options, async (world) => {
      const kafka = await createQueue(world);
      const purge = async () =>
        (await kafka.admin.shareGroups.purge('workers', ['jobs'])).map(({ purged }) => purged);
      await addJobs(kafka, 2);
      assert.equal(await count(kafka), '6 waiting, 0 running');
      assert.deepEqual(await purge(), [2, 2, 2]);
      const starts: number[] = [];
      startWorker(world, starts, MINUTE);
      await addJobs(kafka, 1);
      await world.sleep(20 * SECOND);
      assert.equal(await count(kafka), '0 waiting, 3 running');
      await configure(kafka, { 'moldau.share.paused': 'true' });
      await world.sleep(SECOND);
      await addJobs(kafka, 3);
      await world.sleep(5 * SECOND);
      assert.equal(await count(kafka), '9 waiting, 3 running');
      assert.deepEqual(await purge(), [3, 3, 3]);
      assert.equal(await count(kafka), '0 waiting, 3 running');
      await addJobs(kafka, 1);
      await world.sleep(MINUTE);
      assert.equal(starts.length, 3);
      await configure(kafka, { 'moldau.share.paused': 'false' });
      await world.sleep(3 * SECOND);
      assert.equal(starts.length, 6);
      assert.equal(await count(kafka, 'other'), '21 waiting, 0 running');
    }));

  test(`all workers and brokers share one rate limit, which markers do not use (${engine})`, () =>
    simulate(options, async (world) => {
      const kafka = await createQueue(world);
      await configure(kafka, {
        'moldau.share.rate.limit.records': '5',
        'moldau.share.rate.limit.ms': '5000',
      });
      await addJobs(kafka, 15);
      const starts: number[] = [];
      for (let worker = 0; worker < 3; worker++) startWorker(world, starts);
      await world.until(2 * MINUTE, () => starts.length === 45);
      assert.equal(starts.length, 45);
      for (const [index, ms] of starts.slice(5).entries())
        assert.ok(ms - starts[index]! > 4500, starts.join());
      assert.ok(starts.at(-1)! - starts[0]! < 50 * SECOND, starts.join());
    }));

  test(`deletes only the jobs that every group has finished (${engine})`, () =>
    simulate(options, async (world) => {
      const kafka = await createQueue(world, KEEP_UNFINISHED);
      await addJobs(kafka, 3);
      (await kafka.admin.shareGroups.alterOffsets('other', startOffsets([4, 12, 12]))).orThrow();
      await world.skip(9 * DAY, 3 * DAY);
      assert.deepEqual(await logStarts(kafka), [0, 0, 0]);
      (await kafka.admin.groups.alterOffsets('auditor', startOffsets([12, 8, 12]))).orThrow();
      const starts: number[] = [];
      const worker = startWorker(world, starts);
      await world.sleep(20 * SECOND);
      await worker.close();
      await world.skip(3 * HOUR, HOUR);
      assert.equal(starts.length, 9);
      assert.deepEqual(await logStarts(kafka), [4, 8, 12]);
    }));

  test(`an idle worker gets a job and closes without delay (${engine})`, () =>
    simulate(options, async (world) => {
      const kafka = await createQueue(world);
      const starts: number[] = [];
      const worker = startWorker(world, starts);
      await world.sleep(20 * SECOND);
      await kafka.producer().send('jobs', { value: 'job' });
      assert.ok(await world.until(SECOND, () => starts.length === 1));
      await world.sleep(8 * SECOND);
      await world.within(SECOND, worker.close());
    }));
}

for (const brokers of [1, 3])
  test(`a rate-limited worker saves up no jobs while its slots are busy (${brokers} brokers)`, () =>
    simulate({ brokers }, async (world) => {
      const kafka = await createQueue(world);
      await configure(kafka, { 'moldau.share.rate.limit.records': '20' });
      const producer = kafka.producer();
      await Promise.all(
        Array.from({ length: 200 }, (_, job) => producer.send('jobs', { value: 'job', partition: job % 3 })),
      );
      const starts: number[] = [];
      void kafka.shareConsumer({ group: 'workers', topics: ['jobs'] }).run({
        concurrency: 1,
        async handler() {
          starts.push(world.clock.monotonic());
          // A slow job delays any buffered jobs toward the next window of the limit.
          await world.sleep([65, 125, 185].includes(starts.length) ? 400 : 5);
        },
      });
      assert.ok(await world.until(MINUTE, () => starts.length === 200));
      const peak = Math.max(
        ...starts.map((from) => starts.filter((ms) => ms >= from && ms < from + 950).length),
      );
      // Each leader can fill the same free slot.
      assert.ok(peak <= 20 + brokers - 1, `${peak} starts in one window`);
      assert.ok(starts.at(-1)! - starts[0]! < 11 * SECOND, starts.join());
    }));

test('a queue keeps, counts, purges, pauses, limits and deletes its jobs without an admin call', () =>
  simulate({ brokers: 2 }, async (world) => {
    const kafka = world.connect();
    const mails = queue<string>(kafka, 'mails');
    await mails.add('purged', { id: 'a', priority: 'low' });
    await mails.add('purged', { delay: 9 * DAY + HOUR });
    await world.skip(9 * DAY, 3 * DAY);
    const { waiting, oldestWaitingMs } = await mails.counts();
    assert.deepEqual([waiting, Math.round(oldestWaitingMs! / DAY)], [1, 9]);
    await mails.repeat('digest', { every: 1000 * DAY }, 'digest');
    assert.equal(await mails.purge(), 2);
    assert.equal((await mails.repeats()).length, 1);
    await mails.pause();
    await assert.rejects(mails.setRateLimit({ max: 0, duration: 1 }), { code: 'INVALID_ARGUMENT' });
    await mails.setRateLimit({ max: 1, duration: MINUTE });
    await mails.add('first', { id: 'a' });
    await mails.add('second');
    const ran: string[] = [];
    void mails.work(({ value }) => void ran.push(value));
    await world.sleep(10 * SECOND);
    assert.deepEqual([await mails.isPaused(), ran], [true, []]);
    await mails.resume();
    await world.sleep(10 * SECOND);
    assert.deepEqual([await mails.isPaused(), ran], [false, ['first']]);
    await mails.setRateLimit(null);
    await world.sleep(3 * SECOND);
    assert.equal(ran.length, 2);
    await world.skip(3 * HOUR, HOUR);
    assert.deepEqual(ran, ['first', 'second']);
    assert.equal(
      (await kafka.admin.offsets.list({ topic: 'mails', partition: 0, at: 'earliest' })).offset,
      2,
    );
  }));

test('the scheduler notices a delayed job promptly in each of many quiet topics', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const producer = kafka.producer();
    const topics = Array.from({ length: 20 }, (_, index) => `quiet-${index}`);
    (await kafka.admin.topics.create(topics.map((topic) => ({ topic, partitions: 1 })))).orThrow();
    await Promise.all(topics.map((topic) => producer.send(topic, { value: 'job', delay: 100 })));
    await world.sleep(20 * SECOND);
    for (const topic of topics) {
      const end = async () => (await kafka.admin.offsets.list({ topic, partition: 0, at: 'latest' })).offset;
      const before = await end();
      await producer.send(topic, { value: 'job', delay: 100 });
      await world.sleep(SECOND);
      assert.ok((await end()) > before, topic);
    }
  }));
