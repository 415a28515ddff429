// Tests workers, scheduled delivery and their commands. On Apache Kafka, `moldau scheduler` delivers.

import assert from 'node:assert/strict';
import { it } from 'node:test';
import { connect, queue, string, topic } from '@moldau/client';
import { eventually } from '@moldau/runtime/test-support';
import { clusterForFile } from '../cluster-under-test.ts';
import { skipUnlessSupported } from '../skip-unless-supported.ts';
import { createCli } from './run-cli.ts';

const cluster = await clusterForFile();
const moldau = createCli(cluster.brokers);
const POLLING = { timeoutMs: 120_000, intervalMs: 200 };

async function json<T>(...args: string[]): Promise<T> {
  const { status, out, err } = await moldau([...args, '-o', 'json']);
  assert.equal(status, 0, err);
  return JSON.parse(out) as T;
}

/** On Moldau, the command runs beside the broker's own scheduler, which must cause no duplicates. */
function startScheduler(...topics: string[]): AsyncDisposable {
  const interrupt = new AbortController();
  const ready = Promise.withResolvers<void>();
  const ended = moldau(['scheduler', ...topics], {
    interrupt: interrupt.signal,
    onOutput: (out) => out !== '' && ready.resolve(),
  });
  return {
    async [Symbol.asyncDispose]() {
      // The broker's scheduler can do all the work before the command has started.
      await Promise.race([ready.promise, ended]);
      interrupt.abort();
      assert.equal((await ended).out, 'READY\n', (await ended).err);
    },
  };
}

it('schedules, replaces, lists, cancels and delivers records', async (t) => {
  if (await skipUnlessSupported(t, cluster.brokers, { IncrementalAlterConfigs: 0 })) return;
  const name = cluster.uniqueName('cli-reminders');
  await using kafka = connect({ brokers: cluster.brokers });
  await kafka.admin.topics.create({ topic: name, partitions: 1 });
  await using _scheduler = startScheduler(name);
  const produce = async (input: string, ...flags: string[]) =>
    (await moldau(['produce', name, ...flags], { input })).status;
  assert.equal(await produce('a', '--schedule-id', 'a'), 2);
  assert.equal(await produce('old', '--deliver-at', '2099-01-31T09:00Z', '--schedule-id', 'a'), 0);
  assert.equal(await produce('new', '--delay', '2h', '--schedule-id', 'a'), 0);
  await kafka.producer().send(name, { value: 'canceled', delay: 3_600_000, scheduleId: 'b' });
  const listed = await json<{ id: string; value: string }[]>('schedules', 'list', name);
  assert.deepEqual(
    listed.map(({ id, value }) => `${id}=${value}`),
    ['b=canceled', 'a=new'],
  );
  await json('schedules', 'cancel', name, 'b');
  assert.equal((await moldau(['schedules', 'deliver', name, 'b'])).status, 3);
  await json('schedules', 'deliver', name, 'a');
  await kafka.producer().send(name, { value: 'last', delay: 100 });
  const values: string[] = [];
  for await (const { value } of kafka.consumer({
    assign: [{ topic: topic(name, { value: string() }), partition: 0, offset: 0 }],
  }))
    if (values.push(value) === 2) break;
  assert.deepEqual(values, ['new', 'last']);
  assert.deepEqual(await json('schedules', 'list', name), []);
});

it('a worker retries through the scheduler, and its dead job is shown and redriven', async (t) => {
  if (await skipUnlessSupported(t, cluster.brokers, { ShareFetch: 2 })) return;
  const [name, group] = [cluster.uniqueName('cli-mails'), cluster.uniqueName('cli-mailers')];
  await using kafka = connect({ brokers: cluster.brokers });
  await kafka.admin.configs.alter({
    type: 'group',
    name: group,
    // The two schedulers fence each other, which can abort a delivery.
    set: { 'share.auto.offset.reset': 'earliest', 'share.isolation.level': 'read_committed' },
  });
  await kafka.admin.topics.create({ topic: name, partitions: 3 });
  await using _scheduler = startScheduler(`_retries.${group}`);
  const values = Array.from({ length: 30 }, (_, index) => `job-${index}`);
  await kafka.producer().sendMany(
    name,
    values.map((value) => ({ key: value, value })),
  );
  const [done, failures] = [[] as string[], [] as string[]];
  let isBroken = true;
  const worker = kafka.shareConsumer({ group, topics: [topic(name, { value: string() })] });
  const running = worker.run({
    concurrency: 4,
    retry: { backoff: [100, 200] },
    handler({ value }, { attempt, lastError }) {
      if (value !== 'job-7' || !isBroken) return void done.push(value);
      failures.push(`${attempt}: ${lastError}`);
      throw new Error(`failure ${attempt}`);
    },
  });
  await eventually(
    async () => assert.deepEqual(failures, ['1: undefined', '2: failure 1', '3: failure 2']),
    POLLING,
  );
  await eventually(
    async () =>
      assert.partialDeepStrictEqual(await json('queues', 'list', group), [
        { topics: [name], workers: 1, dead: 1 },
      ]),
    POLLING,
  );
  const dead = [{ key: 'job-7', state: 'dead', attempts: 3, lastError: 'failure 3' }];
  assert.partialDeepStrictEqual(await json('queues', 'dead', group), dead);
  assert.partialDeepStrictEqual(await json('queues', 'find', group, 'job-7'), dead);
  for (const action of ['find', 'retry', 'cancel'])
    assert.equal((await moldau(['queues', action, group, 'unknown'])).status, 3, action);
  isBroken = false;
  assert.deepEqual(await json('queues', 'redrive', group, '--yes'), { redriven: 1, obsolete: 0, kept: 0 });
  await eventually(async () => assert.deepEqual(done.toSorted(), values.toSorted()), POLLING);
  await worker.close();
  await running;
});

it('a queue runs earlier, retried, delayed and repeating jobs, and no aborted one', async (t) => {
  if (await skipUnlessSupported(t, cluster.brokers, { ShareFetch: 2 })) return;
  await using kafka = connect({ brokers: cluster.brokers });
  const mails = queue<string>(kafka, cluster.uniqueName('cli-queue'));
  await mails.addMany([{ value: 'early' }, { value: 'flaky' }]);
  const rollback = kafka.producer({ transactionalId: mails.name }).transaction(async (tx) => {
    await tx.send(mails.topic(), { value: 'aborted' });
    throw new Error('rollback');
  });
  await assert.rejects(rollback, /rollback/);
  await using _scheduler = startScheduler(mails.name);
  await mails.add('delayed', { delay: 100 });
  await mails.repeat('tick', { every: 1000 }, 'repeating');
  const done = new Set<string>();
  const worker = mails.work(({ value }, { attempt }) => {
    if (value === 'flaky' && attempt === 1) throw new Error('unavailable');
    done.add(value);
  });
  await eventually(
    async () => assert.deepEqual(done, new Set(['early', 'flaky', 'delayed', 'repeating'])),
    POLLING,
  );
  await mails.removeRepeat('tick');
  await worker.close();
});

it("a queue's features that need Moldau or a scheduler fail on Apache Kafka", async (t) => {
  if (cluster.kind === 'moldau') return t.skip('Moldau has these features');
  if (await skipUnlessSupported(t, cluster.brokers, { ShareFetch: 2 })) return;
  await using kafka = connect({ brokers: cluster.brokers });
  const mails = queue<number>(kafka, cluster.uniqueName('cli-plain-queue'));
  const calls = [
    () => mails.add(1, { id: 'a' }),
    () => mails.add(1, { priority: 'high' }),
    () => mails.add(1, { delay: 1 }),
    () => mails.repeat('a', { every: 1000 }, 1),
    () => mails.get('a'),
    () => mails.cancel('a'),
    () => mails.counts(),
    () => mails.pause(),
    () => mails.setRateLimit(null),
    () => mails.purge(),
    async () => await mails.work(() => {}, { retry: { backoff: [1] } }),
  ];
  await Promise.all(calls.map((call) => assert.rejects(call, { code: 'UNSUPPORTED_BY_BROKER' })));
  await kafka.producer().send(mails.topic(), { value: 1, headers: { 'moldau.job.id': 'a' } });
  const dead = Promise.withResolvers<unknown>();
  const worker = mails.work(() => {}, { onDead: ({ error }) => dead.resolve(error) });
  assert.match(String(await Promise.race([dead.promise, worker])), /job ids need a Moldau broker/);
  await worker.close();
});
