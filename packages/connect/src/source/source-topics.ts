// Reads back the topics that a source has written, so that the source can repair them.
//
// Invariant: memory is bounded by one fetch, whatever the size of a topic.

import type { Kafka } from '@moldau/client';
import type { TopicDescription } from '@moldau/client/admin';
import { recordsOf, StateReader } from '@moldau/client/service';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import type { StoredKey, TopicExtent, TopicExtents } from '../connector.ts';
import type { Converter } from '../converters/converter.ts';

const ABSENT_TOPIC_ERRORS = ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'];

/** @throws KafkaError */
export async function describeExtents(
  kafka: Kafka,
  names: readonly string[],
  signal: AbortSignal,
): Promise<TopicExtents> {
  const described = await describeExisting(kafka, names, signal);
  const starts = await listOffsets(kafka, described, 'earliest', signal);
  const ends = await listOffsets(kafka, described, 'latest', signal);
  const sum = (offsets: readonly number[] = []): number => offsets.reduce((total, each) => total + each, 0);
  const topics = new Map<string, TopicExtent>();
  for (const { name, id } of described)
    topics.set(name, { id, startOffset: sum(starts.get(name)), endOffset: sum(ends.get(name)) });
  return { clusterId: kafka.cluster.image.clusterId, topics };
}

/** @throws KafkaError, or the error of a converter that cannot use its registry */
export async function* readKeys(
  kafka: Kafka,
  topic: string,
  converter: Converter | undefined,
  signal: AbortSignal,
): AsyncGenerator<readonly StoredKey[], void> {
  const ends = await listOffsets(kafka, await describeExisting(kafka, [topic], signal), 'latest', signal);
  for (const [partition, endOffset] of (ends.get(topic) ?? []).entries()) {
    const fetched: { readonly bytes: Uint8Array; readonly isTombstone: boolean }[] = [];
    const reader = new StateReader(kafka.cluster, {
      topic,
      partitions: [partition],
      signal,
      apply(batch) {
        for (const { key, value } of recordsOf(batch))
          if (key !== null) fetched.push({ bytes: Buffer.from(key), isTombstone: value === null });
      },
    });
    while (reader.position(partition) < endOffset) {
      await reader.poll();
      const keys: StoredKey[] = [];
      for (const { bytes, isTombstone } of fetched.splice(0))
        keys.push({ partition, key: await decodeKey(bytes, topic, converter), isTombstone });
      yield keys;
    }
  }
}

async function decodeKey(
  bytes: Uint8Array,
  topic: string,
  converter: Converter | undefined,
): Promise<unknown> {
  try {
    return converter === undefined ? parseJsonBytes(bytes) : (await converter.read(bytes, topic)).value;
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}

async function describeExisting(
  kafka: Kafka,
  names: readonly string[],
  signal: AbortSignal,
): Promise<readonly TopicDescription[]> {
  if (names.length === 0) return [];
  const { values, errors } = await kafka.admin.topics.describe([...new Set(names)], { signal });
  const failure = errors.find(({ code }) => !ABSENT_TOPIC_ERRORS.includes(code));
  if (failure !== undefined) throw failure;
  return values;
}

/** Returns the offsets of each topic, by partition. */
async function listOffsets(
  kafka: Kafka,
  topics: readonly TopicDescription[],
  at: 'earliest' | 'latest',
  signal: AbortSignal,
): Promise<Map<string, number[]>> {
  const specs = topics.flatMap(({ name, partitions }) =>
    partitions.map(({ partition }) => ({ topic: name, partition, at })),
  );
  const results = (await kafka.admin.offsets.list(specs, { signal })).orThrow();
  const offsets = new Map(topics.map(({ name }) => [name, [] as number[]]));
  for (const [index, { topic }] of specs.entries()) offsets.get(topic)!.push(results[index]!.offset);
  return offsets;
}
