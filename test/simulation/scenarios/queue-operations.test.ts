// Tier: slow, because it starts several simulated clusters.
// Tests the redrives and the counts of `queue()`, and ids that lack a record or memory.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type Kafka, PermanentError, queue } from '@moldau/client';
import {
  cancelSchedule,
  describeQueues,
  listDeadJobs,
  listSchedules,
  purgeDeadJobs,
  redriveDeadJobs,
} from '@moldau/scheduler/admin';
import { JobTable } from '../../../packages/core/broker/src/share/jobs/job-table.ts';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

const CALL = { signal: new AbortController().signal, timeout: MINUTE };
const redrive = (kafka: Kafka, only?: string) => redriveDeadJobs(kafka, 'q', [], CALL, only);

/** Starts a worker, in which the given jobs have died. */
async function setUp(world: World, dead: { value: string; id?: string }[] = []) {
  const kafka = world.connect();
  const jobs = queue<string>(kafka, 'q');
  const ran: string[] = [];
  let failures = dead.length;
  await jobs.addMany(dead);
  void jobs.work(({ value }) => {
    if (failures-- > 0) throw new PermanentError('broken');
    ran.push(value);
  });
  await world.sleep(10 * SECOND);
  return { kafka, jobs, ran };
}

for (const only of [undefined, 'a'])
  test(`an interrupted redrive of ${only ?? 'all jobs'} duplicates none`, (t) =>
    simulate({}, async (world) => {
      const { kafka, ran } = await setUp(world, [{ value: 'a', id: 'a' }, { value: 'b' }]);
      const { mock } = t.mock.method(kafka.admin.topics, 'deleteRecords');
      mock.mockImplementationOnce(() => assert.fail('interrupted'), 1);
      await assert.rejects(redrive(kafka, only), /interrupted/);
      await redrive(kafka);
      await world.sleep(10 * SECOND);
      assert.deepEqual(ran.toSorted(), ['a', 'b']);
      assert.equal((await kafka.admin.groups.list()).filter(({ group }) => /redrive/.test(group)).length, 0);
    }));

test('the redrives of two processes duplicate no job', async () => {
  // Another instance of the module has its own mutex.
  const url = new URL('dead-jobs.ts?other', import.meta.resolve('@moldau/scheduler/admin'));
  const other = (await import(url.href)) as { redriveDeadJobs: typeof redriveDeadJobs };
  await simulate({}, async (world) => {
    const { ran } = await setUp(world, [{ value: 'a', id: 'a' }, { value: 'b' }]);
    await Promise.allSettled([
      redrive(world.connect()),
      other.redriveDeadJobs(world.connect(), 'q', [], CALL),
    ]);
    await world.sleep(10 * SECOND);
    assert.deepEqual(ran.toSorted(), ['a', 'b']);
  });
});

test('a redrive does not replace a newer job that is being added', (t) =>
  simulate({}, async (world) => {
    const { kafka, ran } = await setUp(world, [{ value: 'old', id: 'a' }]);
    const caller = world.connect();
    const producer = caller.producer();
    const send = producer.send.bind(producer);
    t.mock.method(caller, 'producer', () => producer);
    t.mock.method(producer, 'send', (...args: Parameters<typeof send>) =>
      redrive(kafka).then(() => send(...args)),
    );
    await queue(caller, 'q').add('new', { id: 'a' });
    await world.sleep(10 * SECOND);
    assert.deepEqual(ran, ['new']);
  }));

test('a job is dead if its record was deleted or rejected, but not while it is delayed or paused', () =>
  simulate({}, async (world) => {
    const { kafka, jobs } = await setUp(world);
    await jobs.pause();
    await jobs.add('a', { id: 'deleted', deduplicateFor: DAY });
    await kafka.admin.topics.deleteRecords({ topic: 'q', partition: 0, before: 1 });
    await jobs.add('a', { id: 'unscheduled', delay: MINUTE });
    for (const { id } of await listSchedules(kafka, 'q', 1, CALL)) await cancelSchedule(kafka, 'q', id, CALL);
    await jobs.add('a'.repeat(1000), { id: 'rejected', delay: MINUTE, priority: 'low' });
    await kafka.admin.configs.alter({ type: 'topic', name: 'q.low', set: { 'max.message.bytes': 100 } });
    await jobs.add('a', { id: 'delayed', delay: DAY });
    await jobs.add('a', { id: 'paused', delay: SECOND, priority: 'high' });
    await world.sleep(16 * MINUTE);
    assert.equal((await jobs.get('paused'))?.state, 'waiting');
    await jobs.resume();
    await world.sleep(11 * MINUTE);
    for (const id of ['deleted', 'unscheduled', 'rejected']) {
      assert.equal((await jobs.get(id))?.state, 'dead', id);
      assert.deepEqual(await jobs.add('b', { id }), { isDuplicate: false });
    }
    assert.equal((await jobs.get('delayed'))?.state, 'delayed');
  }));

test('a job keeps its id while no scheduler delivers it', () =>
  simulate({}, async (world) => {
    const { kafka, jobs } = await setUp(world);
    await jobs.add('a', { id: 'a', delay: MINUTE });
    await kafka.admin.configs.alter({ type: 'topic', name: 'q', set: { 'min.insync.replicas': 2 } });
    await world.sleep(16 * MINUTE);
    assert.equal((await jobs.get('a'))?.state, 'waiting');
  }));

test('a job keeps its id while it runs for long', () =>
  simulate({}, async (world) => {
    const jobs = queue(world.connect(), 'q');
    await jobs.add('a', { id: 'a' });
    void jobs.work(() => world.sleep(17 * MINUTE), { timeout: DAY });
    await world.sleep(16 * MINUTE);
    assert.equal((await jobs.get('a'))?.state, 'running');
    await jobs.wait('a');
  }));

test('a job whose id does not fit into the memory uses no attempt, and blocks no other job', (t) =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const jobs = queue<string>(kafka, 'q');
    const apply = Reflect.get(JobTable.prototype, 'apply');
    const { mock } = t.mock.method(
      JobTable.prototype,
      'apply',
      function (this: JobTable, ...[operation, now]: Parameters<typeof apply>) {
        return apply.call(this, operation, now, true);
      },
    );
    const ran: string[] = [];
    void jobs.work(({ value }, { attempt }) => ran.push(value + attempt), { retry: { attempts: 1 } });
    await jobs.add('a');
    await kafka.producer().send(jobs.topic(), { value: 'b', headers: { 'moldau.job.id': 'b' } });
    // This job cannot be scheduled, so it waits in the worker.
    const headers = { 'moldau.job.id': 'c', 'moldau.schedule.every': '100' };
    await kafka.producer().send(jobs.topic(), { value: 'c', headers });
    await jobs.add('d');
    await world.sleep(MINUTE);
    assert.deepEqual(ran.splice(0), ['a1', 'd1']);
    mock.restore();
    await world.sleep(MINUTE);
    assert.deepEqual(ran.toSorted(), ['b1', 'c1']);
  }));

test('the jobs of an aborted transaction do not count, even before the first worker', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await queue(kafka, 'q').add('a');
    const aborted = kafka.producer({ transactionalId: 't' }).transaction(async (tx) => {
      await tx.send('q', { value: '1' });
      await tx.send('q', { value: '2', delay: DAY });
      throw new Error('rolled back');
    });
    await assert.rejects(aborted, /rolled back/);
    await world.sleep(MINUTE);
    assert.partialDeepStrictEqual(await describeQueues(kafka, CALL), [{ waiting: 1, scheduled: 0 }]);
  }));

test('canceled jobs, and the dead letters of retried ones, do not count', () =>
  simulate({}, async (world) => {
    const { kafka, jobs } = await setUp(
      world,
      ['a', 'b', 'c'].map((id) => ({ value: id, id })),
    );
    await jobs.pause();
    await redrive(kafka, 'a');
    await jobs.retry('b');
    await jobs.cancel('a');
    assert.partialDeepStrictEqual(await describeQueues(kafka, CALL), [
      { waiting: 1, dead: 1, isExact: true },
    ]);
    assert.deepEqual(
      (await listDeadJobs(kafka, 'q', CALL)).map(({ id }) => id),
      ['c'],
    );
    assert.equal(await purgeDeadJobs(kafka, 'q', CALL), 1);
    await jobs.cancel('b');
    assert.partialDeepStrictEqual(await jobs.counts(), { waiting: 0, oldestWaitingMs: undefined });
    await jobs.resume();
    await world.sleep(10 * SECOND);
    await jobs.pause();
    await jobs.add('d');
    assert.equal((await jobs.counts()).waiting, 1);
  }));
