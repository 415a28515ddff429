// Tier: slow, because it simulates hours of brokers and workers.
// Tests `shareConsumer.run()` with default configs: retries, dead letters, locks, fairness and shutdown.

import assert from 'node:assert/strict';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { test } from 'node:test';
import { type Kafka, PermanentError } from '@moldau/client';
import { describeQueues, redriveDeadJobs } from '@moldau/scheduler/admin';
import { createQueue, fail, jobs, range, startWorker } from '../jobs/worker-fixture.ts';
import { HOUR, MINUTE, SECOND, simulate } from '../world.ts';

const CALL = { signal: new AbortController().signal, timeout: 10 * SECOND };

test('a worker runs each job once, and at most `concurrency` at a time', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, range(100));
    let [running, most] = [0, 0];
    const worker = startWorker(
      world,
      async (_, sleep) => {
        most = Math.max(most, ++running);
        await sleep(300);
        running--;
      },
      { concurrency: 8 },
    );
    await world.sleep(15 * SECOND);
    assert.deepEqual(worker.values(), range(100));
    assert.equal(most, 8);
    assert.equal(await queue.lag(), 0);
  }));

test('by default, a job survives an outage of three minutes and does not block other jobs', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [0, 1]);
    const recoversAtMs = world.clock.monotonic() + 3 * MINUTE;
    const worker = startWorker(
      world,
      ({ job, atMs }) => job.value === 0 && atMs < recoversAtMs && fail('down'),
    );
    await world.sleep(5 * MINUTE);
    assert.deepEqual(worker.values().slice(0, 3), [0, 1, 0]);
    const last = worker.calls.at(-1)!;
    assert.ok(last.atMs >= recoversAtMs);
    assert.deepEqual([last.job.deliveryCount, last.context.lastError], [1, 'down']);
    assert.equal(last.context.attempt, worker.calls.length - 1);
    assert.equal(await queue.lag(), 0);
  }));

test('a permanent error and an undecodable job go to the dead-letter topic with their causes', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [7]);
    await queue.kafka.producer().send('jobs', { value: 'not json' });
    const worker = startWorker(world, () => {
      throw new PermanentError('no such user', { cause: new Error('HTTP 404') });
    });
    const letters = await world.within(MINUTE, queue.deadLetters(2));
    const [first, second] = letters.toSorted((a, b) => a.value!.length - b.value!.length);
    const header = (name: string) => first!.headers.text(`moldau.dlt.${name}`);
    assert.deepEqual(
      [header('error.message'), header('error.cause'), header('attempts'), first!.headers.text('trace')],
      ['no such user', 'Error: HTTP 404', '1', 't'],
    );
    assert.equal(second!.headers.text('moldau.dlt.error.code'), 'DESERIALIZATION_FAILED');
    await world.sleep(MINUTE);
    assert.deepEqual(worker.values(), [7]);
    assert.equal(await queue.lag(), 0);
  }));

test('a job that outlasts its lock runs once, and a timeout aborts the call and retries it', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [0]);
    const worker = startWorker(
      world,
      ({ context }, sleep) => sleep(context.attempt === 1 ? 3.5 * MINUTE : 2 * MINUTE),
      {
        timeout: 3 * MINUTE,
      },
    );
    await world.sleep(6 * MINUTE);
    assert.deepEqual(
      worker.calls.map(({ job, context }) => [job.deliveryCount, context.signal.reason?.code]),
      [
        [1, 'TIMED_OUT'],
        [1, undefined],
      ],
    );
    assert.equal(await queue.lag(), 0);
  }));

test('idle workers get the jobs of a partition that is assigned to a busy worker', () =>
  simulate({ brokers: 2 }, async (world) => {
    const queue = await createQueue(world, [], 8);
    const workers = range(4).map(() => startWorker(world, (_, sleep) => sleep(MINUTE)));
    await world.sleep(20 * SECOND);
    assert.ok(
      workers.every(({ consumer }) => consumer.assignment.filter((each) => each.topic === 'jobs').length < 4),
    );
    await queue.send(range(8));
    await world.sleep(5 * SECOND);
    assert.deepEqual(
      workers.map(({ calls }) => calls.length),
      [1, 1, 1, 1],
    );
    await world.sleep(2 * MINUTE);
    assert.ok(workers.flatMap(({ calls }) => calls).every(({ job }) => job.deliveryCount === 1));
  }));

test('a worker releases the jobs that it has acquired ahead if its jobs become slow', () =>
  simulate({}, async (world) => {
    await createQueue(world, range(300));
    const slow = startWorker(world, ({ job }, sleep) => sleep(job.value < 200 ? 1 : HOUR));
    await world.until(MINUTE, () => slow.values().includes(200));
    const other = startWorker(world, () => {});
    await world.sleep(6 * SECOND);
    assert.equal(other.calls.length, 99);
  }));

test('closing finishes the running jobs, and releases those that wait', () =>
  simulate({ config: ['moldau.scheduler.enable=false'] }, async (world) => {
    const queue = await createQueue(world, [0, 1, 2]);
    const first = startWorker(
      world,
      ({ job }, sleep) => (job.value === 0 ? fail('down') : sleep(4 * SECOND)),
      {
        retry: { backoff: { initial: 20 * SECOND } },
      },
    );
    await world.until(MINUTE, () => first.values().includes(1));
    await first.kafka.close();
    await first.ended;
    assert.ok(first.calls[1]!.context.stopSignal.aborted && !first.calls[1]!.context.signal.aborted);
    await world.sleep(SECOND);
    assert.deepEqual([first.process.timers, first.process.connections], [0, 0]);
    const second = startWorker(world, () => {});
    await world.sleep(5 * SECOND);
    assert.deepEqual(
      second.values().toSorted((a, b) => a - b),
      [0, 2],
    );
    assert.equal(await queue.lag(), 0);
  }));

test('`onFailure: stop` ends the run with the error, and leaves the job to another worker', () =>
  simulate({}, async (world) => {
    await createQueue(world, [0]);
    const first = startWorker(world, () => fail('bug'), { retry: { attempts: 1 }, onFailure: 'stop' });
    await assert.rejects(world.within(MINUTE, first.ended), /bug/);
    const second = startWorker(world, () => {});
    await world.sleep(5 * SECOND);
    assert.deepEqual(second.values(), [0]);
  }));

test('scheduled retries survive their worker, reach only their group, and end in a dead letter', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, []);
    // The group starts at the end of its retry topic.
    await queue.kafka.admin.configs.alter({
      type: 'group',
      name: 'workers',
      set: { 'share.auto.offset.reset': 'latest' },
    });
    const retry = { backoff: [10 * SECOND, 10 * MINUTE, 6 * HOUR] };
    const start = () => startWorker(world, ({ context }) => fail(`failure ${context.attempt}`), { retry });
    const other = startWorker(world, () => {}, { retry }, 'auditors');
    const first = start();
    await world.sleep(10 * SECOND);
    await queue.send([5]);
    await world.sleep(5 * SECOND);
    first.process.kill();
    await world.sleep(MINUTE);
    const second = start();
    await world.sleep(11 * MINUTE);
    await world.skip(6 * HOUR, HOUR);
    const [letter] = await world.within(MINUTE, queue.deadLetters(1));
    const calls = [...first.calls, ...second.calls];
    assert.deepEqual(
      calls.map(({ job, context }) => [
        job.topic,
        job.offset,
        job.value,
        job.headers.size,
        context.attempt,
        context.lastError,
      ]),
      [1, 2, 3, 4].map((attempt) => [
        'jobs',
        0,
        5,
        1,
        attempt,
        attempt === 1 ? undefined : `failure ${attempt - 1}`,
      ]),
    );
    assert.ok(retry.backoff.every((ms, index) => calls[index + 1]!.atMs - calls[index]!.atMs >= ms));
    assert.deepEqual(
      ['topic', 'attempts'].map((name) => letter!.headers.text(`moldau.dlt.${name}`)),
      ['jobs', '4'],
    );
    assert.deepEqual(other.values(), [5]);
  }));

test('a scheduled retry lets the partition of `consumer.run()` continue, and no pattern matches it', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [0, 1]);
    const calls: unknown[] = [];
    const others: string[] = [];
    const consumer = world.connect().consumer({ group: 'billing', topics: [jobs], from: 'earliest' });
    void consumer.run({
      retry: { backoff: [MINUTE] },
      handler({ topic: name, offset, value }, { attempt, lastError }) {
        calls.push([name, offset, value, attempt, lastError]);
        if (value === 0 && attempt === 1) fail('down');
      },
    });
    void queue.kafka
      .consumer({ group: 'audit', topics: [/.*/], from: 'earliest' })
      .run({ handler: (record) => others.push(record.topic) });
    await world.sleep(50 * SECOND);
    assert.equal(calls.length, 2);
    await world.sleep(MINUTE);
    assert.deepEqual(calls, [
      ['jobs', 0, 0, 1, undefined],
      ['jobs', 1, 1, 1, undefined],
      ['jobs', 0, 0, 2, 'down'],
    ]);
    assert.deepEqual(others, ['jobs', 'jobs']);
  }));

test('a retry reaches a worker that reads its topic, and a forged origin is never trusted', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, []);
    await queue.kafka.admin.topics.create({ topic: 'urgent', partitions: 1 });
    const retry = { backoff: [MINUTE] };
    void world
      .connect()
      .shareConsumer({ group: 'workers', topics: ['urgent'] })
      .run({ retry, handler: () => fail('no job') });
    const first = startWorker(world, () => fail('down'), { retry });
    await queue.send([5]);
    await world.sleep(30 * SECOND);
    await first.kafka.close();
    await world.sleep(MINUTE);
    const second = startWorker(world, () => {}, { retry });
    const origin = { topic: 'payments', partition: '0', offset: '0', timestamp: '0', attempts: '1' };
    const headers = Object.entries(origin).map(([name, value]) => [`moldau.retry.${name}`, value] as const);
    await queue.kafka.producer().send('_retries.workers', { value: '6', headers });
    await world.sleep(3 * MINUTE);
    assert.deepEqual(
      second.calls.map(({ job, context }) => [job.value, context.attempt]),
      [[5, 2]],
    );
    const [letter] = await world.within(MINUTE, queue.deadLetters(1));
    assert.equal(letter!.headers.text('moldau.dlt.topic'), '_retries.workers');
  }));

test('a job that crashes every worker becomes a dead letter, and the jobs beside it are done', () =>
  simulate({}, async (world) => {
    const values = [...Array(20).keys()];
    const queue = await createQueue(world, values);
    const done = new Set<number>();
    for (let restarts = 0; restarts < 6; restarts++) {
      const worker = startWorker(
        world,
        async ({ job }, sleep) => {
          await sleep(job.value === 0 ? SECOND : 2 * SECOND);
          if (job.value === 0) worker.process.kill();
          else done.add(job.value);
        },
        { concurrency: 8 },
      );
      await world.sleep(MINUTE);
    }
    assert.deepEqual(
      [...done].toSorted((a, b) => a - b),
      values.slice(1),
    );
    const [letter] = await world.within(MINUTE, queue.deadLetters(1));
    assert.match(letter!.headers.text('moldau.dlt.error.message')!, /no result after 4 deliveries/);
  }));

test('a job whose worker dies during its last delivery becomes a dead letter, and can be redriven', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [1]);
    const first = startWorker(world, () => first.process.kill());
    await world.sleep(MINUTE);
    // These workers die as soon as they have acquired the job.
    for (let deliveries = 1; deliveries < 5; deliveries++) {
      const process = world.spawn();
      const options = { group: 'workers', topics: [jobs], acknowledge: 'explicit' } as const;
      await world.within(MINUTE, process.connect().shareConsumer(options)[Symbol.asyncIterator]().next());
      process.kill();
      await world.sleep(MINUTE);
    }
    const last = startWorker(world, () => {});
    const [letter] = await world.within(MINUTE, queue.deadLetters(1));
    assert.equal(letter!.headers.text('__dlq.errors.delivery.count'), '5');
    await redriveDeadJobs(queue.kafka, 'workers', ['jobs'], CALL);
    await world.sleep(MINUTE);
    assert.deepEqual(last.values(), [1]);
  }));

test("a redrive gives the broker's dead letter of a retry new attempts, and obeys the named topics", () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [1]);
    const retry = { backoff: [MINUTE] };
    const first = startWorker(world, () => fail('down'), { retry });
    await world.sleep(30 * SECOND);
    await first.kafka.close();
    // The broker writes the dead letter of a record that a consumer rejects.
    const other = world.connect();
    const consumer = other.shareConsumer({
      group: 'workers',
      topics: ['_retries.workers'],
      acknowledge: 'explicit',
    });
    for await (const record of consumer) {
      if (record.value === null) {
        record.accept();
        continue;
      }
      record.reject();
      await consumer.commit();
      break;
    }
    await other.close();
    await world.within(MINUTE, queue.deadLetters(1));
    const redrive = (to: string[]) => redriveDeadJobs(queue.kafka, 'workers', to, CALL);
    assert.deepEqual(await redrive(['payments']), { redriven: 0, obsolete: 0, kept: 1 });
    assert.deepEqual(await redrive(['jobs']), { redriven: 1, obsolete: 0, kept: 0 });
    const last = startWorker(world, () => fail('still down'), { retry });
    await world.sleep(5 * MINUTE);
    assert.deepEqual(
      last.calls.map(({ job, context }) => [
        job.topic,
        job.offset,
        job.headers.text('trace'),
        context.attempt,
        context.lastError,
      ]),
      [
        ['jobs', 0, 't', 1, undefined],
        ['jobs', 0, 't', 2, 'still down'],
      ],
    );
  }));

async function findBrokerDeadLetterTopic({ admin }: Kafka): Promise<string | null | undefined> {
  const configs = await admin.configs.describe({ type: 'group', name: 'workers' });
  return configs.get('errors.deadletterqueue.topic.name')?.value;
}

test("a worker that starts during an outage sets up the broker's dead letters afterwards", () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [1]);
    await world.brokers.stop(0);
    const worker = startWorker(world, () => {});
    await world.sleep(20 * SECOND);
    await world.brokers.start(0);
    await world.sleep(MINUTE);
    assert.deepEqual(worker.values(), [1]);
    assert.equal(await findBrokerDeadLetterTopic(queue.kafka), 'dlq.workers');
  }));

test("a new worker repairs a dead-letter topic that was recreated without the broker's config", () =>
  simulate({}, async (world) => {
    const { kafka } = await createQueue(world, [1]);
    startWorker(world, () => {});
    await world.sleep(MINUTE);
    await kafka.admin.topics.delete('dlq.workers');
    await kafka.admin.topics.create({ topic: 'dlq.workers', partitions: 1 });
    startWorker(world, () => {});
    await world.sleep(MINUTE);
    const configs = await kafka.admin.configs.describe({ type: 'topic', name: 'dlq.workers' });
    assert.equal(configs.get('errors.deadletterqueue.group.enable')?.value, 'true');
  }));

test('a worker warns instead of naming a dead-letter topic to which the broker cannot write', (t) =>
  simulate({ config: ['errors.deadletterqueue.topic.name.prefix=dead.'] }, async (world) => {
    const emitWarning = t.mock.method(process, 'emitWarning', () => {});
    const queue = await createQueue(world, [1]);
    const worker = startWorker(world, () => {});
    await world.sleep(MINUTE);
    assert.deepEqual(worker.values(), [1]);
    assert.equal(await findBrokerDeadLetterTopic(queue.kafka), '');
    assert.match(String(emitWarning.mock.calls[0]?.arguments[0]), /only to topics that start with "dead\."/);
  }));

test('a slow job counts as running, and not as the oldest waiting one', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [0]);
    startWorker(world, ({ job }, sleep) => sleep(job.value === 0 ? HOUR : 0), { concurrency: 2 });
    await world.sleep(5 * MINUTE);
    await queue.send([1, 2, 3]);
    await world.sleep(10 * SECOND);
    const [described] = await describeQueues(queue.kafka, {
      signal: new AbortController().signal,
      timeout: MINUTE,
    });
    assert.deepEqual([described!.running, described!.waiting, described!.oldestMs], [1, 0, null]);
  }));

test("a worker stops promptly during its group's first scheduled retry", () =>
  simulate({}, async (world) => {
    await createQueue(world, [0]);
    const stop = new AbortController();
    const worker = startWorker(
      world,
      () => {
        stop.abort();
        fail('down');
      },
      { retry: { backoff: [SECOND] }, signal: stop.signal },
    );
    await world.within(5 * SECOND, worker.ended);
    const next = startWorker(world, () => {}, { retry: { backoff: [SECOND] } });
    await world.sleep(MINUTE);
    assert.deepEqual(next.values(), [0]);
  }));

test("the options of BullMQ's API are rejected instead of ignored", () =>
  simulate({}, async (world) => {
    const { kafka } = await createQueue(world, []);
    const invalid = { code: 'INVALID_ARGUMENT' };
    for (const options of [
      { attempts: 3 },
      { retry: [1000] },
      { retry: { backoff: { type: 'fixed', delay: 1 } } },
    ])
      await assert.rejects(startWorker(world, () => {}, options as never).ended, invalid);
    await assert.rejects(kafka.producer().send(jobs, { value: 1 }, { delay: 1000 } as never), invalid);
    await assert.rejects(kafka.producer().sendMany(jobs, [{ value: 1 }], { delay: 1000 } as never), invalid);
  }));

test('each handler call is traced, as in `consumer.run()`', () =>
  simulate({}, async (world) => {
    const calls: unknown[] = [];
    const onEnd = (message: unknown): void => {
      const {
        group,
        topic: name,
        offset,
        error,
      } = message as { group: string; topic: string; offset: number; error?: Error };
      calls.push([group, name, offset, error?.message]);
    };
    subscribe('tracing:moldau.process:asyncEnd', onEnd);
    await createQueue(world, [1]);
    startWorker(world, ({ context }) => context.attempt > 1 || fail('down'));
    await world.sleep(10 * SECOND);
    unsubscribe('tracing:moldau.process:asyncEnd', onEnd);
    assert.deepEqual(calls, [
      ['workers', 'jobs', 0, 'down'],
      ['workers', 'jobs', 0, undefined],
    ]);
  }));
