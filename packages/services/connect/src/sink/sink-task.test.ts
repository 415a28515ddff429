// Tests how the sink runtime classifies failures, against a real broker.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { connect, type Kafka } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { waitUntil } from '@moldau/runtime/test-support';
import { SimulatedConnect } from '../../test-support/simulated-connect.ts';
import { defineSink, RewindError, RecordError, RetriableError } from '../api/connector.ts';
import type { BufferingSinkWriter, PartitionWriter, SinkWriter } from '../api/writer-api.ts';
import { startConnectors, type RunningConnectors } from '../process/start-connectors.ts';

const TOLERANT = { 'errors.tolerance': 'all', 'errors.deadletterqueue.topic.name': 'letters' };

function run(
  kafka: Kafka,
  writer: SinkWriter | BufferingSinkWriter,
  config = {},
): Promise<RunningConnectors> {
  return startConnectors({
    kafka,
    plugins: [defineSink({ name: 'own', doc: 'for the test', configDef: {}, open: () => writer })],
    connectors: {
      shop: { 'connector.class': 'own', topics: 'clicks', 'value.converter': 'string', ...config },
    },
  });
}

async function send(kafka: Kafka, ...values: readonly string[]): Promise<void> {
  const records = values.map((value) => ({ key: null, value: Buffer.from(value) }));
  await kafka.producer().sendMany('clicks', records);
}

async function firstDeadLetter(kafka: Kafka) {
  const assign = [{ topic: 'letters', partition: 0 }];
  for await (const deadLetter of kafka.consumer({ assign, from: 'earliest' })) return deadLetter;
  throw new Error('the consumer was closed');
}

const committed = async (kafka: Kafka): Promise<number | undefined> =>
  (await kafka.admin.groups.committed('connect-shop'))[0]?.offset;

/** A buffering sink whose writers call `hook` at each step and publish into `stored`. */
function buffering(stored: unknown[], hook: (step: 'put' | 'flush') => void): BufferingSinkWriter {
  const openWriter = (): PartitionWriter => {
    let buffer: unknown[] = [];
    let next = 0;
    return {
      position: 0,
      put: async (records, end) => {
        buffer.push(...records.map(({ value }) => value));
        next = end;
        hook('put');
      },
      flush: async () => {
        const consumed = buffer;
        buffer = [];
        hook('flush');
        stored.push(...consumed);
        return next;
      },
      discard: async () => {},
    };
  };
  return { openPartition: async () => openWriter() };
}

void test('an unclassified error fails the task, and the failed writer is not flushed again', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await send(kafka, 'a', 'b');
  let flushes = 0;
  const writer = buffering([], (step) => {
    if (step === 'flush' && flushes++ === 0) throw new RangeError('out of range');
  });
  await using running = await run(kafka, writer, TOLERANT);
  await assert.rejects(running.stopped);
  assert.equal(running.status.connectors[0]!.state, 'failed');
  assert.match(
    running.status.connectors[0]!.reason,
    /^Unexpected error.*out of range[^]*sink-task\.test\.ts/,
  );
  assert.equal(flushes, 1);
  assert.equal(await committed(kafka), undefined);
});

for (const [failing, error] of [
  ['put', new RetriableError('disk full')],
  ['flush', new RewindError('disk full', { cause: new RetriableError('disk full') })],
] as const)
  void test(`a retry after a failure in ${failing} starts from the records, and shows in the status`, async () => {
    await using broker = await startBroker({ topics: { clicks: 1 } });
    await using kafka = connect({ brokers: broker.brokers });
    await send(kafka, 'a', 'b');
    const stored: unknown[] = [];
    let full = true;
    const writer = buffering(stored, (step) => {
      if (step === failing && full) throw error;
    });
    await using running = await run(kafka, writer);
    await waitUntil(() => running.status.connectors[0]!.reason === 'disk full');
    full = false;
    await waitUntil(() => running.status.connectors[0]!.state === 'running');
    await running.close();
    assert.deepEqual([stored, await committed(kafka)], [['a', 'b'], 2]);
  });

void test('repeated rewinds without progress are limited by errors.retry.timeout', async () => {
  await using broker = await startBroker({ topics: { clicks: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await send(kafka, 'a');
  const writer = buffering([], () => assert.fail(new RewindError('conflict')));
  await using running = await run(kafka, writer, { 'errors.retry.timeout': 0 });
  await assert.rejects(running.stopped);
  assert.match(running.status.connectors[0]!.reason!, /conflict.*errors\.retry\.timeout/);
});

void test('a RecordError from write rejects only the records that cause it', async () => {
  await using broker = await startBroker({ topics: { clicks: 1, letters: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await send(kafka, 'a', 'b', 'poison', 'c');
  const stored: unknown[] = [];
  const write: SinkWriter['write'] = async (records) => {
    const values = records.map(({ value }) => value);
    if (values.includes('poison')) throw new RecordError('bad value');
    stored.push(...values);
  };
  await using running = await run(kafka, { write }, TOLERANT);
  await waitUntil(() => running.status.connectors[0]!.records === 4);
  assert.deepEqual(stored, ['a', 'b', 'c']);
  assert.equal((await firstDeadLetter(kafka)).headers.text('__connect.errors.offset'), '2');
});

void test('a record is not committed if it is rejected too late for a dead letter', async () => {
  await using broker = await startBroker({ topics: { clicks: 1, letters: 1 } });
  await using kafka = connect({ brokers: broker.brokers });
  await send(kafka, 'a');
  let reject: () => void;
  const writer: PartitionWriter = {
    position: 0,
    put: async ([record], _next, rejectWith) =>
      void (reject = () => rejectWith(record!, new RecordError('late'))),
    flush: async (force) => (force ? (reject(), 1) : 0),
    discard: async () => {},
  };
  await using running = await run(kafka, { openPartition: async () => writer }, TOLERANT);
  await waitUntil(() => running.status.connectors[0]!.records === 1);
  await running.close();
  assert.deepEqual([running.status.connectors[0]!.state, await committed(kafka)], ['failed', undefined]);
});

for (const [config, dropped] of [
  [{ 'max.message.bytes': '20000' }, 'value'],
  [{ 'cleanup.policy': 'compact' }, 'key'],
  [{ 'message.timestamp.before.max.ms': '60000' }, undefined],
] as const)
  void test(`a dead letter is changed for a topic with ${Object.keys(config)[0]}`, async () => {
    // Retention would delete the old record while the test runs.
    await using broker = await startBroker({ topics: { clicks: 1 }, config: { 'log.retention.ms': -1 } });
    await using kafka = connect({ brokers: broker.brokers });
    await kafka.admin.topics.create([{ topic: 'letters', partitions: 1, configs: config }]);
    await kafka.producer().send('clicks', { key: null, value: Buffer.alloc(100_000, 'x'), timestamp: 1000 });
    const write: SinkWriter['write'] = ([record]) => Promise.reject(new RecordError(String(record!.value)));
    await using running = await run(kafka, { write }, TOLERANT);
    await waitUntil(
      () => running.status.connectors[0]!.skipped === 1 || running.status.connectors[0]!.state === 'failed',
    );
    assert.equal(running.status.connectors[0]!.reason, undefined);
    assert.equal((await firstDeadLetter(kafka)).headers.text('moldau.dlt.dropped'), dropped);
  });

void test('the dead-letter topic is created although automatic creation is off', async () => {
  await using broker = await startBroker({
    topics: { clicks: 1 },
    config: { 'auto.create.topics.enable': false },
  });
  await using kafka = connect({ brokers: broker.brokers });
  await send(kafka, 'a');
  const write = (): Promise<void> => Promise.reject(new RecordError('bad value'));
  const config = { ...TOLERANT, 'errors.deadletterqueue.topic.replication.factor': 1 };
  await using running = await run(kafka, { write }, config);
  await waitUntil(
    () => running.status.connectors[0]!.skipped === 1 || running.status.connectors[0]!.state === 'failed',
  );
  assert.equal(running.status.connectors[0]!.state, 'running');
});

void test('writes as many partitions at once as max.in.flight.requests allows', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    await kafka.admin.topics.create({ topic: 'clicks', partitions: 4 });
    for (const partition of [0, 1, 2, 3]) await kafka.producer().send('clicks', { partition, value: 'a' });
    const concurrency: number[] = [];
    let writing = 0;
    const write = async (): Promise<void> => {
      concurrency.push(++writing);
      await simulation.sleep(1000);
      writing--;
    };
    await using _ = await run(kafka, { write }, { 'max.in.flight.requests': 2 });
    await simulation.sleep(10_000);
    assert.deepEqual([concurrency.length, Math.max(...concurrency)], [4, 2]);
  }));

void test('flushes and commits a buffered partition before another task gets it', () =>
  SimulatedConnect.run(async (simulation) => {
    const { kafka } = simulation;
    await kafka.admin.topics.create({ topic: 'clicks', partitions: 2 });
    for (const partition of [0, 1]) await kafka.producer().send('clicks', { partition, value: 'a' });
    let batches = 0;
    const openPartition = async (): Promise<PartitionWriter> => ({
      position: 0,
      put: async () => void batches++,
      flush: async (force) => Number(force),
      discard: async () => {},
    });
    await using _first = await run(simulation.connect('first'), { openPartition });
    await simulation.sleep(10_000);
    assert.deepEqual([batches, await committed(kafka)], [2, undefined]);
    await using _second = await run(simulation.connect('second'), { openPartition });
    await simulation.sleep(20_000);
    assert.deepEqual([batches, await committed(kafka)], [2, 1]);
  }));
