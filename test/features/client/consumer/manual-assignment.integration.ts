// Tests a consumer with manually assigned partitions: codecs, seeking, pausing, out-of-range offsets and
// commits.
import assert from 'node:assert/strict';
import { test } from 'node:test';

import { createAdmin } from '@moldau/client/admin';
import { type CommonConsumerOptions, createConsumer } from '@moldau/client/test-support/internals';
import { type Consumer, type ConsumerRecord, type KafkaError, string, topic } from '@moldau/client';

import { clusterForFile, RECENT } from '../cluster-under-test.ts';
import { RawProducer } from './raw-producer.ts';

type Raw = ConsumerRecord<string, Uint8Array | null, Uint8Array | null>;

const testCluster = await clusterForFile();
const raw = testCluster.use(new RawProducer(testCluster.brokers));

const createMembership = (): never => assert.fail('a manually assigned consumer must not join a group');

function createAssignedConsumer(
  name: string,
  partitions: number[],
  options: CommonConsumerOptions = {},
): Consumer<Raw> {
  const assign = partitions.map((partition) => ({ topic: name, partition }));
  return createConsumer(
    raw.cluster,
    { assign, from: 'earliest', fetch: { maxWait: 100 }, ...options },
    { createMembership },
  );
}

async function readValues(consumer: Consumer<Raw>, count: number): Promise<string[]> {
  const found: string[] = [];
  if (count === 0) return found;
  for await (const record of consumer.records({ signal: AbortSignal.timeout(120_000) })) {
    found.push(Buffer.from(record.value!).toString());
    if (found.length === count) {
      consumer.processed(record);
      break;
    }
  }
  return found;
}

const numbers = (from: number, count: number): string[] =>
  Array.from({ length: count }, (_, index) => String(from + index));

async function newTopic(partitions = 1): Promise<string> {
  const name = testCluster.uniqueName('consume');
  await raw.createTopic(name, partitions);
  return name;
}

test('reads small and large batches in order for every codec', async () => {
  const name = await newTopic();
  let sent = 0;
  for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
    for (const count of [1, 20_000, 3]) {
      await raw.sendNumbers(name, 0, sent, count, { codec });
      sent += count;
    }
  }
  await using consumer = createAssignedConsumer(name, [0]);
  assert.deepEqual(await readValues(consumer, sent), numbers(0, sent));
});

test('reads a record that exceeds all fetch limits', async () => {
  const name = await newTopic();
  const value = new Uint8Array(700_000).fill(7);
  await raw.send(name, 0, [{ value }]);
  await raw.sendNumbers(name, 0, 1, 2);
  await using consumer = createAssignedConsumer(name, [0], {
    bufferBytes: 20_000,
    fetch: { maxBytes: 10_000, maxBytesPerPartition: 5000, maxWait: 100 },
  });
  const sizes: number[] = [];
  for await (const record of consumer) if (sizes.push(record.value!.length) === 3) break;
  assert.deepEqual(sizes, [700_000, 1, 1]);
});

test('reads the keys, headers and timestamps of a typed topic', async () => {
  const name = await newTopic();
  const utf8 = new TextEncoder();
  const record = {
    timestamp: RECENT,
    key: utf8.encode('k'),
    value: utf8.encode('vä'),
    headers: [{ key: 'h', value: utf8.encode('x') }],
  };
  await raw.send(name, 0, [record]);
  const typed = topic(name, { key: string(), value: string() });
  await using consumer = createConsumer(
    raw.cluster,
    { assign: [{ topic: typed, partition: 0 }], from: 'earliest' },
    { createMembership },
  );
  for await (const { key, value, headers, timestamp, offset } of consumer) {
    const text: string = value;
    assert.deepEqual([key, text, headers.text('h'), timestamp, offset], ['k', 'vä', 'x', RECENT, 0]);
    break;
  }
});

test('the next loop redelivers the record on which the previous loop exited', async () => {
  const name = await newTopic();
  await raw.sendNumbers(name, 0, 0, 10);
  await using consumer = createAssignedConsumer(name, [0]);
  const seen: string[] = [];
  for await (const record of consumer) if (seen.push(String(record.offset)) === 4) break;
  for await (const record of consumer) if (seen.push(String(record.offset)) === 8) break;
  assert.deepEqual(seen, ['0', '1', '2', '3', '3', '4', '5', '6']);
});

test('seeks to an offset, a time and the start, and loses nothing on pause and resume', async () => {
  const name = await newTopic(2);
  for (let index = 0; index < 10; index++) {
    await raw.send(name, 0, [{ timestamp: RECENT + index, value: new TextEncoder().encode(String(index)) }]);
  }
  await raw.sendNumbers(name, 1, 100, 5);
  const zero = { topic: name, partition: 0 };
  const one = { topic: name, partition: 1 };
  await using consumer = createAssignedConsumer(name, [0, 1]);
  consumer.pause([one]);
  assert.deepEqual(await readValues(consumer, 5), numbers(0, 5));
  consumer.seek(zero, 8);
  assert.deepEqual(await readValues(consumer, 2), ['8', '9']);
  consumer.seek(zero, { time: RECENT + 7 });
  assert.deepEqual(await readValues(consumer, 2), ['7', '8']);
  consumer.pause([zero]);
  consumer.resume([one]);
  assert.deepEqual(await readValues(consumer, 5), numbers(100, 5));
  consumer.resume([zero]);
  assert.deepEqual(await readValues(consumer, 1), ['9']);
  assert.equal(consumer.position(zero), 10);
  consumer.seek(zero, 'earliest');
  assert.deepEqual(await readValues(consumer, 1), ['0']);
  assert.deepEqual(consumer.lag.find(({ partition }) => partition === 0)?.lag, 9);
});

test('pausing inside a loop stops that partition immediately', async () => {
  const name = await newTopic(2);
  await raw.sendNumbers(name, 0, 0, 50);
  await raw.sendNumbers(name, 1, 100, 5);
  await using consumer = createAssignedConsumer(name, [0, 1]);
  const seen = { 0: 0, 1: 0 } as Record<number, number>;
  let lastPartition = -1;
  for await (const record of consumer) {
    lastPartition = record.partition;
    seen[record.partition]!++;
    if (record.partition === 0) consumer.pause([{ topic: name, partition: 0 }]);
    if ((seen[0] ?? 0) + (seen[1] ?? 0) === 6) break;
  }
  assert.deepEqual(seen, { 0: 1, 1: 5 });
  // The record on which the loop exited is redelivered, whichever partition it was from.
  assert.equal(consumer.position({ topic: name, partition: 0 }), lastPartition === 0 ? 0 : 1);
});

test('commits processed records, and the next consumer resumes there', async () => {
  const name = await newTopic();
  const group = testCluster.uniqueName('group');
  await raw.sendNumbers(name, 0, 0, 10);
  {
    await using consumer = createAssignedConsumer(name, [0], { group });
    for await (const record of consumer) if (record.offset === 5) break;
  }
  await using consumer = createAssignedConsumer(name, [0], { group });
  assert.equal((await consumer.committed())[0]?.offset, 5);
  assert.deepEqual(await readValues(consumer, 5), numbers(5, 5));
  await consumer.commit();
  assert.equal((await consumer.committed())[0]?.offset, 10);
  await consumer.commit([{ topic: name, partition: 0, offset: 3, metadata: 'back' }]);
  assert.deepEqual((await consumer.committed())[0]?.metadata, 'back');
});

test('resets an out-of-range offset to the log start, or throws with from: error', async () => {
  const name = await newTopic();
  await raw.sendNumbers(name, 0, 0, 10);
  await createAdmin(raw.cluster).topics.deleteRecords({ topic: name, partition: 0, before: 6 });
  const at = [{ topic: name, partition: 0, offset: 2 }];
  await using consumer = createConsumer(raw.cluster, { assign: at, from: 'latest' }, { createMembership });
  assert.deepEqual(await readValues(consumer, 2), ['6', '7']);
  await using strict = createConsumer(raw.cluster, { assign: at, from: 'error' }, { createMembership });
  await assert.rejects(
    readValues(strict, 1),
    (error: KafkaError) => error.code === 'OFFSET_OUT_OF_RANGE' && error.offset === 2,
  );
  await using unknown = createConsumer(
    raw.cluster,
    { assign: [{ topic: name, partition: 0 }], from: 'error' },
    { createMembership },
  );
  await assert.rejects(readValues(unknown, 1), { code: 'NO_COMMITTED_OFFSET' });
});

test('throws on or skips a record that cannot be deserialized', async () => {
  const name = await newTopic();
  await raw.sendNumbers(name, 0, 0, 2);
  await raw.send(name, 0, [{ value: null }]);
  await raw.sendNumbers(name, 0, 3, 1);
  const assign = [{ topic: topic(name, { value: string() }), partition: 0 }];
  await using stops = createConsumer(raw.cluster, { assign, from: 'earliest' }, { createMembership });
  const seen: string[] = [];
  await assert.rejects(
    async () => {
      for await (const { value } of stops) seen.push(value);
    },
    { code: 'DESERIALIZATION_FAILED', topic: name, partition: 0, offset: 2 },
  );
  assert.deepEqual(seen, ['0', '1']);
  const onDeserializationError = (): 'skip' => 'skip';
  await using skips = createConsumer(
    raw.cluster,
    { assign, from: 'earliest', onDeserializationError },
    { createMembership },
  );
  const found: string[] = [];
  for await (const { value } of skips) if (found.push(value) === 3) break;
  assert.deepEqual(found, ['0', '1', '3']);
});

test('an unread partition stream does not block the others', async () => {
  const name = await newTopic(2);
  for (let index = 0; index < 40; index++) {
    await raw.send(name, 0, [{ value: new Uint8Array(50_000) }]);
    await raw.send(name, 1, [{ value: new Uint8Array(50_000) }]);
  }
  await using consumer = createAssignedConsumer(name, [0, 1], { bufferBytes: 500_000 });
  let read = 0;
  for await (const stream of consumer.partitionStreams()) {
    if (stream.partition === 0) continue;
    for await (const record of stream) {
      assert.equal(record.partition, 1);
      if (++read === 40) break;
    }
    break;
  }
  assert.equal(read, 40);
});

test('batches() respects max, and a loop ends on abort or close', async () => {
  const name = await newTopic();
  await raw.sendNumbers(name, 0, 0, 10);
  const consumer = createAssignedConsumer(name, [0]);
  const sizes: number[] = [];
  for await (const { records, nextOffset } of consumer.batches({ max: 4 })) {
    sizes.push(records.length);
    if (nextOffset === 10) break;
  }
  assert.deepEqual(sizes, [4, 4, 2]);
  consumer.seek({ topic: name, partition: 0 }, 'latest');
  const controller = new AbortController();
  setTimeout(() => controller.abort(), 100);
  await assert.rejects(
    async () => {
      for await (const _ of consumer.records({ signal: controller.signal }));
    },
    { code: 'ABORTED' },
  );
  const loop = (async () => {
    for await (const _ of consumer);
  })();
  await consumer.close();
  await loop;
  assert.deepEqual(consumer.status, { state: 'closed' });
});
