// The fixture of a KafkaJS example: the library (KafkaJS or ours), a cluster, and unique names.
//
// Invariants:
// - An example accesses the library only through `lib`.
// - The result of an example does not depend on names, timing or partition order, so that the two libraries
//   can be compared.

import { createRequire } from 'node:module';

import type Kafkajs from '@moldau/kafkajs';

import {
  installNodeClients,
  nodeClientsDirectory,
} from '../../../compatibility/interop/clients-node/install.ts';

export type Library = typeof Kafkajs;

export interface ExampleFixture {
  readonly lib: Library;
  /** A client with logging disabled. */
  readonly kafka: Kafkajs.Kafka;
  readonly brokers: string[];
  readonly uniqueName: (prefix: string) => string;
  /** Creates a uniquely named topic. */
  readonly topic: (partitions?: number) => Promise<string>;
  /** Disconnects all clients that the example created. */
  [Symbol.asyncDispose](): Promise<void>;
}

export type Example = (fixture: ExampleFixture) => Promise<unknown>;

export function createExampleFixture(
  lib: Library,
  cluster: { readonly brokers: string[]; uniqueName(prefix: string): string },
): ExampleFixture {
  const { brokers } = cluster;
  const kafka = new lib.Kafka({ clientId: 'examples', brokers, logLevel: lib.logLevel.NOTHING });
  const clients: { disconnect(): Promise<void> }[] = [];
  for (const kind of ['producer', 'consumer', 'admin'] as const) {
    const create = kafka[kind].bind(kafka) as (options: never) => { disconnect(): Promise<void> };
    kafka[kind] = ((options: never) => {
      const client = create(options);
      clients.push(client);
      return client;
    }) as never;
  }
  const uniqueName = (prefix: string): string => cluster.uniqueName(`kafkajs-${prefix}`);
  return {
    lib,
    kafka,
    brokers,
    uniqueName,
    topic: async (numPartitions = 1) => {
      const topic = uniqueName('topic');
      const admin = kafka.admin();
      await admin.connect();
      await admin.createTopics({ topics: [{ topic, numPartitions, replicationFactor: 1 }] });
      await admin.disconnect();
      return topic;
    },
    [Symbol.asyncDispose]: async () =>
      void (await Promise.allSettled(clients.map((client) => client.disconnect()))),
  };
}

/** Returns the real KafkaJS, after installing it if necessary. */
export async function loadKafkajs(): Promise<Library> {
  process.env['KAFKAJS_NO_PARTITIONER_WARNING'] = '1';
  await installNodeClients();
  return createRequire(`${nodeClientsDirectory}/`)('kafkajs') as Library;
}

/** Reads `count` messages from the start of the topic, sorted by partition and offset. */
export async function readAll(
  { kafka, uniqueName }: ExampleFixture,
  topic: string,
  count: number,
): Promise<{ key: string | null; value: string | null; partition: number; offset: string }[]> {
  const consumer = kafka.consumer({ groupId: uniqueName('reader'), maxWaitTimeInMs: 100 });
  const read: { key: string | null; value: string | null; partition: number; offset: string }[] = [];
  const all = Promise.withResolvers<void>();
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      const { key, value, offset } = message;
      read.push({ key: key?.toString() ?? null, value: value?.toString() ?? null, partition, offset });
      if (read.length === count) all.resolve();
    },
  });
  await all.promise;
  await consumer.disconnect();
  return read.toSorted((a, b) => a.partition - b.partition || Number(a.offset) - Number(b.offset));
}
