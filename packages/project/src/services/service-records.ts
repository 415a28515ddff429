// Records what projects have granted, in one compacted topic. The key is the name of a service, which is also
// that of its user. The value is a `ServiceRecord` as JSON.
//
// Invariant: the topic has no password, and no hash of one.

import { type Kafka, KafkaError } from '@moldau/client';
import { ensureStateTopic, recordsOf, StateReader } from '@moldau/client/service';
import { MoldauError } from '@moldau/primitives';
import { SERVICES_TOPIC } from '@moldau/protocol';
import { z } from 'zod';
import { resourceName } from '../file/fields.ts';
import type { Target } from '../plan/change.ts';
import type { Grant } from './derive-access.ts';
import type { Intents } from './service-definition.ts';

const MAX_REPLICATION_FACTOR = 3;

const serviceRecord = z.object({
  project: z.string(),
  /** False if the user existed before. */
  ownsUser: z.boolean(),
  /** The ACLs that the project has created, or was about to create. */
  grants: z.array(z.custom<Grant>((value) => typeof value === 'string' && /^\S+ \S+ ./s.test(value))),
  /** For `moldau export`. */
  intents: z.custom<Intents>((value) => typeof value === 'object' && value !== null),
});

export type ServiceRecord = z.output<typeof serviceRecord>;

/**
 * With `isOptional`, a user who may not read the topic finds no records.
 *
 * @throws KafkaError, or MoldauError INVALID_STATE if another program has written to the topic
 */
export function readServiceRecords(
  target: Target,
  { isOptional = false },
): Promise<Map<string, ServiceRecord>> {
  return readAll(target).catch((error: unknown) => {
    if (isOptional && error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED')
      return new Map();
    throw error;
  });
}

async function readAll({ kafka, call }: Target): Promise<Map<string, ServiceRecord>> {
  const { cluster } = kafka;
  const topic = SERVICES_TOPIC;
  if (!(await cluster.topics([topic], { ...call, allowMissing: true })).has(topic)) return new Map();
  const values = new Map<string, string>();
  const decoder = new TextDecoder();
  await new StateReader(cluster, {
    topic,
    partitions: [0],
    signal: call?.signal ?? cluster.closed,
    apply(batch) {
      for (const { key, value } of recordsOf(batch)) {
        const name = decoder.decode(key ?? undefined);
        if (value === null) values.delete(name);
        else values.set(name, decoder.decode(value));
      }
    },
  }).readToEnd('high-watermark');
  return new Map(values.entries().map(([name, value]) => [name, parseRecord(name, value)]));
}

export async function writeServiceRecord(
  kafka: Kafka,
  name: string,
  record: ServiceRecord | null,
): Promise<void> {
  const replicationFactor = Math.min(MAX_REPLICATION_FACTOR, kafka.cluster.image.brokers.size);
  await ensureStateTopic(kafka, { topic: SERVICES_TOPIC, partitions: 1, replicationFactor });
  await using producer = kafka.producer({ autoCreateTopics: false });
  await producer.send(SERVICES_TOPIC, { partition: 0, key: name, value: record && JSON.stringify(record) });
}

function parseRecord(name: string, value: string): ServiceRecord {
  try {
    // The name becomes a part of the paths that an apply deletes.
    resourceName.parse(name);
    return serviceRecord.parse(JSON.parse(value));
  } catch {
    throw new MoldauError(
      'INVALID_STATE',
      `The record with the key ${JSON.stringify(name)} in ${SERVICES_TOPIC} is invalid. Produce a tombstone for it.`,
    );
  }
}
