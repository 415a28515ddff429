// Tests that a client that has work and makes no progress says why, and that calls respect their timeouts.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka, Status } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

const PARTITION = { topic: 'orders', partition: 0 };
const SUBSCRIBED = { group: 'g', topics: ['orders'], from: 'earliest' } as const;

interface Application {
  readonly kafka: Kafka;
  /** Drops all traffic between the application and the brokers, without closing connections. */
  readonly isolate: () => void;
  readonly heal: () => void;
  /** The events that the client has logged, each with its group. */
  readonly logged: string[];
}

/** Starts an application, and creates the topic `orders` with one record. */
async function startApplication(world: World): Promise<Application> {
  const process = world.spawn();
  const logged: string[] = [];
  const logger = createLogger((_, { event, group }) =>
    logged.push(group === undefined ? event : `${event} ${group as string}`),
  );
  const kafka = process.connect({ logger });
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
  await kafka.producer().send('orders', { value: 'a' });
  const { hosts } = world.brokers;
  return {
    kafka,
    logged,
    isolate: () => hosts.forEach((host) => world.network.partition(process.host, host)),
    heal: () => hosts.forEach((host) => world.network.heal(process.host, host)),
  };
}

const describeStatus = ({ status }: { readonly status: Status }): string =>
  status.state === 'stalled' ? status.reason : status.state;

test('logs an outage and the stalls of the consumers once, and then their end', () =>
  simulate({}, async (world) => {
    const { kafka, isolate, heal, logged } = await startApplication(world);
    const takeEvents = (): string[] => logged.splice(0).sort((a, b) => a.localeCompare(b));
    kafka.consumer(SUBSCRIBED).start();
    void kafka.shareConsumer({ group: 's', topics: ['orders'] }).run({ handler: () => {} });
    await world.sleep(MINUTE);
    assert.deepEqual(logged, []);
    for (let outage = 0; outage < 2; outage++) {
      isolate();
      await world.sleep(5 * MINUTE);
      assert.deepEqual(takeEvents(), ['client.unreachable', 'consumer.stalled g', 'consumer.stalled s']);
      heal();
      await world.sleep(MINUTE);
      assert.deepEqual(takeEvents(), ['consumer.recovered g', 'consumer.recovered s']);
    }
  }));

test('a producer is stalled while its broker is silent, and then delivers', () =>
  simulate({}, async (world) => {
    const { kafka, isolate, heal } = await startApplication(world);
    const producer = kafka.producer();
    await producer.send('orders', { value: 'b' });
    isolate();
    await world.sleep(15 * SECOND);
    assert.equal(describeStatus(producer), 'running');
    const sent = producer.send('orders', { value: 'c' });
    await world.sleep(15 * SECOND);
    assert.match(
      describeStatus(producer),
      /^orders-0: no acknowledgement for \d+ ms: broker \d+ has not responded/,
    );
    heal();
    assert.equal((await sent).offset, 2);
    assert.equal(describeStatus(producer), 'running');
  }));

test('a producer is stalled while it waits for a topic', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    const producer = kafka.producer({ autoCreateTopics: false });
    const sent = producer.send('late', { value: 'a' });
    await world.sleep(15 * SECOND);
    assert.match(describeStatus(producer), /^late: the topic does not exist/);
    await kafka.admin.topics.create('late');
    await sent;
    assert.equal(describeStatus(producer), 'running');
  }));

test('a transactional producer is stalled while its commit gets no response', () =>
  simulate({}, async (world) => {
    const { kafka, isolate, heal } = await startApplication(world);
    const producer = kafka.producer({ transactionalId: 'billing' });
    const committed = producer.transaction(async (tx) => {
      await tx.send('orders', { value: 'b' });
      isolate();
    });
    await world.sleep(15 * SECOND);
    assert.match(
      describeStatus(producer),
      /^the transaction of billing has waited \d+ ms for its coordinator/,
    );
    heal();
    await committed;
    assert.equal(describeStatus(producer), 'running');
  }));

test('a consumer is stalled while exactlyOnce() retries its transaction', () =>
  simulate({}, async (world) => {
    const { kafka } = await startApplication(world);
    const consumer = kafka.consumer(SUBSCRIBED);
    let isDown = true;
    const options = { transactionalId: 'billing', retry: { attempts: Infinity, backoff: { max: SECOND } } };
    void kafka.exactlyOnce(consumer, {
      ...options,
      handler: () => {
        if (isDown) throw new Error('the database is down');
      },
    });
    await world.sleep(15 * SECOND);
    assert.match(describeStatus(consumer), /transactions in a row have failed: the database is down/);
    isDown = false;
    await world.sleep(5 * SECOND);
    assert.equal(describeStatus(consumer), 'running');
  }));

test('a consumer is stalled while the handler of exactlyOnce() hangs', () =>
  simulate({}, async (world) => {
    const { kafka } = await startApplication(world);
    const consumer = kafka.consumer(SUBSCRIBED);
    void kafka.exactlyOnce(consumer, {
      transactionalId: 'billing',
      handler: () => new Promise<void>(() => {}),
    });
    await world.sleep(10 * SECOND);
    assert.equal(describeStatus(consumer), 'running');
    await world.skip(5 * MINUTE, 30 * SECOND);
    assert.match(describeStatus(consumer), /^exactlyOnce\(\) has been processing one batch/);
  }));

test('a consumer is stalled while the body of its loop hangs', () =>
  simulate({}, async (world) => {
    const { kafka } = await startApplication(world);
    const consumer = kafka.consumer(SUBSCRIBED);
    const records = consumer.records();
    await records.next();
    await world.skip(4 * MINUTE, 2 * MINUTE);
    assert.equal(describeStatus(consumer), 'running');
    await world.skip(HOUR);
    assert.match(describeStatus(consumer), /^a loop has been processing orders-0 at offset 0/);
    void records.next();
    assert.equal(describeStatus(consumer), 'running');
  }));

test('every call with a timeout ends in time while the brokers are silent', () =>
  simulate({}, async (world) => {
    const { kafka, isolate } = await startApplication(world);
    const { admin } = kafka;
    const consumer = kafka.consumer({ ...SUBSCRIBED, autoCommit: false });
    const records = consumer.records();
    await records.next();
    void records.next();
    isolate();
    const options = { timeout: 500 };
    const topic = { type: 'topic', name: 'orders' } as const;
    const offsets = [{ ...PARTITION, offset: 1 }];
    const calls: (() => Promise<unknown>)[] = [
      () => consumer.commit(offsets, options),
      () => consumer.commit(undefined, options),
      () => consumer.committed(undefined, options),
      () => consumer.beginningOffsets(undefined, options),
      () => consumer.endOffsets(undefined, options),
      () => consumer.offsetsForTimes([{ ...PARTITION, time: 0 }], options),
      () => kafka.producer({ transactionalId: 'billing' }).transaction(() => {}, { startTimeout: 500 }),
      () => kafka.health(options).then(({ error }) => Promise.reject(error)),
      () => admin.topics.list(options),
      () => admin.topics.describe('orders', options),
      () => admin.topics.create('other', options),
      () => admin.topics.delete('other', options),
      () => admin.topics.addPartitions({ topic: 'orders', total: 2 }, options),
      () => admin.topics.empty('orders', options),
      () => admin.topics.apply([{ topic: 'orders' }], options),
      () => admin.configs.describe(topic, options),
      () => admin.configs.alter({ ...topic, set: { 'retention.ms': 1 } }, options),
      () => admin.configs.listResources(options),
      () => admin.groups.list(options),
      () => admin.groups.describe('g', options),
      () => admin.groups.delete('g', options),
      () => admin.groups.committed('g', options),
      () => admin.groups.lag('g', options),
      () => admin.groups.seek('g', 'earliest', options),
      () => admin.groups.alterOffsets('g', offsets, options),
      () => admin.groups.deleteOffsets('g', [PARTITION], options),
      () => admin.groups.removeMembers('g', 'all', options),
      () => admin.groups.export('g', options),
      () => admin.shareGroups.offsets('s', options),
      () => admin.transactions.list(options),
      () => admin.transactions.describe('billing', options),
      () => admin.transactions.describeProducers(PARTITION, options),
      () => admin.transactions.fence('billing', options),
      () => admin.transactions.findHanging(options),
      () => admin.cluster.describe(options),
      () => admin.cluster.features(options),
    ];
    const late: string[] = [];
    for (const call of calls) {
      const outcome = call().then(
        (result) => (result as { errors?: unknown[] }).errors?.[0] ?? 'resolved',
        (error: unknown) => error,
      );
      const error = await world.within(600, outcome).catch(() => 'late');
      if ((error as { code?: string }).code !== 'TIMED_OUT')
        late.push(`${call.toString()}: ${String(error)}`);
    }
    assert.deepEqual(late, []);
  }));

test('commit() gives up after a minute, unless its timeout is longer', () =>
  simulate({}, async (world) => {
    const { kafka } = await startApplication(world);
    const consumer = kafka.consumer({ group: 'g', assign: [PARTITION] });
    await world.brokers.stop(0);
    await world.within(2 * MINUTE, assert.rejects(consumer.commit([{ ...PARTITION, offset: 0 }])));
    const committed = consumer.commit([{ ...PARTITION, offset: 1 }], { timeout: HOUR });
    await world.sleep(2 * MINUTE);
    await world.brokers.start(0);
    await committed;
    assert.equal((await consumer.committed())[0]?.offset, 1);
  }));
