// Tier: slow, because it simulates several brokers, and a crash at each step of a call.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KafkaError, queue } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { produceRequest } from '@moldau/protocol/messages/produce';
import { updateJobsRequest } from '@moldau/protocol/messages/update-jobs';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';
import { readOccurrences } from './occurrences.ts';
import { createQueue, jobs, range } from './worker-fixture.ts';

for (const priority of ['normal', 'high'] as const)
  test(`a crash at any step of a change keeps a repeating job and its due occurrence (${priority})`, async () => {
    let requests = 1;
    while (await simulate({}, (world) => changeAndCrash(world, priority, requests))) requests++;
  });

test('racing declarations with different priorities leave one repeating job', () =>
  simulate({}, async (world) => {
    for (const name of ['a', 'b', 'b', 'a'])
      await Promise.all(
        (['high', 'normal', 'low'] as const).map((priority) =>
          queue(world.connect(), 'mails').repeat(name, { every: MINUTE }, 1, { priority }),
        ),
      );
    const repeats = await queue(world.connect(), 'mails').repeats();
    assert.deepEqual(
      repeats.map(({ name }) => name),
      ['a', 'b'],
    );
  }));

/** Kills the caller this many requests after its first write. Returns false if the call has ended before. */
async function changeAndCrash(world: World, priority: 'normal' | 'high', requests: number): Promise<boolean> {
  const kafka = world.connect();
  const rule = { every: MINUTE };
  const dueMs = (Math.ceil(world.clock.now() / MINUTE) + 1) * MINUTE;
  world.clock.jump(dueMs - 10 * SECOND - world.clock.now());
  await queue(kafka, 'mails').repeat('a', rule, 'old');
  const process = world.spawn();
  let sent = 0;
  const caller = process.connectWithDelays((apiKey) => {
    if (sent === 0 && apiKey !== produceRequest.apiKey) return 0;
    // The scheduler's timer is monotonic, so the write arrives before the delivery.
    if (sent === 0) world.clock.jump(dueMs - world.clock.now());
    if (sent++ < requests) return 0;
    world.clock.defer(() => process.kill());
    return SECOND;
  });
  let hasCrashed = true;
  void queue(caller, 'mails')
    .repeat('a', rule, 'new', { priority })
    .then(() => (hasCrashed = false));
  await world.sleep(MINUTE + 5 * SECOND);
  const added = [...(await readOccurrences(kafka, 'mails')), ...(await readOccurrences(kafka, 'mails.high'))];
  assert.deepEqual(
    added.map((each) => each.dueMs - dueMs),
    [0, MINUTE],
  );
  return hasCrashed;
}

for (const [workers, max, jobMs] of [
  [3, 6, 300],
  [1, 2, 350],
  [1, 100, 100],
] as const)
  test(`${workers} workers start ${max} jobs per second at most, from each of three leaders`, () =>
    simulate({ brokers: 3 }, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'mails', partitions: 3 });
      const mails = queue<number>(kafka, 'mails');
      await mails.setRateLimit({ max, duration: SECOND });
      const starts: { atMs: number; partition: number }[] = [];
      for (const _ of range(workers))
        void queue(world.connect(), 'mails').work(({ partition }) => {
          starts.push({ atMs: world.clock.monotonic(), partition });
          return world.sleep(world.random.integer(2 * jobMs));
        });
      await world.sleep(10 * SECOND);
      await kafka.producer().sendMany(
        mails.topic(),
        range(900).map((value) => ({ value, partition: value % 3 })),
      );
      await world.sleep(20 * SECOND);
      const shortestMs = Math.min(...starts.slice(max).map(({ atMs }, index) => atMs - starts[index]!.atMs));
      const counts = range(3).map((index) => starts.filter(({ partition }) => partition === index).length);
      // The latency of the responses varies.
      assert.ok(shortestMs >= SECOND - 20, `${max + 1} jobs have started in ${shortestMs} ms`);
      const possible = 20 * Math.min(max, (workers * SECOND) / jobMs);
      assert.ok(starts.length >= 0.8 * possible, `only ${starts.length} of ${possible} jobs have started`);
      assert.ok(Math.min(...counts) >= starts.length / 6, `a partition starves: ${counts.join()}`);
    }));

for (const outage of ['crash', 'partition'] as const)
  for (const options of [{}, { id: 'a' }])
    test(`close() reports a finished job that can run again (${outage}, ${JSON.stringify(options)})`, () =>
      simulate({}, async (world) => {
        const events: string[] = [];
        const process = world.spawn();
        const kafka = process.connect({ logger: createLogger((_, { event }) => events.push(event)) });
        const mails = queue(kafka, 'mails');
        await mails.add(1, options);
        const finished = Promise.withResolvers<void>();
        const worker = mails.work(async () => {
          await world.sleep(2 * SECOND);
          if (outage === 'crash') world.brokers.crash(0);
          else world.network.partition(process.host, world.brokers.hosts[0]!);
          finished.resolve();
        });
        worker.catch(() => {});
        await finished.promise;
        await world.sleep(100);
        await worker.close();
        const expected = 'id' in options ? 'consumer.jobs_abandoned' : 'consumer.acknowledgement_failed';
        if (worker.status.state !== 'failed') assert.ok(events.includes(expected), events.join());
        await kafka.close();
        await world.sleep(MINUTE);
        assert.equal(events.filter((event) => event === expected).length, 1, events.join());
      }));

for (const end of ['closes', 'gives up'] as const)
  test(`a worker reports a result that its broker does not confirm when it ${end}`, () =>
    simulate({}, async (world) => {
      await createQueue(world, [1]);
      const events: string[] = [];
      const process = world.spawn();
      const kafka = process.connect({ logger: createLogger((_, { event }) => events.push(event)) });
      const consumer = kafka.shareConsumer({ group: 'workers', topics: [jobs] });
      const finished = Promise.withResolvers<void>();
      void consumer.run({ handler: () => finished.resolve() });
      await finished.promise;
      world.network.partition(process.host, world.brokers.hosts[0]!);
      await (end === 'closes' ? consumer.close() : world.sleep(12 * MINUTE));
      assert.ok(events.includes('consumer.acknowledgement_failed'), events.join());
    }));

for (const [attempts, expected] of [
  [1, 'dead'],
  [2, 'delayed'],
] as const)
  test(`a job stays ${expected} if the claim of a worker that has lost its lock arrives late`, () =>
    simulate({}, async (world) => {
      const mails = queue(world.connect(), 'mails');
      await mails.add(1, { id: 'a', retry: { attempts, backoff: [HOUR] } });
      const process = world.spawn();
      const claimed = Promise.withResolvers<void>();
      const isolated = process.connectWithDelays((apiKey) => {
        if (apiKey === updateJobsRequest.apiKey) claimed.resolve();
        return 1;
      });
      const calls: string[] = [];
      void queue(isolated, 'mails').work(() => void calls.push('isolated'));
      await claimed.promise;
      world.network.partition(process.host, world.brokers.hosts[0]!);
      void mails.work(() => {
        calls.push('healthy');
        throw new Error('failed');
      });
      await world.sleep(45 * SECOND);
      world.network.heal(process.host, world.brokers.hosts[0]!);
      await world.sleep(MINUTE);
      assert.deepEqual([calls, (await mails.get('a'))?.state], [['healthy'], expected]);
    }));

test('add() succeeds if a broker has not learned of the new topics yet', (t) =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const unknown = new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', {
      message: 'no such topic',
      retriable: true,
    });
    t.mock.method(kafka.admin.configs, 'describe', () => Promise.reject(unknown), { times: 1 });
    assert.equal((await queue(kafka, 'mails').add(1)).isDuplicate, false);
  }));
