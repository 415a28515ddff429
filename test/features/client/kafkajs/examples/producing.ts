// Producer examples: keys, headers, partitions, timestamps, multi-topic batches, compression and acks.

import { RECENT } from '../../cluster-under-test.ts';
import { readAll, type Example } from '../example-fixture.ts';

export const sending: Example = async (fixture) => {
  const topic = await fixture.topic(3);
  const producer = fixture.kafka.producer();
  await producer.connect();
  const stored = await producer.send({
    topic,
    messages: [
      {
        key: 'key1',
        value: 'hello world',
        headers: { 'correlation-id': 'uuid', many: ['a', Buffer.from('b')] },
      },
      { key: 'key2', value: Buffer.from('hey hey!') },
      { key: 'key3', value: null, partition: 0, timestamp: String(RECENT) },
    ],
  });
  const nothing = await producer.send({ topic, acks: 0, messages: [{ value: 'unnoticed', partition: 1 }] });
  const leader = await producer.send({ topic, acks: 1, messages: [{ value: 'leader', partition: 2 }] });
  await producer.disconnect();
  const summarize = ({ topicName, ...rest }: (typeof stored)[number]): unknown => {
    const { partition, errorCode, baseOffset } = rest;
    return { ours: topicName === topic, partition, errorCode, baseOffset };
  };
  return {
    idempotent: producer.isIdempotent(),
    stored: stored.map(summarize).toSorted((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b))),
    nothing,
    leader: leader.map(({ partition, errorCode }) => ({ partition, errorCode })),
    read: (await readAll(fixture, topic, 5)).map(({ key, value, partition }) => ({ key, value, partition })),
  };
};

export const batches: Example = async (fixture) => {
  const [first, second] = [await fixture.topic(), await fixture.topic()];
  const producer = fixture.kafka.producer({ idempotent: true, maxInFlightRequests: 1 });
  await producer.connect();
  const stored = await producer.sendBatch({
    topicMessages: [
      { topic: first, messages: [{ key: 'key', value: 'hello topic-a' }] },
      { topic: second, messages: [{ key: 'key', value: 'hello topic-b' }] },
      { topic: first, messages: [{ key: 'other-key', value: 'hello again' }] },
    ],
  });
  await producer.disconnect();
  return {
    idempotent: producer.isIdempotent(),
    stored: stored.length,
    first: await readAll(fixture, first, 2),
    second: await readAll(fixture, second, 1),
  };
};

export const compression: Example = async (fixture) => {
  const topic = await fixture.topic();
  const producer = fixture.kafka.producer();
  await producer.connect();
  await producer.send({
    topic,
    compression: fixture.lib.CompressionTypes.GZIP,
    messages: Array.from({ length: 100 }, (_, index) => ({ value: `value ${index} `.repeat(20) })),
  });
  await producer.disconnect();
  const read = await readAll(fixture, topic, 100);
  return read.map(({ value, offset }) => [offset, value?.length]);
};

export const customPartitioner: Example = async (fixture) => {
  const topic = await fixture.topic(3);
  const seen: unknown[] = [];
  const MyPartitioner = () => {
    return ({
      partitionMetadata,
      message,
    }: Parameters<ReturnType<typeof fixture.lib.Partitioners.DefaultPartitioner>>[0]) => {
      seen.push([
        partitionMetadata.length,
        partitionMetadata.every(({ leader }) => leader >= 0),
        String(message.key),
      ]);
      return Number(message.headers?.['toPartition'] ?? 0);
    };
  };
  const producer = fixture.kafka.producer({ createPartitioner: MyPartitioner });
  await producer.connect();
  await producer.send({
    topic,
    messages: [0, 1, 2, 1].map((to) => ({ key: `k${to}`, value: 'v', headers: { toPartition: String(to) } })),
  });
  await producer.disconnect();
  return { seen, read: await readAll(fixture, topic, 4) };
};

/** Each partitioner maps keys to the same partitions as in KafkaJS. */
export const partitioners: Example = async ({ lib }) => {
  const partitionMetadata = Array.from({ length: 17 }, (_, partitionId) => ({
    partitionErrorCode: 0,
    partitionId,
    leader: partitionId % 5,
    replicas: [],
    isr: [],
  }));
  const keys = Array.from({ length: 200 }, (_, index) => 'é-key'.repeat(index % 4) + index);
  const partitionsFor = (create: typeof lib.Partitioners.DefaultPartitioner): number[] => {
    const partitioner = create();
    return keys.map((key) => partitioner({ topic: 'any', partitionMetadata, message: { key, value: '' } }));
  };
  const { DefaultPartitioner, JavaCompatiblePartitioner, LegacyPartitioner } = lib.Partitioners;
  return [DefaultPartitioner, JavaCompatiblePartitioner, LegacyPartitioner].map(partitionsFor);
};

/** Values that are neither strings nor buffers are rejected before anything is stored. */
export const invalidValues: Example = async ({ kafka, topic: newTopic }) => {
  const topic = await newTopic();
  const producer = kafka.producer();
  await producer.connect();
  const wrong = [
    { value: { total: 12 } },
    { value: 12 },
    { key: 1, value: 'x' },
    { value: 'x', headers: { a: 1 } },
  ];
  const names: string[] = [];
  for (const message of wrong)
    await producer
      .send({ topic, messages: [message as never] })
      .catch((error: unknown) => names.push((error as Error).name));
  await producer.disconnect();
  return names;
};

export const errors: Example = async ({ kafka, lib, uniqueName }) => {
  const topic = uniqueName('no');
  const describeError = async (call: () => Promise<unknown>): Promise<unknown> => {
    try {
      await call();
      return 'nothing';
    } catch (error) {
      const { name, retriable } = error as { name: string; retriable?: boolean };
      return [
        name,
        retriable,
        error instanceof lib.KafkaJSError,
        error instanceof lib.KafkaJSNonRetriableError,
      ];
    }
  };
  const producer = kafka.producer({ idempotent: true });
  const disconnected = await describeError(() => producer.send({ topic, messages: [{ value: '' }] }));
  await producer.connect();
  const results = [
    disconnected,
    await describeError(() => producer.send({ topic: '', messages: [] })),
    await describeError(() => producer.send({ topic, messages: [{ key: 'without value' } as never] })),
    await describeError(() => producer.send({ topic, acks: 1, messages: [{ value: '' }] })),
    await describeError(() => producer.transaction()),
  ];
  await producer.disconnect();
  return results;
};
