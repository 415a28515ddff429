// Tier: slow, because it starts several simulated clusters.
// Tests the ids and priorities of `queue()` against real brokers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PermanentError, queue } from '@moldau/client';
import { redriveDeadJobs } from '@moldau/scheduler/admin';
import { DAY, MINUTE, SECOND, simulate, type World } from '../world.ts';

function setUp(world: World) {
  const kafka = world.connect();
  const ran: string[] = [];
  const open = () => queue<string>(world.connect(), 'jobs');
  const work = () => void open().work(({ value }) => ran.push(value));
  return { kafka, jobs: queue<string>(kafka, 'jobs'), ran, open, work };
}

test('one job runs for each id, from any client, until it has finished and its window has ended', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, ran, open, work } = setUp(world);
    assert.equal(await jobs.get('a'), undefined);
    const added = await Promise.all([open(), jobs, jobs].map((each) => each.add('a', { id: 'a' })));
    assert.equal(added.filter(({ isDuplicate }) => !isDuplicate).length, 1);
    const producer = kafka.producer();
    const send = (id: string) => producer.send(jobs.topic(), { value: id, headers: { 'moldau.job.id': id } });
    for (const id of ['a', 'b', 'b']) await send(id);
    await jobs.add('c', { id: 'c', deduplicateFor: 3 * DAY });
    work();
    assert.equal(await jobs.wait('c'), 3);
    assert.deepEqual(ran.splice(0), ['a', 'b', 'c']);
    await send('c');
    await send('b');
    await jobs.add('a', { id: 'a' });
    await jobs.wait('a');
    assert.deepEqual(ran, ['b', 'a']);
    await world.skip(2 * DAY, 2 * DAY);
    assert.deepEqual(await jobs.add('c', { id: 'c' }), { isDuplicate: true });
    assert.equal(await jobs.get('a'), undefined);
  }));

test('a job reports its progress and errors, follows its own retry options, and can be retried when dead', () =>
  simulate({}, async (world) => {
    const { jobs } = setUp(world);
    let isBroken = true;
    void jobs.work(
      ({ value }, { attempt, progress }) => {
        void progress(attempt);
        if (value === 'permanent') throw new PermanentError('never');
        if (isBroken) throw new Error(`error ${attempt}`);
        return value === 'bigint' ? 1n : value;
      },
      { retry: { backoff: [MINUTE] } },
    );
    await jobs.add('a', { id: 'a', priority: 'low', retry: { attempts: 3, backoff: [100] } });
    await assert.rejects(jobs.wait('a', { timeout: 30 * SECOND }), { code: 'JOB_DEAD' });
    const errors = ['error 1', 'error 2', 'error 3'];
    assert.partialDeepStrictEqual(await jobs.get('a'), { attempts: 3, progress: 3, priority: 'low', errors });
    isBroken = false;
    assert.equal(await jobs.retry('a'), true);
    assert.equal(await jobs.wait('a'), 'a');
    assert.equal(await jobs.retry('a'), false);
    await jobs.addMany([
      { value: 'bigint', id: 'b' },
      { value: 'permanent', id: 'c' },
    ]);
    await assert.rejects(jobs.wait('b'), { code: 'SERIALIZATION_FAILED' });
    await assert.rejects(jobs.wait('c'), { code: 'JOB_DEAD' });
    await assert.rejects(jobs.wait('d'), { code: 'JOB_NOT_FOUND' });
  }));

test('a canceled job does not run, and a job that could not be sent does not keep its id', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, ran, work } = setUp(world);
    await jobs.addMany([
      { value: 'old', id: 'a' },
      { value: 'b', id: 'b', delay: SECOND },
      { value: 'c', id: 'c' },
      { value: 'd', id: 'd' },
    ]);
    assert.equal((await jobs.get('b'))?.state, 'delayed');
    await assert.rejects(jobs.wait('a', { timeout: 10 }), { code: 'TIMED_OUT' });
    assert.deepEqual(
      [await jobs.cancel('a'), await jobs.cancel('b'), await jobs.cancel('b')],
      [true, true, false],
    );
    await assert.rejects(jobs.wait('a'), { code: 'JOB_CANCELED' });
    const producer = kafka.producer({ transactionalId: 'outbox' });
    const cancel = (id: string, commits: boolean) =>
      producer.transaction(async (transaction) => {
        await transaction.send('jobs.ids', {
          key: `command:${id}`,
          value: JSON.stringify({ type: 'cancel', id, token: id }),
        });
        assert(commits);
      });
    await cancel('c', true);
    await assert.rejects(cancel('d', false));
    await assert.rejects(jobs.add(1n as never, { id: 'a' }), { code: 'SERIALIZATION_FAILED' });
    assert.deepEqual(await jobs.add('new', { id: 'a', delay: 2 * SECOND }), { isDuplicate: false });
    work();
    await jobs.wait('a');
    assert.deepEqual(ran, ['d', 'new']);
  }));

test('jobs run in the order of their priorities on several brokers', () =>
  simulate({ engine: 'cluster' }, async (world) => {
    const { jobs, ran, work } = setUp(world);
    const expected = (['high', 'normal', 'low'] as const).flatMap((each) =>
      Array.from({ length: 10 }, () => each),
    );
    await jobs.addMany(expected.toReversed().map((priority) => ({ value: priority, priority })));
    work();
    await world.until(MINUTE, () => ran.length === expected.length);
    assert.deepEqual(ran, expected);
  }));

test('a redriven job runs, whether or not the broker remembers its id', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, open } = setUp(world);
    const observer = open();
    assert.equal(await observer.get('a'), undefined);
    let calls = 0;
    void jobs.work(() => Promise.reject(new PermanentError(`call ${++calls}`)), { retry: { backoff: [1] } });
    await jobs.add('a', { id: 'a' });
    await assert.rejects(observer.wait('a'), { code: 'JOB_DEAD' });
    for (const pause of [SECOND, 8 * DAY]) {
      await world.skip(pause, pause);
      await jobs.get('a');
      await redriveDeadJobs(kafka, 'jobs', [], { signal: kafka.cluster.closed, timeout: MINUTE });
      await world.sleep(10 * SECOND);
    }
    assert.deepEqual((await observer.get('a'))?.errors, ['call 3']);
  }));

for (const engine of ['local', 'cluster'] as const)
  test(`one record runs for each id while callers and ${engine} brokers crash`, () =>
    simulate({ engine }, async (world) => {
      const { jobs, open } = setUp(world);
      const ran = new Set<string>();
      for (const each of [open(), open()])
        void each.work(({ id, offset }) => void ran.add(`${id}@${offset}`), { concurrency: 4 });
      const ids = Array.from({ length: 30 }, (_, index) => String(index));
      const addAll = async (target: typeof jobs, onAdded: (id: string) => void = () => {}) => {
        for (const id of ids) await target.add(id, { id, deduplicateFor: DAY }).then(() => onAdded(id));
      };
      const soon = (action: () => void) => world.clock.setTimer(world.random.integer(4), action);
      for (const last of ['2', '7', '12']) {
        const caller = world.spawn();
        addAll(queue(caller.connect(), 'jobs'), (id) => id === last && soon(() => caller.kill())).catch(
          () => {},
        );
      }
      const crash = (process: number): void => {
        world.brokers.crash(process);
        void world.sleep(3 * SECOND).then(() => world.brokers.start(process));
      };
      await jobs.cancel('none');
      const { cluster } = world.connect();
      const { leader } = (await cluster.topics(['jobs.ids'])).get('jobs.ids')!.partitions[0]!;
      const process = world.brokers.hosts.indexOf(cluster.image.brokers.get(leader)!.host);
      assert.notEqual(process, -1);
      await Promise.all([addAll(open()), addAll(jobs, (id) => id === '15' && soon(() => crash(process)))]);
      await addAll(jobs);
      await Promise.all(ids.map((id) => jobs.wait(id, { timeout: 2 * MINUTE })));
      await world.sleep(5 * SECOND);
      assert.deepEqual(Array.from(ran, (each) => each.split('@')[0]!).toSorted(), ids.toSorted());
    }));

test('a caller that may only write adds jobs, but cannot look them up', () => {
  const config = [
    'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
    'allow.everyone.if.no.acl.found=true',
  ];
  return simulate({ config }, async (world) => {
    const { kafka, jobs } = setUp(world);
    const acl = {
      principal: 'User:ANONYMOUS',
      resourceType: 'topic',
      resourceName: '*',
      permission: 'allow',
    } as const;
    await kafka.admin.acls.create((['write', 'create'] as const).map((operation) => ({ ...acl, operation })));
    await jobs.add('a', { id: 'a', priority: 'high', delay: MINUTE });
    await assert.rejects(jobs.get('a'), { code: 'TOPIC_AUTHORIZATION_FAILED' });
    assert.equal(await jobs.cancel('a'), true);
  });
});

test('a job runs if a worker receives it before its command is visible', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, ran, work } = setUp(world);
    await jobs.add('a', { id: 'a' });
    work();
    await jobs.wait('a');
    await kafka.producer({ transactionalId: 'outbox' }).transaction(async (transaction) => {
      const value = JSON.stringify({ type: 'add', id: 'b', token: 't', topic: 'jobs' });
      await transaction.send('jobs.ids', { key: 'command:t', value });
      const headers = { 'moldau.job.id': 'b', 'moldau.job.token': 't' };
      await kafka.producer().send(jobs.topic(), { value: 'b', headers });
      await world.sleep(SECOND);
    });
    await world.sleep(SECOND);
    assert.deepEqual(ran, ['a', 'b']);
  }));

test('jobs run after the topic of their ids was deleted', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, ran, work } = setUp(world);
    work();
    await jobs.addMany([
      { value: 'a', id: 'a' },
      { value: 'c', id: 'c', delay: 20 * SECOND },
    ]);
    await jobs.wait('a');
    await kafka.admin.topics.delete('jobs.ids');
    await jobs.add('b', { id: 'b' });
    await world.until(MINUTE, () => ran.length === 3);
    assert.deepEqual(ran, ['a', 'b', 'c']);
  }));

test('a job keeps its id if its caller closes at once', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, open } = setUp(world);
    await Promise.all(['a', 'b'].map((id) => jobs.add(id, { id })));
    await kafka.close();
    await world.skip(2 * DAY, 2 * DAY);
    for (const id of ['a', 'b', 'a']) assert.equal((await open().get(id))?.state, 'waiting');
  }));

test('a redrive does not run a job that was retried, even after its id was forgotten', () =>
  simulate({}, async (world) => {
    const { kafka, jobs, ran } = setUp(world);
    void jobs.work(({ value }) => assert(ran.push(value) > 2), { retry: { attempts: 1 } });
    await kafka.producer().send(jobs.topic(), { value: 'a', headers: { 'moldau.job.id': 'a' } });
    await jobs.add('b', { id: 'b' });
    await world.sleep(10 * SECOND);
    for (const id of ['a', 'b']) await jobs.retry(id).then(() => jobs.wait(id));
    await world.skip(8 * DAY, 8 * DAY);
    await jobs.get('a');
    await redriveDeadJobs(kafka, 'jobs', [], { signal: kafka.cluster.closed, timeout: MINUTE });
    await world.sleep(10 * SECOND);
    assert.deepEqual(ran, ['a', 'b', 'a', 'b']);
  }));

for (const options of [{}, { onFailure: 'skip' }] as const)
  test(`a job is dead if the broker ends its deliveries, with ${JSON.stringify(options)}`, () =>
    simulate({}, async (world) => {
      const { kafka, jobs } = setUp(world);
      await jobs.add('a', { id: 'retrying', retry: { backoff: [10 * SECOND] } });
      const worker = jobs.work(() => assert.fail(), options);
      await world.sleep(8 * SECOND);
      await worker.close();
      await jobs.add('b', { id: 'new' });
      const releaseAll = async (): Promise<void> => {
        for await (const record of kafka.shareConsumer({ group: 'jobs', topics: ['jobs', '_retries.jobs'] }))
          record.release();
      };
      void releaseAll();
      for (const id of ['retrying', 'new'])
        await assert.rejects(jobs.wait(id, { timeout: MINUTE }), { code: 'JOB_DEAD' });
    }));

test('a purge frees the id of a job that its worker has given back', () =>
  simulate({}, async (world) => {
    const { jobs, ran } = setUp(world);
    await jobs.add('a', { id: 'a' });
    const worker = jobs.work(({ value }) => new Promise(() => void ran.push(value)), { drainTimeout: 0 });
    await world.until(MINUTE, () => ran.length > 0);
    await worker.close();
    assert.equal(await jobs.purge(), 1);
    assert.equal((await jobs.get('a'))?.state, 'canceled');
  }));

test("waiting for the broker does not count toward a job's timeout", () =>
  simulate({}, async (world) => {
    const { jobs } = setUp(world);
    const errors: unknown[] = [];
    await jobs.add('a', { id: 'a', retry: { attempts: 1 } });
    const crash = (): void => {
      world.brokers.crash(0);
      void world.sleep(5 * SECOND).then(() => world.brokers.start(0));
    };
    const worker = jobs.work(crash, { timeout: SECOND, onDead: ({ error }) => errors.push(error) });
    await jobs.wait('a');
    await worker.close();
    assert.deepEqual(errors, []);
  }));
