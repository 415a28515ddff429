// Tier: slow, because it simulates minutes of brokers and workers.
// Tests that only a job's own failure uses an attempt, with default configs.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';
import { createQueue, fail, jobs, range, startWorker } from './worker-fixture.ts';

type Worker = ReturnType<typeof startWorker>;

const sorted = (values: Iterable<number>): number[] => [...values].toSorted((a, b) => a - b);
const started = (workers: readonly Worker[]): number[] =>
  sorted(workers.flatMap((worker) => worker.values()));

test('a new group runs earlier jobs and no aborted one, unless its configs say otherwise', () =>
  simulate({}, async (world) => {
    const { kafka } = await createQueue(world, [0, 1]);
    const set = { 'share.auto.offset.reset': 'latest', 'share.isolation.level': 'read_uncommitted' };
    await kafka.admin.configs.alter({ type: 'group', name: 'configured', set });
    const workers = ['workers', 'configured'].map((group) => startWorker(world, () => {}, {}, group));
    await world.sleep(3 * SECOND);
    const aborted = kafka.producer({ transactionalId: 't' }).transaction(async (tx) => {
      await tx.send(jobs, { value: 2 });
      await world.sleep(SECOND);
      fail('rolled back');
    });
    await assert.rejects(aborted, /rolled back/);
    await world.sleep(3 * SECOND);
    assert.deepEqual(
      workers.map((worker) => worker.values()),
      [[0, 1], [2]],
    );
  }));

for (const [kind, config] of [
  ['retries in the scheduler', []],
  ['retries in its worker', ['moldau.scheduler.enable=false']],
  ['is interrupted', []],
] as const)
  test(`a job that ${kind} survives six deployments`, () =>
    simulate({ config: [...config] }, async (world) => {
      await createQueue(world, [0]);
      let failures = 0;
      for (const _ of range(6)) {
        const worker = startWorker(world, async ({ context }, sleep) => {
          if (kind === 'is interrupted') while (!context.stopSignal.aborted) await sleep(100);
          if (kind === 'retries in the scheduler') failures++;
          fail('down');
        });
        await world.sleep(2 * SECOND);
        await worker.kafka.close();
      }
      const { calls } = startWorker(world, () => {});
      await world.until(MINUTE, () => calls.length > 0);
      assert.deepEqual(
        calls.map(({ job, context }) => [job.deliveryCount, context.attempt]),
        [[1, failures + 1]],
      );
    }));

async function restartBrokers(world: World): Promise<void> {
  for (const index of world.brokers.hosts.keys()) {
    await world.brokers.stop(index);
    await world.sleep(5 * SECOND);
    await world.brokers.start(index);
  }
}

async function resetConnections(world: World, { process }: Worker): Promise<void> {
  for (const _ of range(6)) {
    world.network.resetConnections(process.host, world.brokers.hosts[0]!);
    await world.sleep(2 * SECOND);
  }
}

for (const [name, options, disturb] of [
  ['connection resets', {}, resetConnections],
  ['a broker restart', {}, restartBrokers],
  ['changes of the leader', { brokers: 2 }, restartBrokers],
] as const)
  test(`jobs that run or finish during ${name} run once, although another worker is idle`, () =>
    simulate(options, async (world) => {
      const queue = await createQueue(world, range(4));
      const durations = [3 * SECOND, 9 * SECOND, 50 * SECOND, 50 * SECOND];
      const busy = startWorker(world, ({ job }, sleep) => sleep(durations[job.value]!), { concurrency: 4 });
      await world.until(MINUTE, () => busy.calls.length === 4);
      const idle = startWorker(world, () => {});
      await world.sleep(SECOND);
      await disturb(world, busy);
      await world.sleep(50 * SECOND);
      assert.deepEqual(started([busy, idle]), range(4));
      assert.ok(busy.calls.every(({ context }) => !context.signal.aborted));
      assert.equal(await queue.lag(), 0);
    }));

test('a stream of quick jobs runs once across connection resets and a broker restart', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, range(1500));
    const workers = range(2).map(() => startWorker(world, (_, sleep) => sleep(50), { concurrency: 2 }));
    await resetConnections(world, workers[0]!);
    await restartBrokers(world);
    await world.sleep(40 * SECOND);
    assert.deepEqual(started(workers), range(1500));
    assert.equal(await queue.lag(), 0);
  }));

test('an outage beyond the lock aborts the signal, and the job does not overlap with itself', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, [0]);
    let isAborted = false;
    const worker = startWorker(
      world,
      async ({ job, context }, sleep) => {
        if (job.deliveryCount > 1) return;
        await sleep(90 * SECOND);
        isAborted = context.signal.aborted;
      },
      { concurrency: 2 },
    );
    await world.sleep(2 * SECOND);
    await world.brokers.stop(0);
    await world.sleep(35 * SECOND);
    await world.brokers.start(0);
    await world.sleep(MINUTE);
    assert.deepEqual([isAborted, worker.values(), await queue.lag()], [true, [0, 0], 0]);
    assert.ok(worker.calls[1]!.atMs - worker.calls[0]!.atMs >= 90 * SECOND);
  }));

test('a healthy job does not wait for the retries of 600 failing ones', () =>
  simulate({}, async (world) => {
    await createQueue(world, range(601));
    const worker = startWorker(world, ({ job }) => job.value < 600 && fail('down'), { concurrency: 8 });
    assert.ok(await world.until(5 * SECOND, () => worker.values().includes(600)));
  }));

test('slow jobs that follow quick ones spread evenly', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, []);
    const workers = range(3).map(() =>
      startWorker(world, ({ job }, sleep) => job.value >= 600 && sleep(10 * SECOND)),
    );
    await world.sleep(3 * SECOND);
    await queue.send(range(609));
    await world.sleep(28 * SECOND);
    assert.deepEqual(
      workers.map((worker) => worker.values().filter((value) => value >= 600).length),
      [3, 3, 3],
    );
  }));

test('a job that kills busy workers dies alone', () =>
  simulate({}, async (world) => {
    const queue = await createQueue(world, range(20));
    const done = new Set<number>();
    const dead: unknown[] = [];
    const start = (): void => {
      const worker = startWorker(
        world,
        async ({ job }, sleep) => {
          await sleep(job.value === 5 ? 100 : SECOND);
          if (job.value !== 5) {
            done.add(job.value);
            return;
          }
          worker.process.kill();
          start();
        },
        { concurrency: 8, onDead: ({ job }) => dead.push(job?.value) },
      );
    };
    start();
    await world.until(5 * MINUTE, () => done.size + dead.length === 20);
    await world.sleep(SECOND);
    assert.deepEqual([done.size, dead, await queue.lag()], [19, [5], 0]);
  }));

test('calls that ignore their timeout are bounded and reported, and other workers get the jobs', () =>
  simulate({}, async (world) => {
    await createQueue(world, range(20));
    const hung = startWorker(world, (_, sleep) => sleep(HOUR), { concurrency: 2, timeout: 2 * SECOND });
    await world.sleep(15 * SECOND);
    assert.deepEqual([hung.values(), hung.consumer.status.state], [range(4), 'stalled']);
    const other = startWorker(world, () => {});
    await world.sleep(5 * SECOND);
    assert.deepEqual(started([other]), range(20));
  }));

test('a dead job causes a callback and a warning, even if the callback throws', (t) =>
  simulate({}, async (world) => {
    const emitWarning = t.mock.method(process, 'emitWarning', () => {});
    const queue = await createQueue(world, [7]);
    const dead: unknown[] = [];
    startWorker(world, () => fail('typo'), {
      retry: { attempts: 2 },
      onDead({ job, error, attempts }) {
        dead.push([job?.value, String(error), attempts]);
        fail('pager is down');
      },
    });
    await world.sleep(10 * SECOND);
    assert.deepEqual([dead, await queue.lag()], [[[7, 'Error: typo', 2]], 0]);
    assert.match(
      emitWarning.mock.calls.map((call) => String(call.arguments[0])).join(),
      /dead-letter topic.*typo.*pager is down/,
    );
  }));

test('a busy worker keeps a job whose lock the broker has not stored, although another worker is idle', () =>
  simulate({}, async (world) => {
    const { send } = await createQueue(world, []);
    const running = Promise.withResolvers<void>();
    const workers = range(2).map(() =>
      startWorker(world, (_, sleep) => {
        running.resolve();
        return sleep(10 * SECOND);
      }),
    );
    await world.sleep(12 * SECOND);
    await Promise.all([send([0]), running.promise]);
    world.brokers.crash(0);
    await world.brokers.start(0);
    await world.sleep(15 * SECOND);
    assert.deepEqual(started(workers), [0]);
  }));
