// Verifies each documented difference from KafkaJS in docs/reference/kafkajs-differences.md.

import assert from 'node:assert/strict';
import { describe, it } from 'node:test';

import { processChannel, type ProcessContext } from '@moldau/client/diagnostics';
import * as ours from '@moldau/kafkajs';
import { waitUntil } from '@moldau/runtime/test-support';

import { clusterForFile } from '../cluster-under-test.ts';
import { readAll, createExampleFixture } from './example-fixture.ts';

const { CompressionTypes, KafkaJSProtocolError } = ours;

const cluster = await clusterForFile();
const fixture = cluster.use(createExampleFixture(ours, cluster));

describe('differences from KafkaJS', () => {
  async function send(topic: string, values: readonly string[], partition = 0): Promise<void> {
    const producer = fixture.kafka.producer();
    await producer.connect();
    await producer.send({ topic, messages: values.map((value) => ({ value, partition })) });
    await producer.disconnect();
  }

  it('supports all codecs without plugins and ignores registered codecs', async () => {
    const topic = await fixture.topic();
    ours.CompressionCodecs[CompressionTypes.ZSTD] = () =>
      assert.fail('a registered codec must not be called');
    const producer = fixture.kafka.producer();
    await producer.connect();
    const { None, GZIP, Snappy, LZ4, ZSTD } = CompressionTypes;
    for (const compression of [None, GZIP, Snappy, LZ4, ZSTD])
      await producer.send({ topic, compression, messages: [{ value: 'x'.repeat(1_000) }] });
    await producer.disconnect();
    assert.equal((await readAll(fixture, topic, 5)).length, 5);
  });

  it('a failing partition does not block the others', async () => {
    const topic = await fixture.topic(2);
    await send(topic, ['bad'], 0);
    await send(topic, ['good 1', 'good 2'], 1);
    const consumer = fixture.kafka.consumer({
      groupId: fixture.uniqueName('group'),
      retry: { initialRetryTime: 60_000, maxRetryTime: 60_000 },
    });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    const read: string[] = [];
    const both = Promise.withResolvers<void>();
    await consumer.run({
      eachMessage: async ({ message }) => {
        const value = message.value!.toString();
        if (value === 'bad') throw new Error('bad');
        read.push(value);
        if (read.length === 2) both.resolve();
      },
    });
    await both.promise;
    await consumer.disconnect();
    assert.deepEqual(read, ['good 1', 'good 2']);
  });

  it('applies fromBeginning per topic when there is no committed offset', async () => {
    const [early, late] = [await fixture.topic(), await fixture.topic()];
    await send(early, ['early 1']);
    await send(late, ['late 1']);
    const consumer = fixture.kafka.consumer({ groupId: fixture.uniqueName('group') });
    await consumer.connect();
    await consumer.subscribe({ topic: early, fromBeginning: true });
    await consumer.subscribe({ topic: late });
    const read: string[] = [];
    await consumer.run({
      eachMessage: async ({ message }) => {
        read.push(message.value!.toString());
      },
    });
    // The test cannot observe when the consumer resolves the end offset of the second topic, so keep sending
    // until a message arrives.
    let next = 2;
    const readsBoth = async (): Promise<boolean> => {
      await send(late, [`late ${next++}`]);
      return read.includes('early 1') && read.some((value) => value.startsWith('late'));
    };
    await waitUntil(readsBoth, { intervalMs: 100 });
    await consumer.disconnect();
    assert.ok(!read.includes('late 1'), read.join(', '));
  });

  it('a pattern subscription includes topics that are created later', async () => {
    const prefix = fixture.uniqueName('pattern');
    const admin = fixture.kafka.admin();
    await admin.connect();
    await admin.createTopics({ topics: [{ topic: `${prefix}-1`, numPartitions: 1 }] });
    const consumer = fixture.kafka.consumer({ groupId: fixture.uniqueName('group'), metadataMaxAge: 200 });
    await consumer.connect();
    await consumer.subscribe({ topic: new RegExp(`^${prefix}-`), fromBeginning: true });
    const topics = new Set<string>();
    const second = Promise.withResolvers<void>();
    await consumer.run({
      eachMessage: async ({ topic }) => {
        topics.add(topic);
        if (topics.size === 2) second.resolve();
      },
    });
    await send(`${prefix}-1`, ['a']);
    await admin.createTopics({ topics: [{ topic: `${prefix}-2`, numPartitions: 1 }] });
    await send(`${prefix}-2`, ['b']);
    await second.promise;
    await consumer.disconnect();
    await admin.disconnect();
  });

  it('does not retry or restart after a programming error', async () => {
    const topic = await fixture.topic();
    await send(topic, ['x']);
    const consumer = fixture.kafka.consumer({ groupId: fixture.uniqueName('group') });
    const crash = Promise.withResolvers<ours.ConsumerCrashEvent>();
    consumer.on(consumer.events.CRASH, crash.resolve);
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    await consumer.run({
      eachMessage: async () => {
        throw new TypeError('undefined is not a function');
      },
    });
    const { payload } = await crash.promise;
    assert.equal(payload.restart, false);
    assert.equal(payload.error.name, 'KafkaJSNonRetriableError');
  });

  it('a handler can await disconnect() of its own consumer, and its message is committed', async () => {
    const topic = await fixture.topic();
    await send(topic, ['first', 'second']);
    const groupId = fixture.uniqueName('group');
    const consumer = fixture.kafka.consumer({ groupId });
    await consumer.connect();
    await consumer.subscribe({ topic, fromBeginning: true });
    const read: string[] = [];
    const returned = Promise.withResolvers<void>();
    const disconnected = Promise.withResolvers<void>();
    consumer.on(consumer.events.DISCONNECT, () => disconnected.resolve());
    await consumer.run({
      eachMessage: async ({ message }) => {
        read.push(message.value!.toString());
        await consumer.disconnect();
        returned.resolve();
      },
    });
    await returned.promise;
    await disconnected.promise;
    const admin = fixture.kafka.admin();
    const [committed] = await admin.fetchOffsets({ groupId, topics: [topic] });
    await admin.disconnect();
    assert.deepEqual(read, ['first']);
    assert.equal(committed!.partitions[0]!.offset, '1');
  });

  it('publishes each processed message on the diagnostics channel', async () => {
    const topic = await fixture.topic();
    await send(topic, ['first', 'second']);
    const offsets: string[] = [];
    const onProcessed = (context: unknown): void => {
      const { topic: of, offset } = context as ProcessContext;
      if (of === topic) offsets.push(String(offset));
    };
    processChannel.asyncEnd.subscribe(onProcessed);
    const read = await readAll(fixture, topic, 2);
    processChannel.asyncEnd.unsubscribe(onProcessed);
    assert.deepEqual(
      offsets,
      read.map(({ offset }) => offset),
    );
  });

  it('a broker error has its type and code, and the client error as its cause', async () => {
    const admin = fixture.kafka.admin();
    await admin.connect();
    await assert.rejects(admin.deleteTopics({ topics: [fixture.uniqueName('no')] }), (error: unknown) => {
      assert(error instanceof KafkaJSProtocolError);
      assert.deepEqual([error.type, error.code], ['UNKNOWN_TOPIC_OR_PARTITION', 3]);
      assert.equal((error.cause as { code?: string } | undefined)?.code, 'UNKNOWN_TOPIC_OR_PARTITION');
      return true;
    });
    await admin.disconnect();
  });

  it('reports an unreachable cluster after the retries', async () => {
    const kafka = new ours.Kafka({
      brokers: ['127.0.0.1:1'],
      logLevel: ours.logLevel.NOTHING,
      connectionTimeout: 100,
      retry: { retries: 1, initialRetryTime: 10 },
    });
    await assert.rejects(kafka.producer().connect(), (error: unknown) => {
      assert(error instanceof ours.KafkaJSNumberOfRetriesExceeded);
      assert.equal(error.retryCount, 1);
      assert.equal(error.cause?.name, 'KafkaJSConnectionError');
      return true;
    });
  });
});
