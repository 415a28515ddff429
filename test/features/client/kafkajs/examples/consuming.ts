// Consumer examples: eachMessage, eachBatch, manual commits and multiple topics.

import { RECENT } from '../../cluster-under-test.ts';
import { type Example } from '../example-fixture.ts';

const createMessages = (count: number): { value: string; partition: number }[] =>
  Array.from({ length: count }, (_, index) => ({ value: `m${index}`, partition: 0 }));

export const eachMessage: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({
    topic,
    messages: [{ key: 'k', value: 'v', headers: { h: 'x', l: ['1', '2'] }, timestamp: String(RECENT) }],
  });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const read = Promise.withResolvers<unknown>();
  await consumer.run({
    eachMessage: async ({ topic: from, partition, message, heartbeat, pause }) => {
      await heartbeat();
      const { key, value, headers, offset, timestamp, attributes } = message;
      read.resolve({
        fromTopic: from === topic,
        partition,
        key: key?.toString(),
        value: value?.toString(),
        headers: [headers?.['h']?.toString(), (headers?.['l'] as Buffer[] | undefined)?.map(String)],
        buffers: [key, value, headers?.['h']].map((field) => Buffer.isBuffer(field)),
        offset,
        timestamp,
        attributes,
        pause: typeof pause,
      });
    },
  });
  const result = await read.promise;
  await consumer.disconnect();
  return result;
};

export const eachBatch: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: createMessages(10) });
  await producer.disconnect();
  const groupId = uniqueName('group');
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const done = Promise.withResolvers<void>();
  const seen: unknown[] = [];
  await consumer.run({
    eachBatchAutoResolve: false,
    eachBatch: async ({
      batch,
      resolveOffset,
      heartbeat,
      commitOffsetsIfNecessary,
      uncommittedOffsets,
      isRunning,
      isStale,
    }) => {
      seen.push([
        batch.firstOffset(),
        batch.lastOffset(),
        batch.messages.length,
        batch.highWatermark,
        batch.isEmpty(),
        batch.offsetLag(),
        batch.offsetLagLow(),
      ]);
      let inThisBatch = 0;
      for (const message of batch.messages) {
        if (!isRunning() || isStale()) break;
        // Process at most four messages per batch. The rest must be redelivered.
        if (inThisBatch++ === 4) break;
        seen.push(message.value?.toString());
        resolveOffset(message.offset);
        await heartbeat();
        if (message.offset === '3') {
          seen.push(
            uncommittedOffsets().topics.map(({ partitions }) => partitions.map(({ offset }) => offset)),
          );
          await commitOffsetsIfNecessary(uncommittedOffsets());
          seen.push(uncommittedOffsets().topics);
        }
        if (message.offset === '9') done.resolve();
      }
    },
  });
  await done.promise;
  await consumer.disconnect();
  const admin = kafka.admin();
  await admin.connect();
  const committed = await admin.fetchOffsets({ groupId, topics: [topic] });
  await admin.disconnect();
  return { seen, committed: committed.map(({ partitions }) => partitions) };
};

/** A consumer connects automatically if `connect` is not called. */
export const withoutConnect: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  const read = Promise.withResolvers<string>();
  await consumer.run({ eachMessage: async ({ message }) => read.resolve(message.value!.toString()) });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: 'hello' }] });
  const value = await read.promise;
  await Promise.all([producer.disconnect(), consumer.disconnect()]);
  return value;
};

/** If a handler resolves no offset, the batch is redelivered without blocking the event loop. */
export const unresolvedBatch: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: 'a' }, { value: 'b' }] });
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  let ready = false;
  const read = Promise.withResolvers<string[]>();
  await consumer.run({
    eachBatchAutoResolve: false,
    eachBatch: async ({ batch, resolveOffset }) => {
      if (!ready) {
        setImmediate(() => (ready = true));
        return;
      }
      resolveOffset(batch.lastOffset());
      read.resolve(batch.messages.map(({ value }) => value!.toString()));
    },
  });
  const values = await read.promise;
  await Promise.all([producer.disconnect(), consumer.disconnect()]);
  return values;
};

export const manualCommits: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const groupId = uniqueName('group');
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: createMessages(5) });
  await producer.disconnect();
  const reads: string[][] = [];
  for (const _run of [1, 2]) {
    const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
    const read: string[] = [];
    const last = Promise.withResolvers<void>();
    await consumer.connect();
    await consumer.subscribe({ topics: [topic], fromBeginning: true });
    await consumer.run({
      autoCommit: false,
      eachMessage: async ({ partition, message }) => {
        read.push(message.value!.toString());
        if (message.offset === '2')
          await consumer.commitOffsets([{ topic, partition, offset: '3', metadata: 'by hand' }]);
        if (message.offset === '4') last.resolve();
      },
    });
    await last.promise;
    await consumer.disconnect();
    reads.push(read);
  }
  const admin = kafka.admin();
  await admin.connect();
  const [committed] = await admin.fetchOffsets({ groupId, topics: [topic] });
  await admin.disconnect();
  return { reads, committed: committed?.partitions };
};

export const severalTopics: Example = async ({ kafka, topic: newTopic, uniqueName }) => {
  const topics = [await newTopic(), await newTopic(2)];
  const producer = kafka.producer();
  await producer.connect();
  for (const topic of topics) await producer.send({ topic, messages: createMessages(3) });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  // Each pattern matches exactly one of the topics.
  await consumer.subscribe({ topics: topics.map((topic) => new RegExp(`^${topic}$`)), fromBeginning: true });
  const read: string[] = [];
  const all = Promise.withResolvers<void>();
  await consumer.run({
    partitionsConsumedConcurrently: 3,
    eachMessage: async ({ topic, partition, message }) => {
      read.push(`${topics.indexOf(topic)} ${partition} ${message.offset} ${message.value?.toString()}`);
      if (read.length === 6) all.resolve();
    },
  });
  await all.promise;
  await consumer.disconnect();
  return read.toSorted();
};
