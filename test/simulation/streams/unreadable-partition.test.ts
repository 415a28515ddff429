// The application of the `streams` simulation has internal topics, through which a task that lags holds back
// the others. This one has none, so only the timeouts for quiet partitions protect its windows.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { json, murmur2, string, topic } from '@moldau/client';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { MINUTE, SECOND, simulate, type World } from '../world.ts';
import { FETCH_ERRORS, FetchFaults, outlastQuietTimeout } from './fetch-faults.ts';

const clicks = topic('clicks', { key: string(), value: json<number>() });
const prices = topic('prices', { key: string(), value: json<number>() });
/** A key of each partition. */
const [HIDDEN_KEY, OTHER_KEY] = [0, 1].map((partition) =>
  ['a', 'b', 'c', 'd', 'e'].find((key) => (murmur2(Buffer.from(key)) & 1) === partition),
) as [string, string];
const UNREADABLE = { topic: clicks.name, partition: 0 };
const PRICES = { topic: prices.name, partition: 0 };

for (const errorCode of FETCH_ERRORS)
  test(`windows wait for a partition whose fetches fail with error ${errorCode}`, () =>
    simulate({}, (world) => hideClick(world, (faults) => faults.failPartition(UNREADABLE, errorCode))));

test('windows wait for a partition whose leader does not respond to fetches', () =>
  simulate({ brokers: 2 }, (world) =>
    hideClick(world, (faults, leader) => faults.stallBroker(world.brokers.addresses[leader]!)),
  ));

for (const errorCode of FETCH_ERRORS)
  test(`a join waits for a table whose fetches have just begun to fail with error ${errorCode}`, () =>
    simulate({ brokers: 2 }, (world) =>
      hidePrice(world, (faults) => faults.failPartition(PRICES, errorCode)),
    ));

test('a join waits for a table whose leader has just stopped responding to fetches', () =>
  simulate({ brokers: 2 }, (world) =>
    hidePrice(world, (faults, leader) => faults.stallBroker(world.brokers.addresses[leader]!)),
  ));

test('a join does not wait for the idle fetch of a table on another broker', () =>
  simulate({ brokers: 2 }, async (world) => {
    const { producer, joined } = await startJoin(world);
    for (let count = 1; count <= 10; count++) {
      await producer.send(clicks, { key: 'a', value: 0 });
      await world.sleep(130);
      assert.equal(joined.length, count);
    }
  }));

/** Joins the clicks with the prices, whose partition has another leader. */
async function startJoin(world: World) {
  const kafka = world.connect();
  for (const [leader, each] of [clicks, prices].entries())
    await kafka.admin.topics.create({ topic: each, assignments: [[leader]] });
  const faults = new FetchFaults();
  const app = new Application(faults.connect(world.spawn()), { id: 'shop' }, () => new StateDatabase());
  const joined: (number | null)[] = [];
  app
    .stream(clicks)
    .leftJoin(app.table(prices), (_, price) => price)
    .peek((price) => joined.push(price));
  await world.within(MINUTE, app.start());
  await world.sleep(2 * SECOND);
  return { producer: kafka.producer(), faults, joined };
}

async function hidePrice(
  world: World,
  inject: (faults: FetchFaults, leader: number) => Disposable,
): Promise<void> {
  const { producer, faults, joined } = await startJoin(world);
  {
    using _fault = inject(faults, 1);
    // The fetch that is already pending returns the first price.
    for (const value of [6, 7]) await producer.send(prices, { key: 'a', value });
    await producer.send(clicks, { key: 'a', value: 0 });
    await world.sleep(5 * SECOND);
  }
  await world.until(MINUTE, () => joined.length > 0);
  assert.deepEqual(joined, [7]);
}

async function hideClick(
  world: World,
  inject: (faults: FetchFaults, leader: number) => Disposable,
): Promise<void> {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: clicks, partitions: 2 });
  const { leader } = (await kafka.cluster.topics([clicks.name])).get(clicks.name)!.partitions[0]!;
  const faults = new FetchFaults();
  const app = new Application(faults.connect(world.spawn()), { id: 'shop' }, () => new StateDatabase());
  const timestamp = world.clock.now();
  const counts: Record<string, number[]> = { idle: [], default: [] };
  const byKey = app.stream(clicks).groupByKey();
  for (const [name, results] of Object.entries(counts))
    byKey
      .window({ size: SECOND, grace: 0, emit: 'final', ...(name === 'idle' && { idleTimeout: 5 * SECOND }) })
      .count({ name })
      .toStream()
      .peek((count, { start }) => start <= timestamp && results.push(count));
  await world.within(MINUTE, app.start());
  await world.sleep(2 * SECOND);

  const producer = kafka.producer();
  const click = { key: HIDDEN_KEY, value: 0, timestamp };
  await producer.send(clicks, click);
  await world.sleep(SECOND);
  {
    using _fault = inject(faults, leader);
    await world.sleep(SECOND);
    await producer.send(clicks, click);
    await producer.send(clicks, { key: OTHER_KEY, value: 0, timestamp: timestamp + MINUTE });
    await outlastQuietTimeout(world);
  }
  await producer.send(clicks, { ...click, timestamp: timestamp + MINUTE });
  await world.until(MINUTE, () => Object.values(counts).every((results) => results.length > 0));
  assert.deepEqual(counts, { idle: [2], default: [2] });
}
