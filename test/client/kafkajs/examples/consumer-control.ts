// Consumer control examples: pausing, seeking, stopping, failures and instrumentation events.

import { setTimeout as sleep } from 'node:timers/promises';

import type { Example, Scene } from '../scene.ts';

async function filled({ kafka, topic: newTopic }: Scene, count: number): Promise<string> {
  const topic = await newTopic();
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({
    topic,
    messages: Array.from({ length: count }, (_, index) => ({ value: `m${index}` })),
  });
  await producer.disconnect();
  return topic;
}

export const pausing: Example = async (scene) => {
  const topic = await filled(scene, 6);
  const consumer = scene.kafka.consumer({ groupId: scene.uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const read: string[] = [];
  const states: unknown[] = [];
  const all = Promise.withResolvers<void>();
  const paused = Promise.withResolvers<void>();
  await consumer.run({
    eachMessage: async ({ partition, message, pause }) => {
      read.push(message.value!.toString());
      if (message.offset === '1') {
        consumer.pause([{ topic }]);
        states.push(consumer.paused().map(({ partitions }) => partitions));
        paused.resolve();
      }
      if (message.offset === '3') {
        const resume = pause();
        states.push(consumer.paused().map(({ partitions }) => partitions));
        setTimeout(resume, 100);
      }
      if (message.offset === '5') all.resolve();
      return void partition;
    },
  });
  await paused.promise;
  await sleep(300);
  states.push([...read]);
  consumer.resume([{ topic }]);
  states.push(consumer.paused());
  await all.promise;
  await consumer.disconnect();
  return { read, states };
};

export const seeking: Example = async (scene) => {
  const topic = await filled(scene, 6);
  const consumer = scene.kafka.consumer({ groupId: scene.uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const read: string[] = [];
  const twice = Promise.withResolvers<void>();
  let sought = false;
  void consumer.run({
    eachMessage: async ({ message }) => {
      read.push(message.value!.toString());
      if (message.offset !== '5') return;
      if (sought) twice.resolve();
      else consumer.seek({ topic, partition: 0, offset: '4' });
      sought = true;
    },
  });
  // `seek` works without awaiting `run`.
  consumer.seek({ topic, partition: 0, offset: '3' });
  await twice.promise;
  await consumer.disconnect();
  return read;
};

export const stopAndRunAgain: Example = async (scene) => {
  const topic = await filled(scene, 4);
  const consumer = scene.kafka.consumer({ groupId: scene.uniqueName('group'), maxWaitTimeInMs: 100 });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const read: string[] = [];
  const until = async (offset: string): Promise<void> => {
    const there = Promise.withResolvers<void>();
    await consumer.run({
      eachMessage: async ({ message }) => {
        if (Number(message.offset) > Number(offset)) throw new Error('not yet');
        read.push(message.value!.toString());
        if (message.offset === offset) there.resolve();
      },
    });
    await there.promise;
    await consumer.stop();
  };
  await until('1');
  await until('3');
  await consumer.disconnect();
  return read;
};

export const retrying: Example = async (scene) => {
  const topic = await filled(scene, 4);
  const groupId = scene.uniqueName('group');
  const consumer = scene.kafka.consumer({
    groupId,
    maxWaitTimeInMs: 100,
    retry: { initialRetryTime: 50, retries: 5 },
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const calls: string[] = [];
  const all = Promise.withResolvers<void>();
  await consumer.run({
    eachMessage: async ({ message }) => {
      calls.push(message.value!.toString());
      if (message.offset === '2' && calls.length < 5) throw new Error('the database is away');
      if (message.offset === '3') all.resolve();
    },
  });
  await all.promise;
  await consumer.disconnect();
  return calls;
};

export const crashing: Example = async (scene) => {
  const topic = await filled(scene, 1);
  const told: unknown[] = [];
  const consumer = scene.kafka.consumer({
    groupId: scene.uniqueName('group'),
    maxWaitTimeInMs: 100,
    retry: {
      initialRetryTime: 20,
      retries: 1,
      restartOnFailure: async (error) => {
        told.push(['restartOnFailure', error.name, error.message]);
        return told.length < 3;
      },
    },
  });
  const over = Promise.withResolvers<void>();
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    told.push(['CRASH', error.name, restart]);
    if (!restart) over.resolve();
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  let calls = 0;
  await consumer.run({
    eachMessage: async () => {
      calls++;
      throw new Error('always');
    },
  });
  await over.promise;
  await consumer.disconnect();
  return { told, calls };
};

export const events: Example = async (scene) => {
  const topic = await filled(scene, 2);
  const consumer = scene.kafka.consumer({
    groupId: scene.uniqueName('group'),
    heartbeatInterval: 100,
    maxWaitTimeInMs: 100,
  });
  const told = new Map<string, unknown>();
  const beats = Promise.withResolvers<void>();
  const {
    CONNECT,
    GROUP_JOIN,
    START_BATCH_PROCESS,
    END_BATCH_PROCESS,
    COMMIT_OFFSETS,
    FETCH,
    STOP,
    DISCONNECT,
    HEARTBEAT,
    REQUEST,
  } = consumer.events;
  for (const name of [CONNECT, STOP, DISCONNECT, FETCH, HEARTBEAT])
    consumer.on(name, (event: { type: string; id: string }) => told.set(name, [event.type, typeof event.id]));
  const remove = consumer.on(REQUEST, ({ payload }) => {
    if (payload.apiName === 'JoinGroup') told.set(REQUEST, Object.keys(payload).toSorted());
  });
  consumer.on(GROUP_JOIN, ({ payload }) =>
    told.set(GROUP_JOIN, [payload.groupProtocol, Object.values(payload.memberAssignment)]),
  );
  consumer.on(START_BATCH_PROCESS, ({ payload }) =>
    told.set(START_BATCH_PROCESS, { ...payload, topic: payload.topic === topic }),
  );
  consumer.on(END_BATCH_PROCESS, ({ payload }) => told.set(END_BATCH_PROCESS, typeof payload.duration));
  consumer.on(COMMIT_OFFSETS, ({ payload }) => {
    told.set(
      COMMIT_OFFSETS,
      payload.topics.map(({ partitions }) =>
        partitions.map(({ partition, offset }) => `${partition} ${offset}`),
      ),
    );
    if (told.has(HEARTBEAT)) beats.resolve();
  });
  consumer.on(HEARTBEAT, () => told.has(COMMIT_OFFSETS) && beats.resolve());
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({ eachMessage: async () => sleep(120) });
  await beats.promise;
  remove();
  await consumer.disconnect();
  return [...told].toSorted(([a], [b]) => (a < b ? -1 : 1));
};
