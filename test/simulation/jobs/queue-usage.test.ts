// Tier: slow, because it simulates brokers and workers.
//
// Tests a queue in the ways that applications from BullMQ use it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Job, queue } from '@moldau/client';
import { DAY, MINUTE, SECOND, simulate } from '../world.ts';
import { createQueue, fail, jobs, range, startWorker } from './worker-fixture.ts';

for (const controls of [['pause'], ['purge'], ['pause', 'purge']] as const)
  for (const total of [110, 300])
    test(`a worker gives up prefetched jobs after ${controls.join(' and ')} (${total} jobs)`, () =>
      simulate({}, async (world) => {
        const mails = queue<number>(world.connect(), 'mails');
        await mails.addMany(range(total).map((value) => ({ value })));
        const started: number[] = [];
        const busy = Promise.withResolvers<void>();
        void queue<number>(world.connect(), 'mails').work(async ({ value }) => {
          if (started.push(value) === 95) busy.resolve();
          await world.sleep(30);
        });
        await busy.promise;
        for (const control of controls) await mails[control]();
        const limit = started.length + 2;
        await world.sleep(3 * SECOND);
        const stoppedAt = started.length;
        assert.ok(stoppedAt <= limit, `${stoppedAt} jobs have started, and the limit is ${limit}`);
        await mails.resume();
        await mails.add(total);
        await world.sleep(10 * SECOND);
        assert.deepEqual(started, [...range(controls.at(-1) === 'purge' ? stoppedAt : total), total]);
      }));

test('a retry that waits in its worker is delayed, has its error and can be canceled', () =>
  simulate({ config: ['moldau.scheduler.enable=false'] }, async (world) => {
    const mails = queue(world.connect(), 'mails');
    await mails.add(1, { id: 'a', retry: { backoff: [20 * SECOND] } });
    let calls = 0;
    void mails.work(() => fail(`call ${++calls}`));
    await world.sleep(10 * SECOND);
    assert.partialDeepStrictEqual(await mails.get('a'), { state: 'delayed', errors: ['call 1'] });
    assert.equal(await mails.cancel('a'), true);
    await world.sleep(20 * SECOND);
    assert.equal(calls, 1);
  }));

test('the default maximum of a backoff does not shorten its first delay', () =>
  simulate({}, async (world) => {
    await createQueue(world, [1]);
    const { calls } = startWorker(world, () => fail('down'), { retry: { backoff: { initial: 5 * MINUTE } } });
    await world.sleep(1.5 * MINUTE);
    assert.equal(calls.length, 1);
  }));

test('the backlog of stopped workers has no aborted jobs', () =>
  simulate({}, async (world) => {
    const { kafka, send } = await createQueue(world, [1]);
    const worker = startWorker(world, () => {});
    await world.sleep(10 * SECOND);
    await worker.consumer.close();
    const rollback = kafka.producer({ transactionalId: 'a' }).transaction(async (tx) => {
      await tx.send(jobs, { value: 2 });
      fail('rollback');
    });
    await assert.rejects(rollback, /rollback/);
    await send([3]);
    await world.sleep(SECOND);
    assert.equal((await kafka.admin.shareGroups.backlog('workers', ['jobs']))[0]!.waiting, 1);
    assert.equal((await kafka.admin.shareGroups.purge('workers', ['jobs']))[0]!.purged, 1);
  }));

test('a queue object for each job creates no further producers', (t) =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const { mock } = t.mock.method(kafka, 'producer');
    for (const value of range(3)) await queue(kafka, 'mails').add(value);
    assert.equal(mock.callCount(), 1);
  }));

test('a topic that becomes a queue keeps finished records for its former retention', () =>
  simulate({}, async (world) => {
    const { kafka } = await createQueue(world, [1]);
    await kafka.admin.topics.create({ topic: 'jobs.low', configs: { 'retention.ms': '-1' } });
    for (const client of [kafka, world.connect()]) await queue(client, 'jobs').add(2);
    const kept = ['jobs', 'jobs.low', 'jobs.high'].map(async (name) => {
      const configs = await kafka.admin.configs.describe({ type: 'topic', name });
      return configs.get('moldau.retention.finished.ms')?.value;
    });
    assert.deepEqual(await Promise.all(kept), [String(7 * DAY), String(Number.MAX_SAFE_INTEGER), undefined]);
  }));

test('a queue gets its priorities while one of its replicas is down, and they share a leader', () =>
  simulate({ engine: 'cluster', brokers: 3 }, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'mails', assignments: [[1, 0, 2]] });
    const listLeaders = async () => {
      const topics = await kafka.admin.topics.describe(['mails', 'mails.high', 'mails.low']);
      return topics.values.map(({ partitions }) => partitions[0]!.leader);
    };
    await world.brokers.stop(1);
    await world.sleep(10 * SECOND);
    await queue<number>(kafka, 'mails').add(1, { priority: 'low' });
    const [leader] = await listLeaders();
    assert.deepEqual(await listLeaders(), [leader, leader, leader]);
    await world.brokers.start(1);
    await world.sleep(MINUTE);
    assert.equal(new Set(await listLeaders()).size, 1);
  }));

test('addMany() settles the jobs that it has started before it throws', () =>
  simulate({}, async (world) => {
    const mails = queue<number>(world.connect(), 'mails');
    function* jobsThenError() {
      yield* [{ value: 1, delay: -1 }, { value: 2 }];
      fail('no more rows');
    }
    await assert.rejects(mails.addMany(jobsThenError()), /no more rows/);
    assert.equal((await mails.counts()).waiting, 1);
  }));

test('onDead gets the job with its id and its value', () =>
  simulate({}, async (world) => {
    const mails = queue<string>(world.connect(), 'mails');
    const dead = Promise.withResolvers<Job<string> | undefined>();
    void mails.work(() => fail('planned'), {
      retry: { attempts: 1 },
      onDead: ({ job }) => dead.resolve(job),
    });
    await mails.add('hello', { id: 'ada' });
    const job = await dead.promise;
    assert.deepEqual([job?.id, job?.value], ['ada', 'hello']);
  }));

test('a signal ends the wait of add(), and an aborted one adds nothing', () =>
  simulate({}, async (world) => {
    const mails = queue<number>(world.connect(), 'mails');
    await assert.rejects(mails.add(1, { signal: AbortSignal.abort() }), { code: 'ABORTED' });
    const request = new AbortController();
    const adding = mails.add(2, { signal: request.signal });
    request.abort();
    await assert.rejects(adding, { code: 'ABORTED' });
    await world.sleep(10 * SECOND);
    assert.equal((await mails.counts()).waiting, 1);
  }));
