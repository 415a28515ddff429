// Tier: slow, because it simulates minutes of many tasks.
import assert from 'node:assert/strict';
import { before, it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { Application, SPARSE_TRAFFIC, SparseTopic, StateDatabase } from '@moldau/streams/test-support';
import { loadAdminModules } from '../admin-modules.ts';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const MAX_DELAY_MS = 15 * SECOND;

before(loadAdminModules);

async function start(world: World, define: (app: Application) => void, warnings: string[] = []) {
  const logger = createLogger((level, { event }) => void (level === 'warn' && warnings.push(event)));
  const app = new Application(world.connect(), { id: 'shop', logger }, () => new StateDatabase());
  define(app);
  await world.within(MINUTE, app.start());
  return app;
}

for (const [name, traffic] of Object.entries(SPARSE_TRAFFIC))
  it(`emits final windows within 15 s on two instances, without a warning: ${name}`, () =>
    simulate({}, async (world) => {
      const sparse = new SparseTopic(world.connect(), 'clicks');
      await sparse.create();
      const warnings: string[] = [];
      await Promise.all([0, 1].map(() => start(world, (app) => sparse.define(app), warnings)));
      await sparse.send(traffic, Math.max(30 * SECOND, 4 * traffic.intervalMs), (ms) => world.sleep(ms));
      await world.until(MAX_DELAY_MS, () => sparse.isComplete);
      assert(sparse.delays().at(-1)! <= MAX_DELAY_MS, sparse.delays().join());
      assert.deepEqual(warnings, []);
    }));

it('emits the last final windows of a replay, after a restart during the wait', () =>
  simulate({}, async (world) => {
    const sparse = new SparseTopic(world.connect(), 'clicks');
    await sparse.create();
    await sparse.send(SPARSE_TRAFFIC['A record every 20 s']!, 2 * MINUTE, (ms) => world.sleep(ms));
    await world.skip(HOUR);
    const first = await start(world, (app) => sparse.define(app));
    await world.sleep(2 * SECOND);
    await first.close();
    await start(world, (app) => sparse.define(app));
    await world.until(MAX_DELAY_MS, () => sparse.isComplete);
    assert(sparse.delays().length > 0);
  }));

/** Counts the key `d` with and without a repartition. Only its partition has a click, at `time`. */
async function setUp(world: World, time: number, options: { grace?: number; idleTimeout?: number } = {}) {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: clicks, partitions: 2 });
  const counts: number[] = [];
  await start(world, (app) => {
    const stream = app.stream(clicks);
    for (const [index, grouped] of [stream.groupByKey(), stream.groupBy((_, key) => key)].entries())
      grouped
        .window({ size: SECOND, grace: 0, emit: 'final', ...options })
        .count({ name: `counts-${index}` })
        .toStream()
        .peek((count, { key }) => key === 'd' && counts.push(count));
  });
  const producer = kafka.producer();
  const send = (key: string, timestamp: number) => producer.send(clicks, { key, value: 0, timestamp });
  await send('d', time);
  return { kafka, counts, send };
}

it('passes a partition with an open transaction by no timeout', () =>
  simulate({}, async (world) => {
    const time = Math.floor(world.clock.now()) - MINUTE;
    const { kafka, counts, send } = await setUp(world, time, { idleTimeout: 5 * SECOND });
    await kafka.producer({ transactionalId: 'slow' }).transaction(async (transaction) => {
      await transaction.send(clicks, { key: 'd', value: 0, timestamp: time });
      await send('a', time + 2 * SECOND);
      await world.sleep(MAX_DELAY_MS);
    });
    await world.until(MAX_DELAY_MS, () => counts.length === 2);
    assert.deepEqual(counts, [2, 2]);
  }));

// The longer outage also ends the session of the instance.
for (const outage of [10, 30])
  it(`waits for a producer that reconnects later than the others after an outage of ${outage} s`, () =>
    simulate({}, async (world) => {
      const time = Math.floor(world.clock.now()) - MINUTE;
      const { counts, send } = await setUp(world, time);
      await world.sleep(2 * SECOND);
      await world.brokers.stop(0);
      await world.sleep(outage * SECOND);
      await world.brokers.start(0);
      await send('a', time + 2 * SECOND);
      await world.sleep(10 * SECOND);
      await send('d', time);
      await world.until(MINUTE, () => counts.length === 2);
      assert.deepEqual(counts, [2, 2]);
    }));

it('does not let a record from the future close the windows of a quiet partition', () =>
  simulate({}, async (world) => {
    const time = Math.floor(world.clock.now());
    const { counts, send } = await setUp(world, time, { grace: 5 * SECOND });
    for (const lead of [50, 51]) await send('a', time + lead * MINUTE);
    await world.sleep(20 * SECOND);
    assert.deepEqual(counts, []);
    await send('a', Math.floor(world.clock.now()));
    await world.until(MAX_DELAY_MS, () => counts.length === 2);
    assert.deepEqual(counts, [1, 1]);
  }));
