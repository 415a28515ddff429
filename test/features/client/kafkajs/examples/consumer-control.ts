// Consumer control examples: pausing, seeking, stopping, failures and instrumentation events.

import { stimulusDelay } from '../../../../harness/stimulus-delay.ts';
import type { Example, ExampleFixture } from '../example-fixture.ts';

async function createFilledTopic({ kafka, topic: newTopic }: ExampleFixture, count: number): Promise<string> {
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

async function subscribeToFilledTopic(fixture: ExampleFixture, count: number, config = {}) {
  const topic = await createFilledTopic(fixture, count);
  const consumer = fixture.kafka.consumer({
    groupId: fixture.uniqueName('group'),
    maxWaitTimeInMs: 100,
    ...config,
  });
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  return { topic, consumer };
}

export const pausing: Example = async (fixture) => {
  const { topic, consumer } = await subscribeToFilledTopic(fixture, 6);
  const read: string[] = [];
  const states: unknown[] = [];
  const all = Promise.withResolvers<void>();
  const paused = Promise.withResolvers<void>();
  const markerTopic = await fixture.topic();
  const marked = Promise.withResolvers<void>();
  await consumer.subscribe({ topics: [markerTopic], fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ topic: source, partition, message, pause }) => {
      if (source === markerTopic) return marked.resolve();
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
  // Without the pause, the other messages would arrive before this one.
  const producer = fixture.kafka.producer();
  await producer.connect();
  await producer.send({ topic: markerTopic, messages: [{ value: 'marker' }] });
  await producer.disconnect();
  await marked.promise;
  states.push([...read]);
  consumer.resume([{ topic }]);
  states.push(consumer.paused());
  await all.promise;
  await consumer.disconnect();
  return { read, states };
};

export const seeking: Example = async (fixture) => {
  const { topic, consumer } = await subscribeToFilledTopic(fixture, 6);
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

export const stopAndRunAgain: Example = async (fixture) => {
  const { consumer } = await subscribeToFilledTopic(fixture, 4);
  const read: string[] = [];
  const until = async (offset: string): Promise<void> => {
    const reached = Promise.withResolvers<void>();
    await consumer.run({
      eachMessage: async ({ message }) => {
        if (Number(message.offset) > Number(offset)) throw new Error('not yet');
        read.push(message.value!.toString());
        if (message.offset === offset) reached.resolve();
      },
    });
    await reached.promise;
    await consumer.stop();
  };
  await until('1');
  await until('3');
  await consumer.disconnect();
  return read;
};

export const retrying: Example = async (fixture) => {
  const { consumer } = await subscribeToFilledTopic(fixture, 4, {
    retry: { initialRetryTime: 50, retries: 5 },
  });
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

export const crashing: Example = async (fixture) => {
  const topic = await createFilledTopic(fixture, 1);
  const observed: unknown[] = [];
  const consumer = fixture.kafka.consumer({
    groupId: fixture.uniqueName('group'),
    maxWaitTimeInMs: 100,
    retry: {
      initialRetryTime: 20,
      retries: 1,
      restartOnFailure: async (error) => {
        observed.push(['restartOnFailure', error.name, error.message]);
        return observed.length < 3;
      },
    },
  });
  const stopped = Promise.withResolvers<void>();
  consumer.on(consumer.events.CRASH, ({ payload: { error, restart } }) => {
    observed.push(['CRASH', error.name, restart]);
    if (!restart) stopped.resolve();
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
  await stopped.promise;
  await consumer.disconnect();
  return { observed, calls };
};

export const events: Example = async (fixture) => {
  const topic = await createFilledTopic(fixture, 2);
  const consumer = fixture.kafka.consumer({
    groupId: fixture.uniqueName('group'),
    heartbeatInterval: 100,
    maxWaitTimeInMs: 100,
  });
  const observed = new Map<string, unknown>();
  const done = Promise.withResolvers<void>();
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
    consumer.on(name, (event: { type: string; id: string }) =>
      observed.set(name, [event.type, typeof event.id]),
    );
  const remove = consumer.on(REQUEST, ({ payload }) => {
    if (payload.apiName === 'JoinGroup') observed.set(REQUEST, Object.keys(payload).toSorted());
  });
  consumer.on(GROUP_JOIN, ({ payload }) =>
    observed.set(GROUP_JOIN, [payload.groupProtocol, Object.values(payload.memberAssignment)]),
  );
  consumer.on(START_BATCH_PROCESS, ({ payload }) =>
    observed.set(START_BATCH_PROCESS, { ...payload, topic: payload.topic === topic }),
  );
  consumer.on(END_BATCH_PROCESS, ({ payload }) => observed.set(END_BATCH_PROCESS, typeof payload.duration));
  consumer.on(COMMIT_OFFSETS, ({ payload }) => {
    observed.set(
      COMMIT_OFFSETS,
      payload.topics.map(({ partitions }) =>
        partitions.map(({ partition, offset }) => `${partition} ${offset}`),
      ),
    );
    if (observed.has(HEARTBEAT)) done.resolve();
  });
  consumer.on(HEARTBEAT, () => observed.has(COMMIT_OFFSETS) && done.resolve());
  await consumer.connect();
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  await consumer.run({ eachMessage: async () => stimulusDelay(120) });
  await done.promise;
  remove();
  await consumer.disconnect();
  return [...observed].toSorted(([a], [b]) => (a < b ? -1 : 1));
};
