// Records what projects have granted, in one compacted topic. The key is the name of a service, which is also
// that of its user. The value is a `ServiceRecord` as JSON.
//
// Invariants:
// - The topic has no password, and no hash of one.
// - A writer fences the other writers of a record before it reads that record, so no update is lost.

import { KafkaError } from '@moldau/client';
import { ensureStateTopic, recordsOf, StateReader, SupervisedLoop } from '@moldau/client/service';
import { MoldauError } from '@moldau/primitives';
import { SERVICES_TOPIC } from '@moldau/protocol';
import { z } from 'zod';
import { resourceName } from '../file/fields.ts';
import type { Target } from '../plan/change.ts';
import type { Grant } from './derive-access.ts';
import type { Intents } from './service-definition.ts';

const MAX_REPLICATION_FACTOR = 3;
/** Readers wait this long for the transaction of a killed apply. */
const TRANSACTION_TIMEOUT_MS = 10_000;
const MAX_WRITE_ATTEMPTS = 10;
const REVISION_BYTES = 8;

const serviceRecord = z.object({
  project: z.string(),
  /** False if the user existed before. */
  ownsUser: z.boolean(),
  /** The creation of the user has not finished, so its password can be lost. */
  isUserPending: z.boolean().optional(),
  /** Changes with each write. */
  revision: z.string().optional(),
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

/** A change has failed, and has removed everything that it had created. */
export class RevertedChangeError extends MoldauError {
  constructor(message: string) {
    super('INVALID_PROJECT', message);
  }
}

interface RecordChange {
  /** The record on which the plan is based. */
  readonly before: ServiceRecord | undefined;
  /** Lists everything that the project can own while the change runs. */
  readonly during: ServiceRecord;
}

/**
 * Runs `change`, and stores the record that it returns. Kafka cannot fence requests for users and ACLs, so
 * they can take effect after another apply has replaced the record. Both records are then merged.
 *
 * @throws MoldauError CONCURRENT_APPLY, or KafkaError
 */
export async function changeService(
  target: Target,
  name: string,
  { before, during }: RecordChange,
  change: () => Promise<ServiceRecord | undefined>,
): Promise<void> {
  const conflict = new MoldauError(
    'CONCURRENT_APPLY',
    `Another apply has changed the service ${name} since this plan. Apply the file again.`,
  );
  const started = await updateRecord(target, name, (current) => {
    if (current?.revision !== before?.revision) throw conflict;
    return during;
  });
  const [result] = await Promise.allSettled([change()]);
  const isReverted = result.status === 'rejected' && result.reason instanceof RevertedChangeError;
  const after = result.status === 'fulfilled' ? result.value : isReverted ? before : during;
  let latest = started;
  await updateRecord(target, name, (current) => {
    latest = current;
    return current?.revision === started!.revision ? after : mergeRecords(during, current);
  }).finally(() => {
    if (result.status === 'rejected' && latest?.revision === started!.revision) throw result.reason;
  });
  if (latest?.revision !== started!.revision) throw conflict;
}

function mergeRecords(own: ServiceRecord, other = own): ServiceRecord {
  return {
    ...other,
    ownsUser: own.ownsUser || other.ownsUser,
    isUserPending: own.isUserPending ?? other.isUserPending,
    grants: [...new Set([...own.grants, ...other.grants])],
  };
}

async function updateRecord(
  target: Target,
  name: string,
  update: (current: ServiceRecord | undefined) => ServiceRecord | undefined,
): Promise<ServiceRecord | undefined> {
  const { kafka } = target;
  const { clock, random, closed, image } = kafka.cluster;
  const replicationFactor = Math.min(MAX_REPLICATION_FACTOR, image.brokers.size);
  await ensureStateTopic(kafka, { topic: SERVICES_TOPIC, partitions: 1, replicationFactor });
  const loop = new SupervisedLoop({
    clock,
    random,
    signal: closed,
    retryIf: (error) => error instanceof KafkaError && error.code === 'PRODUCER_FENCED',
    beforeRetry(error, _delayMs, failures) {
      if (failures >= MAX_WRITE_ATTEMPTS) throw error;
    },
  });
  return await loop.retry(async () => {
    await using producer = kafka.producer({
      transactionalId: `${SERVICES_TOPIC}.${name}`,
      transactionTimeout: TRANSACTION_TIMEOUT_MS,
      autoCreateTopics: false,
    });
    return await producer.transaction(async (tx) => {
      const updated = update((await readAll(target)).get(name));
      const revision = Buffer.from(random.bytes(REVISION_BYTES)).toString('hex');
      const record = updated && { ...updated, revision };
      const value = record === undefined ? null : JSON.stringify(record);
      await tx.send(SERVICES_TOPIC, { partition: 0, key: name, value });
      return record;
    });
  });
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
