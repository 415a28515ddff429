// Validates KafkaJS messages and passes them to the client's producer, with one call per topic. The
// application's partitioner chooses each message's partition.
// Invariants:
// - Messages of one call that go to the same partition are stored in order.
// - The partitioner is called once per message, in order.

import type { Kafka as Client } from '@moldau/client';
import type { TopicInfo } from '@moldau/client/cluster';

import { KafkaJSNonRetriableError } from '../errors.ts';
import { toOutgoingRecord, type OutgoingRecord } from '../message.ts';
import { CompressionTypes } from '../constants.ts';
import type { PartitionerArgs, PartitionMetadata } from './partitioners.ts';
import type { ProducerBatch, RecordMetadata, TopicMessages } from './api.ts';

/** Sends records to one topic. Both the client's producers and its transactions implement this interface. */
export interface BatchSender {
  sendMany(topic: string, records: Iterable<OutgoingRecord>): Promise<unknown>;
}

interface SentRange {
  readonly partition: number;
  readonly firstOffset: number;
}

const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;

export interface SendOptions {
  readonly partitioner: (args: PartitionerArgs) => number;
  readonly allowAutoTopicCreation: boolean;
  /** Timeout for fetching topic metadata, in ms. */
  readonly timeout: number;
}

/** @throws KafkaError, or any error from the partitioner */
export async function sendMessages(
  client: Client,
  sender: BatchSender,
  topics: readonly TopicMessages[],
  options: SendOptions,
): Promise<RecordMetadata[]> {
  const topicSends = topics
    .filter(({ messages }) => messages.length > 0)
    .map(async (entry) => {
      const info = await fetchTopicInfo(client, entry.topic, options);
      const records = toRecords(
        entry,
        toPartitionMetadata(info),
        options.partitioner,
        client.cluster.clock.now(),
      );
      const result = await sender.sendMany(entry.topic, records);
      const ranges = (result as { readonly partitions?: readonly SentRange[] } | undefined)?.partitions ?? [];
      return ranges.map((range) => toRecordMetadata(entry.topic, range));
    });
  const settled = await Promise.allSettled(topicSends);
  const failed = settled.find(({ status }) => status === 'rejected');
  if (failed !== undefined) throw (failed as PromiseRejectedResult).reason;
  return settled.flatMap((entry) => (entry.status === 'fulfilled' ? entry.value : []));
}

export type CodecName = (typeof CODECS)[number];

/** @throws KafkaJSNonRetriableError if the compression type is unknown */
export function toCodecName(compression: CompressionTypes = CompressionTypes.None): CodecName {
  const codec = CODECS[compression];
  if (codec !== undefined) return codec;
  throw new KafkaJSNonRetriableError(`Unknown compression type ${String(compression)}; see CompressionTypes`);
}

/**
 * Validates `acks` and applies the default of -1.
 *
 * @throws KafkaJSNonRetriableError if `acks` is invalid, or if `idempotent` is true and `acks` is not -1
 */
export function resolveAcks(acks: number | undefined, idempotent: boolean): -1 | 0 | 1 {
  if (acks === undefined || acks === null || acks === -1) return -1;
  if (idempotent)
    throw new KafkaJSNonRetriableError(
      'An idempotent producer requires acks -1, because exactly-once delivery needs acknowledgement ' +
        'from all replicas',
    );
  if (acks === 0 || acks === 1) return acks;
  throw new KafkaJSNonRetriableError(`acks must be -1, 1 or 0, but is ${String(acks)}`);
}

/**
 * Validates a batch and merges entries for the same topic, in order.
 *
 * @throws KafkaJSNonRetriableError if a topic or a message is invalid
 */
export function validateMessages(batch: ProducerBatch): TopicMessages[] {
  const merged = new Map<string, TopicMessages>();
  for (const { topic, messages } of batch.topicMessages ?? []) {
    if (typeof topic !== 'string' || topic === '') throw new KafkaJSNonRetriableError('Invalid topic');
    if (!Array.isArray(messages))
      throw new KafkaJSNonRetriableError(`Invalid messages array [${String(messages)}] for topic "${topic}"`);
    const missingValue = messages.find((message) => message?.value === undefined);
    if (missingValue !== undefined)
      throw new KafkaJSNonRetriableError(
        `Invalid message without value for topic "${topic}": ${JSON.stringify(missingValue)}`,
      );
    const existing = merged.get(topic);
    merged.set(topic, {
      topic,
      messages: existing === undefined ? messages : [...existing.messages, ...messages],
    });
  }
  return [...merged.values()];
}

function toRecordMetadata(topicName: string, { partition, firstOffset }: SentRange): RecordMetadata {
  return { topicName, partition, errorCode: 0, baseOffset: String(firstOffset), logAppendTime: '-1' };
}

async function fetchTopicInfo(client: Client, topic: string, options: SendOptions): Promise<TopicInfo> {
  const { allowAutoTopicCreation: autoCreate, timeout } = options;
  const found = await client.cluster.topics([topic], { autoCreate, timeout });
  return found.get(topic)!;
}

const metadataCache = new WeakMap<TopicInfo, PartitionMetadata[]>();

/**
 * Converts a topic's partitions to KafkaJS's format. The result is cached until the topic's metadata changes.
 */
export function toPartitionMetadata(info: TopicInfo): PartitionMetadata[] {
  const existing = metadataCache.get(info);
  if (existing !== undefined) return existing;
  const converted = info.partitions.map(({ partition, leader, replicas, isr, offline }) => ({
    partitionErrorCode: 0,
    partitionId: partition,
    leader,
    replicas: [...replicas],
    isr: [...isr],
    offlineReplicas: [...offline],
  }));
  metadataCache.set(info, converted);
  return converted;
}

function toRecords(
  { topic, messages }: TopicMessages,
  partitionMetadata: PartitionMetadata[],
  partitioner: (args: PartitionerArgs) => number,
  now: number,
): OutgoingRecord[] {
  return messages.map((message) => {
    const partition = partitioner({ topic, partitionMetadata, message });
    if (Number.isInteger(partition) && partition >= 0)
      return toOutgoingRecord(topic, message, partition, now);
    throw new KafkaJSNonRetriableError(
      `The partitioner returned the invalid partition ${String(partition)} for topic "${topic}"`,
    );
  });
}
