// Client configuration examples: a broker function, a socket factory and a custom logger.

import net from 'node:net';
import tls from 'node:tls';

import { type Example } from '../example-fixture.ts';

export const customSocketFactory: Example = async ({ lib, brokers, topic: newTopic, uniqueName }) => {
  const topic = await newTopic();
  const seen = { connections: 0, secured: 0 };
  const kafka = new lib.Kafka({
    clientId: 'my-app',
    brokers: async () => brokers,
    logLevel: lib.logLevel.NOTHING,
    socketFactory: ({ host, port, ssl, onConnect }) => {
      seen.connections++;
      // oxlint-disable-next-line typescript/no-unnecessary-condition -- kafkajs's type says that it is always there.
      if (ssl) seen.secured++;
      const socket = ssl
        ? tls.connect(Object.assign({ host, port }, ssl), onConnect)
        : net.connect({ host, port }, onConnect);
      socket.setKeepAlive(true, 30_000);
      return socket;
    },
  });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: 'x'.repeat(300_000) }] });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: uniqueName('group') });
  const read = Promise.withResolvers<number>();
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => read.resolve(message.value!.length) });
  const length = await read.promise;
  await consumer.disconnect();
  return { used: seen.connections > 0, secured: seen.secured, length };
};

export const brokenSocketFactory: Example = async ({ lib, brokers }) => {
  const kafka = new lib.Kafka({
    brokers,
    logLevel: lib.logLevel.NOTHING,
    connectionTimeout: 100,
    retry: { retries: 0, initialRetryTime: 10 },
    socketFactory: () => {
      // Simulate an unreachable proxy: the socket never connects.
      const socket = new net.Socket();
      setImmediate(() => socket.emit('error', new Error('no tunnel')));
      return socket;
    },
  });
  const error = await kafka
    .producer()
    .connect()
    .catch((reason: unknown) => reason as Error);
  return { name: error?.name };
};

export const customLogger: Example = async ({ lib, brokers }) => {
  const entries: { namespace: string; label: string; level: number; message: string; extra: unknown }[] = [];
  const created: number[] = [];
  const kafka = new lib.Kafka({
    brokers,
    logLevel: lib.logLevel.WARN,
    logCreator: (level) => {
      created.push(level);
      return ({ namespace, level: entryLevel, label, log }) =>
        void entries.push({
          namespace,
          label,
          level: entryLevel,
          message: log.message,
          extra: log['extra_data'],
        });
    },
  });
  kafka.logger().warn('careful', { extra_data: true });
  kafka.logger().info('not heard');
  const consumer = kafka.consumer({ groupId: 'logging' });
  consumer.logger().setLogLevel(lib.logLevel.INFO);
  consumer.logger().info('heard');
  kafka.logger().namespace('Mine').error('lost');
  return { created, entries };
};
