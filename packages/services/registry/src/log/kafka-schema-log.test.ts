import assert from 'node:assert/strict';
import { test, type TestContext } from 'node:test';
import { connect, type ConnectOptions } from '@moldau/client';
import { StateTopic } from '@moldau/client/service';
import type { Clock } from '@moldau/runtime';
import { eventually } from '@moldau/runtime/test-support';
import { startBroker, type StartBrokerOptions } from '@moldau/testing';
import { appendBatch } from './append-batch.ts';
import { MAX_WAITING_UPDATES, openSchemaLog, type SchemaLogOptions } from './kafka-schema-log.ts';
import { encodeBatch } from './log-batches.ts';
import { LogUnavailableError, UpdateTooLargeError } from './schema-log.ts';

const TOPIC = '_schemas';
const COMPACTED = { partitions: 1, configs: { 'cleanup.policy': 'compact' } };

async function setUp(t: TestContext, brokerOptions: StartBrokerOptions = {}) {
  // With its own registry off, the broker does not protect the topic. Apache Kafka does not either.
  const config = { 'moldau.schema.registry.enable': false, ...brokerOptions.config };
  const broker = await startBroker({ ...brokerOptions, config });
  const cleanups: (() => Promise<void>)[] = [() => broker.close()];
  t.after(async () => {
    for (const cleanup of cleanups.toReversed()) await cleanup();
  });
  const newClient = (options: Partial<ConnectOptions> = {}) => {
    const kafka = connect({ ...broker.connection, ...options });
    cleanups.push(() => kafka.close());
    return kafka;
  };
  /** Opens a log whose state is the list of applied keys. `next` appends the list's length. */
  const open = async (options: Partial<SchemaLogOptions> = {}, connection: Partial<ConnectOptions> = {}) => {
    const [keys, events]: [string[], string[]] = [[], []];
    const log = await openSchemaLog(newClient(connection), {
      apply: ({ key }) => keys.push(key),
      onInvalidated: () => events.push('invalidated'),
      logger: { warn: (fields) => events.push((fields as { event: string }).event) },
      ...options,
    });
    cleanups.push(() => log.close());
    const decide = (value: string, count = 1) => ({
      records: Array.from({ length: count }, (_, i) => ({ key: String(keys.length + i), value })),
      result: keys.length,
    });
    const next = (value = 'v', count = 1) => log.update(() => decide(value, count));
    return { log, keys, events, decide, next };
  };
  return { broker, kafka: newClient(), open };
}

const range = (length: number): string[] => Array.from({ length }, (_, i) => String(i));

test('creates a compacted topic with one partition', async (t) => {
  const { kafka, open } = await setUp(t, { config: { 'num.partitions': 3 } });
  await Promise.all([open(), open()]);
  assert.equal((await kafka.admin.topics.describe(TOPIC)).partitions.length, 1);
  const configs = await kafka.admin.configs.describe({ type: 'topic', name: TOPIC });
  assert.equal(configs.get('cleanup.policy')?.value, 'compact');
});

test('rejects a topic that has retention, or records in several partitions', async (t) => {
  const both = { partitions: 1, configs: { 'cleanup.policy': 'compact,delete' } };
  const { kafka, open } = await setUp(t, { topics: { both, wide: { ...COMPACTED, partitions: 2 } } });
  await assert.rejects(open({ topic: 'both' }), /cleanup.policy=compact,delete/);
  await (await open({ topic: 'wide' })).next();
  await kafka.producer().send('wide', { key: 'k', value: 'v', partition: 1 });
  await assert.rejects(open({ topic: 'wide' }), /more than its first partition/);
});

test('decides every update on the latest state when three logs write concurrently', async (t) => {
  const { open } = await setUp(t);
  const logs = await Promise.all([open(), open(), open()]);
  // Batches of the same length are acknowledged as duplicates. Others are rejected as out of sequence.
  const results = await Promise.all(
    logs.flatMap(({ next }, writer) => range(10).map((i) => next(`${writer} ${i}`, writer === 2 ? 2 : 1))),
  );
  assert.equal(new Set(results).size, 30);
  assert.ok(logs.some(({ log }) => log.conflicts > 0));
  for (const { log, keys } of logs) {
    await log.sync();
    assert.deepEqual(keys, range(40));
  }
});

test('decides again if a sync applies records during the decision', async (t) => {
  const { open } = await setUp(t);
  const [a, b] = await Promise.all([open(), open()]);
  const result = await a.log.update(async () => {
    const decision = a.decide('a');
    if (decision.result === 0) await b.next('b').then(() => a.log.sync());
    return decision;
  });
  assert.equal(result, 1);
  assert.deepEqual(a.keys, range(2));
});

test('stores an update once when its response is lost or the leader moves', async (t) => {
  const { broker, open } = await setUp(t, { brokers: 2 });
  const { next, keys } = await open();
  broker.faults.disconnect({ api: 'Produce', after: 'response', times: 1 });
  assert.equal(await next(), 0);
  await broker.moveLeader(TOPIC, 0);
  assert.equal(await next(), 1);
  await broker.restart('power-cut');
  assert.equal(await next(), 2);
  assert.deepEqual(keys, range(3));
});

test('starts a new epoch when the leader keeps rejecting an unused token', async (t) => {
  const { broker, kafka, open } = await setUp(t);
  const { next, keys } = await open();
  await next();
  broker.faults.reject({ api: 'Produce', error: 'OUT_OF_ORDER_SEQUENCE_NUMBER', times: 3 });
  assert.equal(await next(), 1);
  // A delayed request of the old epoch must not be appended.
  const topic = new StateTopic(kafka.cluster, TOPIC, { signal: new AbortController().signal });
  const late = encodeBatch([{ key: 'late', value: 'v' }], { epoch: 0, sequence: 1 }, Date.now());
  await appendBatch(kafka, topic, late, Infinity);
  await next();
  assert.deepEqual(keys, range(3));
});

test('stays at the highest epoch instead of wrapping', async (t) => {
  const { broker, kafka, open } = await setUp(t);
  const { next, keys } = await open();
  const topic = new StateTopic(kafka.cluster, TOPIC, { signal: new AbortController().signal });
  const first = encodeBatch([{ key: '0', value: 'v' }], { epoch: 32_766, sequence: 0 }, Date.now());
  await appendBatch(kafka, topic, first, Infinity);
  // The fourth attempt has the highest epoch.
  broker.faults.reject({ api: 'Produce', error: 'OUT_OF_ORDER_SEQUENCE_NUMBER', times: 4 });
  await next();
  await next();
  assert.deepEqual(keys, range(3));
});

test('rejects the delayed request of a process that was paused for longer than producer ids live', async (t) => {
  const config = { 'producer.id.expiration.ms': 1000, 'producer.id.expiration.check.interval.ms': 1000 };
  const { broker, kafka, open } = await setUp(t, { clock: 'manual', config });
  const { log, next, keys } = await open();
  await next();
  await broker.clock.advance(5000);
  const topic = new StateTopic(kafka.cluster, TOPIC, { signal: new AbortController().signal });
  const late = encodeBatch([{ key: 'late', value: 'v' }], { epoch: 0, sequence: 0 }, broker.clock.now());
  await appendBatch(kafka, topic, late, Infinity);
  await log.sync();
  assert.deepEqual(keys, ['0']);
});

test('is invalidated if compaction removed a tombstone while its process was paused', async (t) => {
  const configs = {
    ...COMPACTED.configs,
    'segment.ms': 1000,
    'delete.retention.ms': 1000,
    'min.cleanable.dirty.ratio': 0,
  };
  const { broker, open } = await setUp(t, {
    clock: 'manual',
    topics: { [TOPIC]: { partitions: 1, configs } },
  });
  // The timers of this clock never fire, so the logs do not poll.
  const clock: Clock = {
    now: () => broker.clock.now(),
    monotonic: () => 0,
    setTimer: () => ({ cancel() {} }),
    defer: setImmediate,
  };
  const writer = await open({}, { runtime: { clock } });
  await writer.next();
  const paused = await open({}, { runtime: { clock } });
  await writer.log.update(() => ({ records: [{ key: '0', value: null }], result: undefined }));
  for (let rounds = 0; (await open()).keys.includes('0'); rounds++) {
    assert.ok(rounds < 100, 'compaction did not remove the tombstone');
    await writer.next();
    await broker.clock.advance(60_000);
  }
  await assert.rejects(paused.log.sync(), /must be loaded again/);
  assert.deepEqual(paused.events, ['registry.records_missed', 'invalidated']);
  assert.deepEqual((await open()).events, []);
});

test('warns if the first records of the topic were deleted', async (t) => {
  const { kafka, open } = await setUp(t, { topics: { [TOPIC]: { partitions: 1 } } });
  await kafka.producer().send(TOPIC, { key: 'lost', value: 'v' });
  await kafka.admin.topics.deleteRecords([{ topic: TOPIC, partition: 0, before: 1 }]);
  await kafka.admin.configs.alter({ type: 'topic', name: TOPIC, set: COMPACTED.configs });
  assert.deepEqual((await open()).events, ['registry.records_deleted']);
});

test('shares one read among concurrent syncs, but not a read that has started', async (t) => {
  const { open } = await setUp(t);
  const { log } = await open();
  const first = log.sync();
  assert.equal(log.sync(), first);
  await new Promise(setImmediate);
  assert.notEqual(log.sync(), first);
});

test('skips aborted transactions and continues after the records of another program', async (t) => {
  const { kafka, open } = await setUp(t, { topics: { [TOPIC]: COMPACTED } });
  const producer = kafka.producer({ transactionalId: 'mirror' });
  const aborted = producer.transaction(async (tx) => {
    await tx.send(TOPIC, { key: 'aborted', value: 'v' });
    throw new Error('abort');
  });
  await assert.rejects(aborted, /abort/);
  await producer.transaction((tx) => tx.send(TOPIC, { key: '0', value: 'v' }));
  await kafka
    .consumer({ assign: [{ topic: TOPIC, partition: 0 }], from: 'earliest' })
    .records()
    .next();
  const { next, keys } = await open();
  await next();
  assert.deepEqual(keys, range(2));
});

test('does not acknowledge an update if another program wrote during it', async (t) => {
  const { kafka, open } = await setUp(t);
  const { log, decide, events } = await open();
  const update = log.update(async () => {
    await kafka.producer().send(TOPIC, { key: 'foreign', value: 'v' });
    return decide('v');
  });
  await assert.rejects(update, /Another program wrote/);
  assert.deepEqual(events, ['registry.foreign_writer']);
});

test('treats a missing topic as empty in read-only mode, and creates nothing', async (t) => {
  const { kafka, open } = await setUp(t);
  const reader = await open({ readOnly: true });
  await assert.rejects(reader.next(), /read-only/);
  assert.deepEqual(await kafka.admin.topics.list(), []);
  await (await open()).next();
  await reader.log.sync();
  assert.deepEqual(reader.keys, ['0']);
});

test('reports a topic that was recreated', async (t) => {
  const { broker, kafka, open } = await setUp(t);
  const { log, next, events } = await open();
  await next();
  await kafka.admin.topics.delete(TOPIC);
  await broker.createTopic(TOPIC, COMPACTED);
  await assert.rejects(log.sync(), LogUnavailableError);
  await assert.rejects(next(), LogUnavailableError);
  assert.deepEqual(events, ['registry.topic_replaced', 'invalidated']);
});

test('fails while the broker is down, and recovers afterwards', async (t) => {
  const { broker, open } = await setUp(t);
  // On a busy machine, the short timeout can also expire while the broker is up.
  const { log, keys, next } = await eventually(() => open({ timeoutMs: 400 }));
  await broker.stop('kill');
  await assert.rejects(next(), LogUnavailableError);
  assert.equal(log.isAvailable, false);
  await broker.start();
  await eventually(() => log.sync());
  assert.deepEqual([log.isAvailable, keys], [true, []]);
  await eventually(() => next());
});

test('rejects an update that is too large, and one that exceeds the queue', async (t) => {
  const { open } = await setUp(t);
  const { log, next } = await open();
  await assert.rejects(next('x'.repeat(5_000_000)), UpdateTooLargeError);
  const queued = Promise.allSettled(range(MAX_WAITING_UPDATES).map(() => next()));
  await assert.rejects(next(), /already waiting/);
  await log.close();
  await queued;
});
