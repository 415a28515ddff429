// Tier: slow, because each case runs two clusters.
// Tests a stream application after failovers in which the copy has each topic from another moment.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { json, type Logger, string, topic } from '@moldau/client';
import { Application, StateDatabase } from '@moldau/streams/test-support';
import { backUp, type Pair, simulatePair } from '../mirror/pair.ts';
import type { Side } from '../mirror/side.ts';
import { MINUTE, SECOND } from '../world.ts';

const orders = topic('orders', { key: string(), value: json<number>() });
const COUNTS = '_streams.shop.counts-changelog';
const SUMS = '_streams.shop.sums-changelog';
const METADATA = '_streams.shop.metadata';

/** An application with two stores in one task, whose local state survives its restarts. */
class Shop {
  readonly warnings: string[] = [];
  readonly #pair: Pair;
  readonly #database = new StateDatabase();

  constructor(pair: Pair) {
    this.#pair = pair;
    this.#database.close = () => {};
  }

  async start(side: Side) {
    const { world } = this.#pair;
    const warn: Logger['warn'] = ({ event }) => void this.warnings.push(event);
    const logger = { info() {}, warn, error: warn };
    const kafka = world.spawn('shop', side.brokers).connect();
    const app = new Application(kafka, { id: 'shop', logger }, () => this.#database);
    const grouped = app.stream(orders).groupByKey();
    const counts = grouped.count({ name: 'counts' });
    const sums = grouped.reduce((sum, value) => sum + value, { name: 'sums' });
    await world.within(MINUTE, app.start());
    return { app, read: async () => [await counts.get('a'), await sums.get('a')] };
  }

  /** Sends the values, runs the application for a while, and returns the count and the sum. */
  async process(side: Side, ...values: number[]): Promise<unknown[]> {
    await send(side, ...values);
    const { app, read } = await this.start(side);
    await this.#pair.world.sleep(10 * SECOND);
    const result = await read();
    await app.close();
    await this.#pair.world.sleep(10 * SECOND);
    return result;
  }
}

async function send({ kafka }: Side, ...values: number[]): Promise<void> {
  await using producer = kafka.producer();
  for (const value of values) await producer.send(orders, { key: 'a', value });
}

for (const [stale, count, sum, event] of [
  [['offsets'], 3, 111, undefined],
  [['offsets', METADATA], 3, 111, 'streams.commits_differ'],
  [[COUNTS, SUMS], 3, 111, 'streams.commits_differ'],
  [[SUMS], 3, 111, 'streams.commits_differ'],
  [['offsets', METADATA, COUNTS], 3, 111, 'streams.commits_differ'],
  [['offsets', METADATA, COUNTS, SUMS, 'orders'], 2, 101, 'streams.state_discarded'],
  [['offsets', 'orders'], 3, 111, 'streams.input_rewound'],
] as const)
  test(`counts each record once if the copy lacks the last commit in ${stale.join(', ')}`, () =>
    simulatePair({}, async (pair) => {
      const { source, target, world } = pair;
      const shop = new Shop(pair);
      await shop.process(source, 1);
      await target.follow(source);
      await world.sleep(20 * SECOND);
      const topics = stale.filter((name) => name !== 'offsets');
      const offsets = await target.kafka.admin.groups.committed('shop');
      if (topics.length > 0) await target.alter('failover', { selectedTopics: topics });
      await shop.process(source, 10);
      await target.alter('failover');
      if (stale[0] === 'offsets') (await target.kafka.admin.groups.alterOffsets('shop', offsets)).orThrow();
      assert.deepEqual(await shop.process(target, 100), [count, sum]);
      assert.equal(shop.warnings.at(-1), event);
      // The changelogs must have the same state.
      assert.deepEqual(await new Shop(pair).process(target, 1000), [count + 1, sum + 1000]);
    }));

test('continues after a failback that gives the input another topic id', () =>
  simulatePair({}, async (pair) => {
    const { source, target, world } = pair;
    const shop = new Shop(pair);
    await shop.process(source, 1, 2);
    await target.follow(source);
    await world.sleep(20 * SECOND);
    await target.alter('failover');
    const { id } = await source.kafka.admin.topics.describe('orders');
    await send(source, 50);
    await source.follow(target, {}, { discardDivergent: true });
    await world.sleep(20 * SECOND);
    assert.equal((await source.alter('promote')).isApplied, true);
    assert.notEqual((await source.kafka.admin.topics.describe('orders')).id, id);
    assert.deepEqual(await shop.process(source, 4), [3, 7]);
  }));

test('a running application returns to the state of a restored backup', () =>
  simulatePair({}, async (pair) => {
    const { source, world } = pair;
    const { app, read } = await new Shop(pair).start(source);
    await send(source, 1);
    await world.sleep(10 * SECOND);
    const restore = await backUp(source);
    await send(source, 10);
    await pair.expectSoon(read, [2, 11]);
    await restore();
    await send(source, 100, 1000);
    await pair.expectSoon(read, [3, 1101]);
    await app.close();
  }));
