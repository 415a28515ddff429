// Transaction examples: multiple topics, aborts, and consume-transform-produce.

import { readAll, type Example } from '../scene.ts';

export const committedAndAborted: Example = async (scene) => {
  const { kafka, topic: newTopic, uniqueName } = scene;
  const [first, second] = [await newTopic(), await newTopic()];
  const producer = kafka.producer({
    transactionalId: uniqueName('tx'),
    maxInFlightRequests: 1,
    idempotent: true,
  });
  await producer.connect();
  const told: unknown[] = [];
  const transaction = await producer.transaction();
  try {
    await transaction.send({ topic: first, messages: [{ key: 'k', value: 'one' }] });
    await transaction.sendBatch({
      topicMessages: [{ topic: second, messages: [{ value: 'two' }, { value: 'three' }] }],
    });
    told.push(transaction.isActive());
    told.push(await producer.transaction().catch(({ name }: Error) => name));
    await transaction.commit();
  } catch (error) {
    await transaction.abort();
    throw error;
  }
  told.push(transaction.isActive());
  told.push(
    await transaction
      .send({ topic: first, messages: [] })
      .catch(({ name, message }: Error) => [name, message]),
  );

  const aborted = await producer.transaction();
  await aborted.send({ topic: first, messages: [{ value: 'never read' }] });
  await aborted.abort();
  told.push(aborted.isActive());

  const last = await producer.transaction();
  await last.send({ topic: first, messages: [{ value: 'four' }] });
  await last.commit();
  await producer.disconnect();
  return { told, first: await readAll(scene, first, 2), second: await readAll(scene, second, 2) };
};

export const consumeTransformProduce: Example = async (scene) => {
  const { kafka, topic: newTopic, uniqueName } = scene;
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
  const read = await readAll(scene, output, 3);
  return { committed: committed?.partitions, read: read.map(({ value }) => value) };
};
