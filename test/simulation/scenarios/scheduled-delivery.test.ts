// Tier: slow, because it simulates hours of brokers, schedulers and clients.
// Tests scheduled delivery with default configs, including the faults that users report of other brokers.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SimulatedCluster } from '@moldau/broker/test-support';
import { type ConsumerRecord, murmur2 } from '@moldau/client';
import { describeScheduledTopics, listSchedules } from '@moldau/scheduler/admin';
import { ENGINES } from '../brokers.ts';
import { DAY, HOUR, MINUTE, SECOND, simulate, type World } from '../world.ts';

type Received = ConsumerRecord<string, Uint8Array | null, Uint8Array | null> & { readonly atMs: number };

const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

async function setUp(world: World, partitions = 1, configs = {}) {
  const kafka = world.connect();
  await kafka.admin.topics.create({ topic: 'mails', partitions, configs });
  const received: Received[] = [];
  void world
    .connect()
    .consumer({ group: 'reader', topics: ['mails'], from: 'earliest', onOffsetReset: () => {} })
    .run({
      handler(record) {
        // The group itself can read a stored record twice. A second delivery would be a second stored record.
        const isSame = ({ partition, offset, timestamp }: Received): boolean =>
          partition === record.partition && offset === record.offset && timestamp === record.timestamp;
        if (!received.some(isSame)) received.push({ ...record, atMs: world.clock.now() });
      },
    });
  return {
    kafka,
    producer: kafka.producer(),
    received,
    values: () => received.map(({ value }) => text(value)),
  };
}

for (const engine of ENGINES) {
  test(`delivers a record on a quiet topic on time, unchanged and to its partition (${engine})`, () =>
    simulate({ engine }, async (world) => {
      const { producer, received } = await setUp(world, 5);
      const deliverAt = world.clock.now() + MINUTE;
      const headers = [
        ['a', '1'],
        ['a', null],
        ['b', ''],
      ] as const;
      await producer.send('mails', { key: 'ada', value: 'hello', headers, deliverAt });
      await producer.send('mails', {
        key: '',
        value: null,
        partition: 3,
        timestamp: 5,
        deliverAt: new Date(deliverAt),
      });
      await world.sleep(2 * MINUTE);
      const describe = ({ key, value, partition, headers: all }: Received) => [
        text(key),
        text(value),
        partition,
        Array.from(all, ([name, bytes]) => [name, text(bytes)]),
      ];
      const [tombstone, hello] = received.toSorted((a, b) => a.timestamp - b.timestamp);
      assert.deepEqual(describe(hello!), [
        'ada',
        'hello',
        (murmur2(Buffer.from('ada')) & 0x7fffffff) % 5,
        headers,
      ]);
      assert.deepEqual([...describe(tombstone!), tombstone!.timestamp], ['', null, 3, [], 5]);
      assert.ok(received.every(({ atMs }) => atMs >= deliverAt && atMs < deliverAt + SECOND));
      assert.equal(received.length, 2);
    }));

  test(`delivers once and in order what became due while the brokers were down (${engine})`, () =>
    simulate({ engine, schedulerBytes: 2000 }, async (world) => {
      const { producer, values } = await setUp(world);
      const minutes = Array.from({ length: 40 }, (_, index) => 1 + ((index * 17) % 40));
      for (const minute of minutes)
        await producer.send('mails', { value: `${minute}`, delay: minute * MINUTE });
      await world.sleep(5 * MINUTE);
      for (const [process] of world.brokers.hosts.entries()) world.brokers.crash(process);
      await world.skip(2 * HOUR);
      await Promise.all(world.brokers.hosts.map((_, process) => world.brokers.start(process)));
      await world.sleep(2 * MINUTE);
      assert.deepEqual(values(), minutes.toSorted((a, b) => a - b).map(String));
    }));
}

test('delivers after a delay above 24.8 days, and after two years', () =>
  simulate({}, async (world) => {
    const { producer, values } = await setUp(world);
    await producer.send('mails', { value: 'month', delay: 30 * DAY });
    await producer.send('mails', { value: 'years', delay: 730 * DAY });
    await world.skip(29 * DAY);
    assert.deepEqual(values(), []);
    await world.skip(2 * DAY);
    assert.deepEqual(values(), ['month']);
    await world.skip(698 * DAY, 100 * DAY);
    assert.deepEqual(values(), ['month']);
    await world.skip(2 * DAY);
    assert.deepEqual(values(), ['month', 'years']);
  }));

test('an id replaces and cancels in call order, also in a transaction', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world);
    await Promise.all([
      producer.send('mails', { value: 'old', scheduleId: 'a', delay: 10 * SECOND }),
      producer.send('mails', { value: 'new', scheduleId: 'a', delay: 20 * SECOND }),
      producer.send('mails', { value: 'canceled', scheduleId: 'b', delay: 10 * SECOND }),
      producer.cancelSchedule('mails', 'b'),
      producer.send('mails', { value: 'kept', scheduleId: 'c', delay: 30 * SECOND }),
    ]);
    const transactional = kafka.producer({ transactionalId: 'shop' });
    await transactional.transaction((tx) => tx.send('mails', { value: 'committed', delay: 40 * SECOND }));
    const aborted = transactional.transaction(async (tx) => {
      await tx.send('mails', { value: 'aborted', delay: 0 });
      await tx.cancelSchedule('mails', 'c');
      await world.sleep(35 * SECOND);
      throw new Error('rollback');
    });
    await assert.rejects(aborted, /rollback/);
    await world.sleep(MINUTE);
    assert.deepEqual(values(), ['new', 'kept', 'committed']);
  }));

test('a clock that jumps back delays a delivery, and never repeats one', () =>
  simulate({}, async (world) => {
    const { producer, values } = await setUp(world);
    await producer.send('mails', { value: 'first', delay: 10 * SECOND });
    await producer.send('mails', { value: 'second', delay: MINUTE });
    await world.sleep(20 * SECOND);
    world.clock.jump(-HOUR);
    await producer.send('mails', { value: 'after the jump', delay: 10 * SECOND });
    await world.sleep(5 * MINUTE);
    assert.deepEqual(values(), ['first', 'after the jump']);
    world.clock.jump(HOUR);
    await world.sleep(6 * SECOND);
    assert.deepEqual(values(), ['first', 'after the jump', 'second']);
  }));

test('deleting a topic discards its schedules, and the same producer can schedule for its successor', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world);
    await producer.send('mails', { value: 'old', delay: 10 * SECOND });
    const { topics } = world.connect().admin;
    await topics.delete('mails');
    await topics.create({ topic: 'mails', partitions: 1 });
    await world.within(5 * SECOND, producer.send('mails', { value: 'new', delay: 20 * SECOND }));
    await world.sleep(2 * MINUTE);
    assert.deepEqual(values(), ['new']);
    await topics.delete(['mails', '_schedules.mails']);
    assert.deepEqual(
      (await kafka.admin.topics.list()).filter(({ name }) => name.includes('mails')),
      [],
    );
  }));

test('a schedule that no longer fits its topic is marked as failed, and blocks no other', () =>
  simulate({}, async (world) => {
    const { kafka, values } = await setUp(world, 1, { 'max.message.bytes': 8_000_000 });
    const producer = kafka.producer({ maxRequestSize: 8_000_000 });
    await producer.send('mails', { value: 'x'.repeat(6_000_000), delay: 11 * SECOND });
    await producer.send('mails', { value: 'x'.repeat(2000), delay: 11 * SECOND });
    await producer.send('mails', { value: 'fits', delay: 12 * SECOND });
    await kafka.admin.configs.alter({ type: 'topic', name: 'mails', set: { 'max.message.bytes': 1000 } });
    await world.sleep(2 * MINUTE);
    assert.deepEqual(values(), ['fits']);
    const [checkpoint] = await kafka.admin.groups.committed('moldau-scheduler');
    assert.partialDeepStrictEqual(JSON.parse(checkpoint!.metadata), { pending: 0, failed: 2 });
  }));

test('a forged checkpoint suppresses no schedule', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world);
    await producer.send('mails', { value: 'kept', delay: MINUTE });
    await world.sleep(10 * SECOND);
    const [checkpoint] = await kafka.admin.groups.committed('moldau-scheduler');
    const metadata = JSON.stringify({ ...JSON.parse(checkpoint!.metadata), dueMs: world.clock.now() + DAY });
    await kafka.admin.groups.alterOffsets('moldau-scheduler', [{ ...checkpoint!, metadata }]);
    world.brokers.crash(0);
    await world.brokers.start(0);
    await world.sleep(2 * MINUTE);
    assert.deepEqual(values(), ['kept']);
  }));

test('the broker rejects an invalid schedule, and one that a direct send would not pass', () =>
  simulate({}, async (world) => {
    const { kafka, producer } = await setUp(world, 1, {
      'cleanup.policy': 'compact',
      'max.message.bytes': 1000,
    });
    await assert.rejects(producer.send('mails', { value: 'a', delay: 1 }), /only records with a key/);
    await assert.rejects(
      producer.send('mails', { key: 'k', value: 'a'.repeat(1000), delay: 1 }),
      /max.message.bytes/,
    );
    const raw = (headers: Record<string, string>) =>
      producer.send('_schedules.mails', {
        key: 'id',
        value: 'a',
        headers: { 'moldau.schedule.key': 'k', ...headers },
      });
    await assert.rejects(raw({}), /needs either/);
    await assert.rejects(raw({ 'moldau.schedule.at': 'tomorrow' }), /decimal integer/);
    await assert.rejects(raw({ 'moldau.schedule.dleay': '5' }), /is unknown/);
    await assert.rejects(
      raw({ 'moldau.schedule.at': '5', 'moldau.schedule.partition': '1' }),
      /no partition 1/,
    );
    await assert.rejects(
      producer.send('__consumer_offsets', { key: 'k', value: 'a', delay: 1 }),
      /is internal/,
    );
    for (const record of [
      { delay: -1 },
      { delay: Number.NaN },
      { delay: 1, deliverAt: 1 },
      { scheduleId: 'a' },
    ])
      await assert.rejects(producer.send('mails', { value: 'a', ...record }), { code: 'INVALID_ARGUMENT' });
    const { topics, configs } = kafka.admin;
    await assert.rejects(
      topics.addPartitions({ topic: '_schedules.mails', total: 2 }),
      /exactly one partition/,
    );
    const set = { 'cleanup.policy': 'delete' };
    await assert.rejects(configs.alter({ type: 'topic', name: '_schedules.mails', set }), /stores schedules/);
  }));

test('a rejected record causes at most one aborted copy of each other record', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world, 2);
    const deliverAt = world.clock.now() + MINUTE;
    const records = Array.from({ length: 100 }, (_, index) => ({
      value: `${index}`,
      partition: 0,
      deliverAt,
    }));
    await producer.sendMany('mails', [...records, { value: 'x'.repeat(50_000), partition: 1, deliverAt }]);
    await kafka.admin.configs.alter({ type: 'topic', name: 'mails', set: { 'max.message.bytes': 40_000 } });
    await world.sleep(2 * MINUTE);
    assert.deepEqual(
      values(),
      records.map(({ value }) => value),
    );
    const { offset } = await kafka.admin.offsets.list({ topic: 'mails', partition: 0, at: 'latest' });
    assert.ok(offset <= 2 * (records.length + 1), `${offset} offsets`);
  }));

test("a record goes to its key's partition after partitions were added", () =>
  simulate({}, async (world) => {
    const { kafka, producer } = await setUp(world);
    for (const delay of [0, MINUTE]) await producer.send('mails', { key: 'k1', value: 'a', delay });
    await world.sleep(50 * SECOND);
    await kafka.admin.topics.addPartitions({ topic: 'mails', total: 8 });
    await world.sleep(20 * SECOND);
    const partition = (murmur2(Buffer.from('k1')) & 0x7fffffff) % 8;
    assert.deepEqual(
      [partition, (await kafka.admin.offsets.list({ topic: 'mails', partition, at: 'latest' })).offset],
      [1, 2],
    );
  }));

test('an open transaction that hides schedules is reported, and they are delivered after it', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world);
    const call = { signal: new AbortController().signal, timeout: MINUTE };
    await producer.send('mails', { value: 'first', delay: 0 });
    await world.sleep(10 * SECOND);
    await kafka
      .producer({ transactionalId: 'slow', transactionTimeout: 5 * MINUTE })
      .transaction(async (tx) => {
        await tx.cancelSchedule('mails', 'other');
        await producer.send('mails', { value: 'hidden', delay: 0 });
        await world.sleep(50 * SECOND);
        assert.match((await describeScheduledTopics(kafka, call))[0]!.reason!, /open transaction/);
        await assert.rejects(listSchedules(kafka, 'mails', 10, call), /open transaction/);
      });
    await world.sleep(2 * MINUTE);
    assert.deepEqual(values(), ['first', 'hidden']);
    assert.equal((await describeScheduledTopics(kafka, call))[0]!.reason, null);
  }));

test('the schedules of many topics are on time within a small connection limit', () =>
  simulate({ config: ['max.connections.per.ip=30'] }, async (world) => {
    const kafka = world.connect();
    const topics = Array.from({ length: 50 }, (_, index) => `topic-${index}`);
    await kafka.admin.topics.create(topics.map((topic) => ({ topic, partitions: 1 })));
    const producer = kafka.producer();
    for (const round of [1, 2]) {
      await Promise.all(topics.map((topic) => producer.send(topic, { value: 'a', delay: 2 * SECOND })));
      await world.sleep(5 * SECOND);
      const ends = await kafka.admin.offsets.list(
        topics.map((topic) => ({ topic, partition: 0, at: 'latest' as const })),
      );
      assert.deepEqual(new Set(ends.orThrow().map(({ offset }) => offset)), new Set([2 * round]));
    }
  }));

for (const engine of ENGINES)
  test(`default quotas do not throttle the broker's scheduler (${engine})`, () =>
    simulate({ engine }, async (world) => {
      const kafka = world.connect();
      await kafka.admin.topics.create({ topic: 'mails', partitions: 1 });
      const records = Array.from({ length: 100 }, () => ({ value: new Uint8Array(5000), delay: MINUTE }));
      await kafka.producer().sendMany('mails', records);
      await kafka.producer().send('mails', { value: 'last', delay: MINUTE + 10 * SECOND });
      const set = { producer_byte_rate: 1024, consumer_byte_rate: 1024 };
      await kafka.admin.quotas.alter({ entity: { user: null }, set });
      await world.sleep(MINUTE + 20 * SECOND);
      const [described] = await describeScheduledTopics(kafka, {
        signal: new AbortController().signal,
        timeout: MINUTE,
      });
      assert.partialDeepStrictEqual(described, { pending: 0, failed: 0, state: 'running' });
    }));

test('delivers each schedule of a batch once if the reader pauses within that batch', () =>
  simulate({ schedulerBytes: 400_000 }, async (world) => {
    const kafka = world.connect();
    await kafka.admin.topics.create({ topic: 'mails', partitions: 1 });
    const all = Array.from({ length: 9000 }, (_, index) => `${index}`);
    const deliverAt = world.clock.now();
    await kafka.producer({ batchSize: 1_000_000, linger: SECOND, eager: false }).sendMany(
      'mails',
      all.map((value) => ({ value, deliverAt, scheduleId: value })),
    );
    const values: (string | null)[] = [];
    void kafka
      .consumer({ group: 'reader', topics: ['mails'], from: 'earliest' })
      .run({ handler: ({ value }) => values.push(text(value)) });
    await world.sleep(MINUTE);
    assert.deepEqual(values, all);
  }));

test('a schedule with 1,000 headers is delivered or marked as failed, and one with more is rejected', () =>
  simulate({}, async (world) => {
    const { kafka, producer, received } = await setUp(world);
    const send = (count: number, timestamp: number) =>
      producer.send('mails', {
        value: 'a',
        delay: 10 * SECOND,
        timestamp,
        headers: Array.from({ length: count }, () => ['h', ''] as const),
      });
    // The delay and the timestamp take two headers.
    await assert.rejects(send(999, 1), { code: 'INVALID_RECORD', message: /at most 1000 headers/ });
    await send(998, Math.floor(world.clock.now()) + 30 * MINUTE);
    await send(998, 1);
    const set = { 'message.timestamp.after.max.ms': MINUTE };
    await kafka.admin.configs.alter({ type: 'topic', name: 'mails', set });
    await world.sleep(MINUTE);
    assert.deepEqual(
      received.map(({ headers }) => [...headers].length),
      [998],
    );
    const [described] = await describeScheduledTopics(kafka, {
      signal: new AbortController().signal,
      timeout: MINUTE,
    });
    assert.partialDeepStrictEqual(described, { pending: 0, failed: 1 });
  }));

test('a partition without a leader delays only its own records', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world, 2);
    for (const partition of [0, 1])
      await producer.send('mails', { value: `${partition}`, partition, delay: MINUTE });
    await producer.send('mails', { value: 'direct', partition: 0 });
    await world.sleep(10 * SECOND);
    const repair = await losePartition(world);
    await world.sleep(MINUTE);
    const query = { topic: 'mails', partition: 1, at: 'latest' } as const;
    assert.equal((await kafka.admin.offsets.list(query, { isolation: 'read_committed' })).offset, 2);
    repair();
    await world.sleep(3 * MINUTE);
    assert.deepEqual(
      values().toSorted((a, b) => a!.localeCompare(b!)),
      ['0', '1', 'direct'],
    );
  }));

/** Restarts the broker without access to partition 0 of `mails`. Returns a function that repairs it. */
async function losePartition(world: World): Promise<() => void> {
  const { cluster } = world.brokers;
  assert(cluster instanceof SimulatedCluster);
  cluster.processCrash();
  cluster.disk.faults.deny('/mails-0');
  await world.brokers.start(0);
  return () => cluster.disk.faults.clear();
}

test('the due records of an unavailable partition do not hold back the others, and keep their order', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world, 2);
    const blocked = Array.from({ length: 4500 }, (_, index) => `${index}`);
    const deliverAt = world.clock.now() + MINUTE;
    await producer.sendMany('mails', [
      ...blocked.map((value, index) => ({ value, partition: 0, deliverAt: deliverAt + index })),
      { value: 'other', partition: 1, deliverAt: deliverAt + 5 * SECOND },
      { value: 'last', partition: 0, deliverAt: deliverAt + 3 * MINUTE },
    ]);
    await producer.send('mails', { value: 'direct', partition: 0 });
    await world.sleep(10 * SECOND);
    const repair = await losePartition(world);
    await world.sleep(2 * MINUTE);
    const query = { topic: 'mails', partition: 1, at: 'latest' } as const;
    assert.equal((await kafka.admin.offsets.list(query, { isolation: 'read_committed' })).offset, 2);
    const [described] = await describeScheduledTopics(kafka, {
      signal: new AbortController().signal,
      timeout: MINUTE,
    });
    assert.match(described!.reason!, /unavailable: 0/);
    repair();
    await world.sleep(5 * MINUTE);
    assert.deepEqual(
      values().filter((value) => value !== 'other'),
      ['direct', ...blocked, 'last'],
    );
  }));

test('a partition that fails during a delivery does not hold back the others', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world, 2);
    await producer.send('mails', { value: 'blocked', partition: 0, delay: MINUTE });
    await producer.send('mails', { value: 'other', partition: 1, delay: MINUTE });
    // This is the state that a scheduler leaves if the partition fails between its write and its commit.
    const written = Promise.withResolvers<void>();
    const crashed = world.spawn();
    void crashed
      .connect()
      .producer({ transactionalId: 'moldau-scheduler.mails' })
      .transaction(async (tx) => {
        await world.sleep(5 * SECOND);
        await tx.send('mails', { value: 'aborted', partition: 0 });
        written.resolve();
        await new Promise(() => {});
      });
    await world.within(MINUTE, written.promise);
    crashed.kill();
    const repair = await losePartition(world);
    await world.sleep(2 * MINUTE);
    const query = { topic: 'mails', partition: 1, at: 'latest' } as const;
    assert.equal((await kafka.admin.offsets.list(query, { isolation: 'read_committed' })).offset, 2);
    repair();
    await world.sleep(3 * MINUTE);
    assert.deepEqual(new Set(values()), new Set(['blocked', 'other']));
    assert.equal(values().length, 2);
  }));

test('a replacement that commits after the due time is neither overtaken nor lost', () =>
  simulate({}, async (world) => {
    const { kafka, producer, values } = await setUp(world);
    await producer.send('mails', { value: 'old', scheduleId: 'a', delay: 5 * SECOND });
    await world.sleep(SECOND);
    await kafka.producer({ transactionalId: 'shop' }).transaction(async (tx) => {
      await tx.send('mails', { value: 'new', scheduleId: 'a', delay: 30 * SECOND });
      await world.sleep(10 * SECOND);
    });
    await world.sleep(MINUTE);
    assert.deepEqual(values(), ['new']);
  }));
