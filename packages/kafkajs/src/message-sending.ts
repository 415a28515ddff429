// Validates KafkaJS messages and passes them to the client's producer by topic. The application's partitioner
// chooses each message's partition.
//
// Invariants:
// - Messages of one call that go to the same partition are stored in order.
// - The partitioner is called once per message, in order.

import type { Kafka as Client } from '@moldau/client';
import type { TopicInfo } from '@moldau/client/cluster/cluster.ts';

import { KafkaJSNonRetriableError } from './errors.ts';
import { outgoingRecord, type OutgoingRecord } from './message.ts';
import { CompressionTypes } from './numbers-of-kafka.ts';
import type { PartitionerArgs, PartitionMetadata } from './partitioners.ts';
import type { ProducerBatch, RecordMetadata, TopicMessages } from './producer-api.ts';

/** Implemented by both the client's producers and its transactions. */
export interface SendsMany {
  sendMany(topic: string, records: Iterable<OutgoingRecord>): Promise<unknown>;
}

interface SentRange {
  readonly partition: number;
  readonly firstOffset: number;
}

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
export type CodecName = (typeof CODECS)[number];

/** @throws KafkaJSNonRetriableError */
export function codecOf(compression: CompressionTypes = CompressionTypes.None): CodecName {
  const codec = CODECS[compression];
  if (codec !== undefined) return codec;
  throw new KafkaJSNonRetriableError(`Unknown compression type ${String(compression)}; see CompressionTypes`);
}

/** @throws KafkaJSNonRetriableError */
export function acksOf(acks: number | undefined, idempotent: boolean): -1 | 0 | 1 {
  if (acks === undefined || acks === null || acks === -1) return -1;
  if (idempotent)
    throw new KafkaJSNonRetriableError(
      'An idempotent producer requires acks -1, because exactly-once delivery needs acknowledgement ' + 'from all replicas',
    );
  if (acks === 0 || acks === 1) return acks;
  throw new KafkaJSNonRetriableError(`acks must be -1, 1 or 0, but is ${String(acks)}`);
}

/** Validates a batch and merges entries for the same topic, in order. @throws KafkaJSNonRetriableError */
export function checkedMessages(batch: ProducerBatch): TopicMessages[] {
  const merged = new Map<string, TopicMessages>();
  for (const { topic, messages } of batch.topicMessages ?? []) {
    if (typeof topic !== 'string' || topic === '') throw new KafkaJSNonRetriableError('Invalid topic');
    if (!Array.isArray(messages))
      throw new KafkaJSNonRetriableError(`Invalid messages array [${String(messages)}] for topic "${topic}"`);
    const without = messages.find((message) => message?.value === undefined);
    if (without !== undefined)
      throw new KafkaJSNonRetriableError(
        `Invalid message without value for topic "${topic}": ${JSON.stringify(without)}`,
      );
    const before = merged.get(topic);
    merged.set(topic, {
      topic,
      messages: before === undefined ? messages : [...before.messages, ...messages],
    });
  }
  return [...merged.values()];
}

export interface SendingOptions {
  readonly partitioner: (args: PartitionerArgs) => number;
  readonly allowAutoTopicCreation: boolean;
  /** Timeout for fetching topic metadata, in ms. */
  readonly timeout: number;
}

/** @throws KafkaError, or any error from the partitioner */
export async function sendMessages(
  client: Client,
  sends: SendsMany,
  topics: readonly TopicMessages[],
  options: SendingOptions,
): Promise<RecordMetadata[]> {
  const sent = topics
    .filter(({ messages }) => messages.length > 0)
    .map(async (one) => {
      const info = await topicInfo(client, one.topic, options);
      const records = recordsFor(one, metadataOf(info), options.partitioner);
      const result = await sends.sendMany(one.topic, records);
      const ranges = (result as { readonly partitions?: readonly SentRange[] } | undefined)?.partitions ?? [];
      return ranges.map((range) => metadata(one.topic, range));
    });
  const settled = await Promise.allSettled(sent);
  const failed = settled.find(({ status }) => status === 'rejected');
  if (failed !== undefined) throw (failed as PromiseRejectedResult).reason;
  return settled.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
}

function metadata(topicName: string, { partition, firstOffset }: SentRange): RecordMetadata {
  return { topicName, partition, errorCode: 0, baseOffset: String(firstOffset), logAppendTime: '-1' };
}

async function topicInfo(client: Client, topic: string, options: SendingOptions): Promise<TopicInfo> {
  const { allowAutoTopicCreation: autoCreate, timeout } = options;
  const found = await client.cluster.topics([topic], { autoCreate, timeout });
  return found.get(topic)!;
}

const known = new WeakMap<TopicInfo, PartitionMetadata[]>();

/** The result is cached until the topic's metadata changes. */
export function metadataOf(info: TopicInfo): PartitionMetadata[] {
  const before = known.get(info);
  if (before !== undefined) return before;
  const made = info.partitions.map(({ partition, leader, replicas, isr, offline }) => ({
    partitionErrorCode: 0,
    partitionId: partition,
    leader,
    replicas: [...replicas],
    isr: [...isr],
    offlineReplicas: [...offline],
  }));
  known.set(info, made);
  return made;
}

function recordsFor(
  { topic, messages }: TopicMessages,
  partitionMetadata: PartitionMetadata[],
  partitioner: (args: PartitionerArgs) => number,
): OutgoingRecord[] {
  const now = Date.now();
  return messages.map((message) => {
    const partition = partitioner({ topic, partitionMetadata, message });
    if (Number.isInteger(partition) && partition >= 0) return outgoingRecord(topic, message, partition, now);
    throw new KafkaJSNonRetriableError(
      `The partitioner returned the invalid partition ${String(partition)} for topic "${topic}"`,
    );
  });
}
