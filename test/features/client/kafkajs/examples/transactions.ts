// Transaction examples: multiple topics, aborts, and consume-transform-produce.

import { readAll, type Example } from '../example-fixture.ts';

export const committedAndAborted: Example = async (fixture) => {
  const { kafka, topic: newTopic, uniqueName } = fixture;
  const [first, second] = [await newTopic(), await newTopic()];
  const producer = kafka.producer({
    transactionalId: uniqueName('tx'),
    maxInFlightRequests: 1,
    idempotent: true,
  });
  await producer.connect();
  const results: unknown[] = [];
  const transaction = await producer.transaction();
  try {
    await transaction.send({ topic: first, messages: [{ key: 'k', value: 'one' }] });
    await transaction.sendBatch({
      topicMessages: [{ topic: second, messages: [{ value: 'two' }, { value: 'three' }] }],
    });
    results.push(transaction.isActive());
    results.push(await producer.transaction().catch(({ name }: Error) => name));
    await transaction.commit();
  } catch (error) {
    await transaction.abort();
    throw error;
  }
  results.push(transaction.isActive());
  results.push(
    await transaction
      .send({ topic: first, messages: [] })
      .catch(({ name, message }: Error) => [name, message]),
  );

  const aborted = await producer.transaction();
  await aborted.send({ topic: first, messages: [{ value: 'never read' }] });
  await aborted.abort();
  results.push(aborted.isActive());

  const last = await producer.transaction();
  await last.send({ topic: first, messages: [{ value: 'four' }] });
  await last.commit();
  await producer.disconnect();
  return { results, first: await readAll(fixture, first, 2), second: await readAll(fixture, second, 2) };
};

export const consumeTransformProduce: Example = async (fixture) => {
  const { kafka, topic: newTopic, uniqueName } = fixture;
  const [input, output] = [await newTopic(), await newTopic()];
  const groupId = uniqueName('group');
  const plain = kafka.producer();
  await plain.connect();
  await plain.send({ topic: input, messages: ['a', 'b', 'c'].map((value) => ({ value })) });
  await plain.disconnect();

  const producer = kafka.producer({
    transactionalId: uniqueName('tx'),
    maxInFlightRequests: 1,
    idempotent: true,
  });
  const consumer = kafka.consumer({ groupId, maxWaitTimeInMs: 100 });
  await producer.connect();
  await consumer.connect();
  await consumer.subscribe({ topics: [input], fromBeginning: true });
  const done = Promise.withResolvers<void>();
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ topic, partition, message }) => {
      const transaction = await producer.transaction();
      await transaction.send({
        topic: output,
        messages: [{ value: message.value!.toString().toUpperCase() }],
      });
      await transaction.sendOffsets({
        consumerGroupId: groupId,
        topics: [{ topic, partitions: [{ partition, offset: (Number(message.offset) + 1).toString() }] }],
      });
      await transaction.commit();
      if (message.offset === '2') done.resolve();
    },
  });
  await done.promise;
  await consumer.disconnect();
  await producer.disconnect();
  const admin = kafka.admin();
  await admin.connect();
  const [committed] = await admin.fetchOffsets({ groupId, topics: [input] });
  await admin.disconnect();
  const read = await readAll(fixture, output, 3);
  return { committed: committed?.partitions, read: read.map(({ value }) => value) };
};
