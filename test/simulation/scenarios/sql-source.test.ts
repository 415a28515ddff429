// Tier: slow, because it starts many simulated clusters.
// Tests what a SQL query reads while its brokers fail and its topics change.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Kafka } from '@moldau/client';
import { FETCH } from '@moldau/client/cluster';
import { overrideLimits } from '@moldau/primitives';
import type { FetchResponse } from '@moldau/protocol/messages/fetch';
import { batchPositions, openBatch } from '@moldau/protocol/records';
import { KafkaSource } from '@moldau/sql';
import { loadAdminModules } from '../admin-modules.ts';
import { ENGINES } from '../brokers.ts';
import { backUp, createState, ORDERS, send, simulatePair, writeKeys } from '../mirror/pair.ts';
import { MINUTE, SECOND, simulate } from '../world.ts';

const TOPIC = ORDERS.topic;

await loadAdminModules();

/** Makes each fetch return one batch. */
const shrinkFetches = (): Disposable =>
  overrideLimits(({ name, usual }) => (name === 'sql.fetch-bytes' ? 1 : usual));

async function readValues(
  source: KafkaSource,
  topic: string = TOPIC,
  afterFetch?: () => Promise<unknown>,
): Promise<string[]> {
  const ranges = (await source.describeTopic(topic)).ranges.map((range) => ({ ...range }));
  const values: string[] = [];
  while (ranges.some(({ start, end }) => start < end)) {
    for (const { partition, batches, nextOffset } of await source.fetch(topic, ranges)) {
      for (const record of Array.from(batchPositions(batches), (at) => openBatch(batches, at)))
        while (record.next()) values.push(Buffer.from(record.value!).toString());
      ranges[partition]!.start = nextOffset;
    }
    await afterFetch?.();
  }
  return values.toSorted();
}

/** Sends `value` in a transaction, which commits if `end` resolves. */
async function transact(kafka: Kafka, value: string, end: () => Promise<void>): Promise<void> {
  await using producer = kafka.producer({ transactionalId: value });
  await producer.transaction(async (tx) => {
    await tx.send(TOPIC, { key: value, value });
    await end();
  });
}

for (const engine of ENGINES)
  for (const seed of [1, 2, 3])
    test(`reads each committed record once while ${engine} brokers fail, with seed ${seed}`, () =>
      simulate({ engine, seed, brokers: 2 }, async (world) => {
        using _ = shrinkFetches();
        const kafka = world.connect();
        await kafka.admin.topics.create({ topic: TOPIC, partitions: 4 });
        for (const value of 'abcdefgh') {
          await transact(kafka, value, () => Promise.resolve());
          await assert.rejects(transact(kafka, `no ${value}`, () => Promise.reject(new Error('abort'))));
        }
        const { brokers } = world;
        const producer = kafka.producer();
        const source = new KafkaSource({ kafka: world.connect() });
        let fetches = 0;
        let restarted = Promise.resolve();
        const values = await readValues(source, TOPIC, async () => {
          if (++fetches % (4 + seed) > 0) return;
          await restarted;
          await producer.send(TOPIC, { value: 'too late' });
          const process = fetches % brokers.hosts.length;
          brokers.crash(process);
          restarted = world.sleep(seed * 4 * SECOND).then(() => brokers.start(process));
        });
        await restarted;
        assert.deepEqual([values.join(''), source.notices()], ['abcdefgh', []]);
        assert.deepEqual(await kafka.admin.groups.list(), []);
      }));

test('limits the size of a fetch from 1,000 partitions', () =>
  simulate({}, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: TOPIC, partitions: 1000 });
    const producer = kafka.producer({ compression: 'none' });
    const sendTo = (partition: number) =>
      producer.send(TOPIC, { partition, value: 'x'.repeat(partition < 20 ? 500_000 : 1) });
    await Promise.all(Array.from({ length: 1000 }, (_, partition) => sendTo(partition)));
    const sizes: number[] = [];
    const values = await readValues(new KafkaSource({ kafka, onBytes: (bytes) => void sizes.push(bytes) }));
    assert.equal(values.length, 1000);
    assert.ok(Math.max(...sizes) <= 2 * 1024 * 1024 && sizes.length < 30, sizes.join());
  }));

test('ends if compaction has removed the records before its end', () =>
  simulatePair({}, async ({ world, source: side }) => {
    await createState(side);
    await writeKeys(world, side, 'ab');
    const source = new KafkaSource({ kafka: side.kafka });
    await source.describeTopic('state');
    await writeKeys(world, side, 'bcd');
    await world.sleep(MINUTE);
    assert.deepEqual(await readValues(source, 'state'), ['a']);
  }));

test('accepts empty responses before the end only from a compacted topic', () =>
  simulatePair({}, async ({ source: side }) => {
    await createState(side);
    const { kafka } = side;
    for (const topic of ['state', TOPIC]) await kafka.producer().send(topic, { key: 'a', value: 'a' });
    const request = kafka.cluster.request.bind(kafka.cluster);
    kafka.cluster.request = async (target, api, message, options) => {
      const response = await request(target, api, message, options);
      if (Object.is(api, FETCH))
        (response.message as FetchResponse).responses[0]!.partitions[0]!.records = null;
      return response;
    };
    const source = new KafkaSource({ kafka });
    assert.deepEqual(await readValues(source, 'state'), []);
    await assert.rejects(readValues(source), /returns no records/);
  }));

test('reports only the records that are deleted during the query', () =>
  simulatePair({}, async ({ source: side }) => {
    const { kafka } = side;
    await send(side, ['a', 'b', 'c']);
    const [during, after] = [new KafkaSource({ kafka }), new KafkaSource({ kafka })];
    await during.describeTopic(TOPIC);
    await kafka.admin.topics.deleteRecords({ ...ORDERS, before: 2 });
    for (const source of [during, during, after]) assert.deepEqual(await readValues(source), ['c']);
    assert.deepEqual([during.notices().length, after.notices().length], [1, 0]);
  }));

for (const [condition, durationMs, later, values, notices] of [
  ['waits for a short transaction', 0.9 * SECOND, ['c'], 'abc', 0],
  ['reports committed records after a long transaction', 30 * SECOND, ['c'], 'a', 1],
  ['does not report a long transaction that hides nothing', 30 * SECOND, [], 'a', 0],
] as const)
  test(condition, () =>
    simulatePair({}, async ({ world, source: side }) => {
      await send(side, ['a']);
      const sent = Promise.withResolvers<void>();
      const committed = transact(side.kafka, 'b', () => {
        sent.resolve();
        return world.sleep(durationMs);
      });
      await sent.promise;
      await send(side, later);
      const source = new KafkaSource({ kafka: side.kafka });
      assert.deepEqual([(await readValues(source)).join(''), source.notices().length], [values, notices]);
      await committed;
    }),
  );

for (const [condition, epochs, wasRead, added] of [
  ['loses unread records', 'repeated', false, []],
  ['replaces unread records in a later epoch', 'new', false, ['x', 'y']],
  ['replaces unread records in the same epoch', 'repeated', false, ['x', 'y']],
  ['replaces records between two scans', 'repeated', true, ['x', 'y']],
] as const)
  test(`fails if a restored log ${condition}`, () =>
    simulatePair({}, async ({ source: side }) => {
      await send(side, ['a']);
      const restore = await backUp(side, epochs);
      await send(side, ['b', 'c']);
      const source = new KafkaSource({ kafka: side.kafka });
      await (wasRead ? readValues(source) : source.describeTopic(TOPIC));
      await restore();
      // The restored broker first repeats the epoch of the run that was lost.
      if (epochs === 'new') await side.brokers.stop(0).then(() => side.brokers.start(0));
      await send(side, added);
      await assert.rejects(readValues(source), /truncated during the query/);
    }));

test('fails in a recreated topic, which the next query of a client with old metadata reads', () =>
  simulatePair({}, async ({ world, source: side }) => {
    await send(side, ['old']);
    const source = new KafkaSource({ kafka: world.connect() });
    await source.describeTopic(TOPIC);
    const kafka = world.connect();
    await kafka.cluster.topics([TOPIC]);
    const { topics } = world.connect().admin;
    await topics.delete(TOPIC);
    await topics.create({ topic: TOPIC, partitions: 2 });
    await world.connect().producer().send(TOPIC, { partition: 1, value: 'new' });
    await assert.rejects(source.findOffsets(TOPIC, 1), /deleted during the query/);
    await assert.rejects(readValues(source), /deleted during the query/);
    assert.deepEqual(await readValues(new KafkaSource({ kafka })), ['new']);
  }));

test('finds offsets by time, up to the ends', () =>
  simulatePair({}, async ({ world, source: { kafka } }) => {
    const now = Math.floor(world.clock.now());
    const producer = kafka.producer();
    const source = new KafkaSource({ kafka });
    for (const step of [0, 1, 2, 3]) {
      if (step === 2) await source.describeTopic(TOPIC);
      await producer.send(TOPIC, { value: 'v', timestamp: now + step });
    }
    const found = [-1, now, now + 0.5, now + 3, Infinity].map((time) => source.findOffsets(TOPIC, time));
    assert.deepEqual((await Promise.all(found)).flat(), [0, 0, 1, 2, 2]);
  }));

test('rejects invalid requests, and creates no topic', () =>
  simulatePair({}, async ({ source: { kafka } }) => {
    const source = new KafkaSource({ kafka });
    for (const topic of ['missing', '', '..', 'a b'])
      await assert.rejects(source.describeTopic(topic), { code: 'TABLE_NOT_FOUND' });
    assert.ok(!(await source.listTopics()).includes('missing'));
    const range = { partition: 0, start: 0, end: 1 };
    for (const ranges of [[range, range], [{ ...range, partition: 1 }], [{ ...range, start: -1 }]])
      await assert.rejects(source.fetch(TOPIC, ranges), { code: 'ENGINE_FAILED' });
  }));

test('fails if the broker stays unreachable, and at once when it is aborted', () =>
  simulatePair({}, async ({ world, source: side }) => {
    await send(side, ['a']);
    const controller = new AbortController();
    const source = new KafkaSource({ kafka: world.connect(), signal: controller.signal });
    await source.describeTopic(TOPIC);
    world.brokers.crash(0);
    const calls = [
      readValues(source),
      source.listTopics(),
      source.describeTopic('b'),
      source.findOffsets(TOPIC, 1),
    ];
    await world.within(
      MINUTE,
      Promise.all(calls.map((call) => assert.rejects(call, { code: 'CLUSTER_UNAVAILABLE' }))),
    );
    world.clock.setTimer(SECOND, () => controller.abort(new Error('canceled')));
    await assert.rejects(world.within(2 * SECOND, readValues(source)), /canceled/);
  }));
