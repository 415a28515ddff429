// Tests the broker's release backoff (KIP-1395) with a client that does not know of it.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';

const MODE = 'share.release.backoff.mode';
/** The time from the end of a backoff to the delivery, plus the time that the acknowledgement takes. */
const SLACK_MS = 600;

async function createQueue(world: World, configs: Record<string, string>): Promise<void> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'jobs', partitions: 1 });
  const set = { 'share.auto.offset.reset': 'earliest', ...configs };
  await kafka.admin.configs.alter({ type: 'group', name: 'workers', set });
  await kafka.producer().send('jobs', { value: 'failing' });
}

/** Releases the first record each time. Returns the times of the deliveries of each offset. */
function startWorker(world: World): Map<number, number[]> {
  const times = new Map<number, number[]>();
  void (async () => {
    for await (const job of world.connect().shareConsumer({ group: 'workers', topics: ['jobs'] })) {
      times.set(job.offset, [...(times.get(job.offset) ?? []), world.clock.monotonic()]);
      if (job.offset === 0) job.release();
    }
  })();
  return times;
}

function assertDelays(times: readonly number[], expected: readonly number[], maxMs = Infinity): void {
  assert.equal(times.length, expected.length + 1);
  for (const [index, ms] of expected.entries()) {
    const delay = times[index + 1]! - times[index]!;
    assert.ok(
      delay >= 0.8 * ms && delay <= Math.min(1.2 * ms, maxMs) + SLACK_MS,
      `${delay} instead of ${ms}`,
    );
  }
}

for (const [name, configs, expected, maxMs] of [
  ['has no backoff by default', {}, [0, 0, 0, 0], undefined],
  ['waits for a fixed time', { [MODE]: 'fixed' }, [2000, 2000, 2000, 2000], undefined],
  ['doubles the delay with each delivery', { [MODE]: 'exponential' }, [2000, 4000, 8000, 16_000], undefined],
  [
    "limits the delay to the group's maximum",
    { [MODE]: 'exponential', 'share.release.backoff.max.ms': '5000' },
    [2000, 4000, 5000, 5000],
    5000,
  ],
] as const) {
  test(`a share partition ${name}`, () =>
    simulate({}, async (world) => {
      await createQueue(world, configs);
      const times = startWorker(world);
      await world.sleep(MINUTE);
      assertDelays(times.get(0)!, expected, maxMs);
    }));
}

test("the broker's cap limits the delay, and rejects larger group configs", () =>
  simulate({ config: ['group.share.max.release.backoff.ms=3000'] }, async (world) => {
    await createQueue(world, { [MODE]: 'exponential' });
    const { configs } = world.connect().admin;
    for (const name of ['share.release.backoff.ms', 'share.release.backoff.max.ms'])
      await assert.rejects(configs.alter({ type: 'group', name: 'workers', set: { [name]: '3001' } }), {
        code: 'INVALID_CONFIG',
        message: /3000/,
      });
    const times = startWorker(world);
    await world.sleep(MINUTE);
    assertDelays(times.get(0)!, [2000, 3000, 3000, 3000], 3000);
  }));

test('a record in backoff does not hold back more than share.partition.max.record.locks later records', () =>
  simulate({}, async (world) => {
    await createQueue(world, { [MODE]: 'fixed', 'share.release.backoff.ms': '60000' });
    const jobs = Array.from({ length: 5000 }, () => ({ value: 'job' }));
    await world.connect().producer().sendMany('jobs', jobs);
    const times = startWorker(world);
    await world.sleep(30 * SECOND);
    assert.equal(times.size, 5001);
    assert.equal(times.get(0)!.length, 1);
  }));

test('a restart of the broker does not shorten a backoff', () =>
  simulate({}, async (world) => {
    await createQueue(world, { [MODE]: 'fixed', 'share.release.backoff.ms': '50000' });
    const times = startWorker(world);
    await world.sleep(10 * SECOND);
    world.brokers.crash(0);
    await world.brokers.start(0);
    await world.sleep(80 * SECOND);
    const [first, second] = times.get(0)!;
    assert.ok(second! - first! >= 40 * SECOND);
  }));
