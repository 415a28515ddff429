// Gives @moldau/migrations access to the application's topics. It is loaded only for an application that an
// earlier version has run.

import { LazyHeaders } from '@moldau/client/records';
import { recordsOf, StateReader } from '@moldau/client/service';
import { migrateApplication } from '@moldau/migrations/streams/from-2';
import type {
  Place,
  StoredApplication,
  StoredRecord,
  Writer,
} from '@moldau/migrations/streams/stored-application';
import { applicationPrefix } from '@moldau/protocol/reserved-names';
import { decodeKey, encodeRowKey } from '@moldau/store-format/encoding';
import { decodeAsStored } from '@moldau/store-format/value-marks';
import { StreamsError } from '../streams-error.ts';
import { codeOf, describeTopics, type Environment, listEnds, readGroupOffsets } from './environment.ts';
import { formatOffsetMetadata, type OffsetMetadata } from './metadata-topic.ts';
import { createProducer, isRecoverable } from './producer.ts';

type Hooks = Pick<StoredApplication, 'signal' | 'createTopics' | 'reportWaiting'>;

/** @throws StreamsError INCOMPATIBLE_CHANGE or DATA_LOST, or a KafkaError */
export async function migrate(env: Environment, hooks: Hooks): Promise<void> {
  const { kafka, topology, clock, logger } = env;
  const { id } = topology;
  const { signal } = hooks;
  try {
    await migrateApplication({
      ...hooks,
      id,
      neededTopics: topology.internalTopics,
      codec: { decodeKey, encodeRowKey, decodeAsStored },
      clock,
      logger,
      describeTopics: (names) => describeTopics(kafka, names, signal),
      async deleteTopics(names) {
        for (const error of (await kafka.admin.topics.delete(names, { signal })).errors)
          if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error;
      },
      listEnd: async (place) => (await listEnds(kafka, [place], signal))[0]!,
      read: (place, offset) => read(env, place, offset, signal),
      countInstances: () =>
        kafka.admin.groups.describe(id, { signal }).then(
          ({ members }) => members.length,
          (error: unknown) => (codeOf(error) === 'GROUP_ID_NOT_FOUND' ? 0 : Promise.reject(error)),
        ),
      readGroupOffsets: () => readGroupOffsets(env, signal),
      openWriter: () => openWriter(env, signal),
      isTransient: isRecoverable,
      createError: (code, message) => new StreamsError(code, message),
    });
  } catch (error) {
    if (codeOf(error) === 'TOPIC_AUTHORIZATION_FAILED')
      (error as Error).message +=
        ` To migrate the state of an earlier version, this start also needs to read, write and delete the topics ${id}.*.`;
    throw error;
  }
}

async function* read(
  { kafka }: Environment,
  place: Place,
  startOffset: number | undefined,
  signal: AbortSignal,
): AsyncGenerator<StoredRecord[]> {
  const { topic, partition } = place;
  const records: StoredRecord[] = [];
  const reader = new StateReader(kafka.cluster, {
    topic,
    partitions: [partition],
    ...(startOffset !== undefined && { startOffset }),
    signal,
    apply(batch) {
      for (const { offset, timestamp, key, value, headerBytes, headerCount } of recordsOf(batch))
        if (offset < end!)
          records.push({
            offset,
            timestamp,
            key,
            value,
            headers: [...new LazyHeaders(headerBytes, headerCount)],
          });
    },
  });
  const [end] = await listEnds(kafka, [place], signal);
  while (reader.position(partition) < end!) {
    await reader.readTo(partition, reader.position(partition) + 1);
    yield records.splice(0);
  }
}

async function openWriter(env: Environment, signal: AbortSignal): Promise<Writer> {
  const { id } = env.topology;
  const producer = createProducer(env, `${applicationPrefix(id)}migration`);
  const group = { groupId: id, generationId: -1, memberId: '', groupInstanceId: null };
  const writer: Writer = {
    commit: (records, beforeCommit) =>
      producer.transaction(
        async (tx) => {
          await Promise.all(
            Array.from(
              Map.groupBy(records, ({ topic }) => topic),
              ([topic, own]) =>
                tx.sendMany(
                  topic,
                  own.map(({ partition, key, value, timestamp, headers }) => ({
                    partition,
                    key,
                    value,
                    ...(timestamp !== undefined && { timestamp }),
                    ...(headers && { headers }),
                  })),
                ),
            ),
          );
          const offsets = (await beforeCommit?.()) ?? [];
          await tx.sendOffsets(
            group,
            offsets.map((each) => ({
              ...each,
              metadata: formatOffsetMetadata(each.metadata as OffsetMetadata),
            })),
          );
        },
        { retries: 0, signal },
      ),
    [Symbol.asyncDispose]: () => producer.close({ timeout: 0 }).catch(() => {}),
  };
  try {
    await writer.commit([]);
    return writer;
  } catch (error) {
    await writer[Symbol.asyncDispose]();
    throw error;
  }
}
