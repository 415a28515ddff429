// The topic, partition, record and reassignment methods of the KafkaJS admin.

import type { Kafka as Client, KafkaError } from '@moldau/client';
import type { TopicDescription } from '@moldau/client/admin';
import { sleep } from '@moldau/primitives';
import { asKafkaJSError, throwIfUnreachable } from '../error-mapping.ts';
import {
  KafkaJSAggregateError,
  KafkaJSAlterPartitionReassignmentsError,
  KafkaJSCreateTopicError,
  KafkaJSDeleteTopicRecordsError,
  type KafkaJSError,
  KafkaJSNonRetriableError,
} from '../errors.ts';
import { groupByTopic, LATEST_OFFSET, parseOffset, type TopicPartitions } from '../offsets.ts';
import type {
  Admin,
  ITopicConfig,
  ITopicMetadata,
  ListPartitionReassignmentsResponse,
  PartitionReassignment,
  SeekEntry,
} from './api.ts';

/** How long to wait for the leaders of new partitions, in ms. */
const LEADER_WAIT_MS = 5_000;
const LEADER_POLL_INTERVAL_MS = 50;

/**
 * Creates topics. Returns false if all of them already exist.
 *
 * @throws KafkaJSAggregateError with a KafkaJSCreateTopicError for each topic that failed
 * @throws KafkaJSNonRetriableError if the arguments are invalid
 * @throws KafkaError if the cluster is unreachable
 */
export async function createTopics(
  client: Client,
  { topics, validateOnly = false, waitForLeaders = true, timeout }: Parameters<Admin['createTopics']>[0],
): Promise<boolean> {
  checkNames(topics?.map?.(({ topic }) => topic));
  const results = await client.admin.topics.create(topics.map(toNewTopic), {
    validateOnly,
    ...(timeout === undefined ? {} : { timeout }),
  });
  throwIfUnreachable(results);
  const failed = [...results].filter(({ error }) => error !== undefined);
  if (failed.length > 0) {
    if (
      failed.length === topics.length &&
      failed.every(({ error }) => error?.code === 'TOPIC_ALREADY_EXISTS')
    )
      return false;
    const errors = failed.map(
      ({ item, error }) => new KafkaJSCreateTopicError(asKafkaJSError(error) as Error, item),
    );
    throw new KafkaJSAggregateError('Topic creation errors', errors);
  }
  if (waitForLeaders && !validateOnly) {
    const counts = new Map(topics.map(({ topic }) => [topic, 1]));
    await awaitLeaders(client, counts, timeout ?? LEADER_WAIT_MS);
  }
  return true;
}

function toNewTopic({
  topic,
  numPartitions,
  replicationFactor,
  replicaAssignment,
  configEntries,
}: ITopicConfig): {
  topic: string;
} {
  const configs = configEntries ?? [];
  for (const [index, entry] of configs.entries())
    if (typeof entry?.name !== 'string' || typeof entry.value !== 'string')
      throw new KafkaJSNonRetriableError(
        `Invalid configEntries for topic "${topic}". Entry ${index} must have a valid "name" and "value" property`,
      );
  const assigned = replicaAssignment !== undefined && replicaAssignment.length > 0;
  const assignments = assigned
    ? replicaAssignment.toSorted((a, b) => a.partition - b.partition).map(({ replicas }) => replicas)
    : undefined;
  return {
    topic,
    ...(configs.length === 0
      ? {}
      : { configs: Object.fromEntries(configs.map(({ name, value }) => [name, value])) }),
    ...(assignments === undefined
      ? {
          ...(isSpecified(numPartitions) ? { partitions: numPartitions } : {}),
          ...(isSpecified(replicationFactor) ? { replicationFactor } : {}),
        }
      : { assignments }),
  };
}

/** Whether an option has an explicit value. In KafkaJS, -1 selects the broker's default. */
const isSpecified = (value: number | undefined): boolean =>
  value !== undefined && value !== null && value !== -1;

/**
 * Waits until each topic has at least the number of partitions in `counts`, and every partition has a leader.
 * If that takes longer than `timeout` ms, returns without an error.
 */
async function awaitLeaders(
  client: Client,
  counts: ReadonlyMap<string, number>,
  timeout: number,
): Promise<void> {
  const { clock } = client.cluster;
  const deadline = clock.monotonic() + timeout;
  for (;;) {
    const results = await client.admin.topics.describe([...counts.keys()]);
    const ready = [...results].every(
      ({ item, value }) =>
        value !== undefined &&
        value.partitions.length >= (counts.get(item) ?? 1) &&
        value.partitions.every(({ leader }) => leader >= 0),
    );
    if (ready || clock.monotonic() >= deadline) return;
    await sleep(clock, LEADER_POLL_INTERVAL_MS);
  }
}

export async function deleteTopics(
  client: Client,
  topics: string[],
  timeout: number | undefined,
): Promise<void> {
  checkNames(topics, true);
  const results = await client.admin.topics.delete(topics, timeout === undefined ? {} : { timeout });
  if (results.errors.length > 0) throw results.errors[0];
}

export async function createPartitions(
  client: Client,
  { topicPartitions, validateOnly = false, timeout }: Parameters<Admin['createPartitions']>[0],
): Promise<boolean> {
  checkNames(topicPartitions?.map?.(({ topic }) => topic));
  if (topicPartitions.length === 0) throw new KafkaJSNonRetriableError('Empty topic partitions array');
  const additions = topicPartitions.map(({ topic, count, assignments }) => ({
    topic,
    total: count,
    ...(assignments === undefined || assignments === null ? {} : { assignments }),
  }));
  const results = await client.admin.topics.addPartitions(additions, {
    validateOnly,
    ...(timeout === undefined ? {} : { timeout }),
  });
  if (results.errors.length > 0) throw results.errors[0];
  if (!validateOnly) {
    const counts = new Map(topicPartitions.map(({ topic, count }) => [topic, count]));
    await awaitLeaders(client, counts, timeout ?? LEADER_WAIT_MS);
  }
  return true;
}

/** Describes the given topics, or all topics if `topics` is undefined or empty. */
export async function fetchTopicMetadata(
  client: Client,
  topics: readonly string[] | undefined,
): Promise<{ topics: ITopicMetadata[] }> {
  for (const topic of topics ?? [])
    if (typeof topic !== 'string' || topic === '')
      throw new KafkaJSNonRetriableError(`Invalid topic ${topic}`);
  const names = topics !== undefined && topics.length > 0 ? [...topics] : await listTopics(client);
  const results = await client.admin.topics.describe(names);
  return { topics: results.orThrow().map(toTopicMetadata) };
}

/** Lists the topic names. Internal topics are included, as in KafkaJS. */
export async function listTopics(client: Client): Promise<string[]> {
  return (await client.admin.topics.list({ internal: true })).map(({ name }) => name);
}

function toTopicMetadata({ name, partitions }: TopicDescription): ITopicMetadata {
  return {
    name,
    partitions: partitions.map(({ partition, leader, replicas, isr, offline }) => ({
      partitionErrorCode: 0,
      partitionId: partition,
      leader,
      replicas: [...replicas],
      isr: [...isr],
      offlineReplicas: [...offline],
    })),
  };
}

/**
 * Deletes the records before the given offset in each partition. Offset -1 deletes all records of the
 * partition.
 *
 * @throws KafkaJSDeleteTopicRecordsError if the deletion fails for any partition
 */
export async function deleteTopicRecords(
  client: Client,
  topic: string,
  partitions: readonly SeekEntry[],
): Promise<void> {
  if (typeof topic !== 'string' || topic === '')
    throw new KafkaJSNonRetriableError(`Invalid topic "${topic}"`);
  if (!Array.isArray(partitions) || partitions.length === 0)
    throw new KafkaJSNonRetriableError('Invalid partitions');
  const deletions = partitions.map(({ partition, offset }: SeekEntry) => {
    const before = parseOffset(offset);
    return { topic, partition, before: before === LATEST_OFFSET ? ('end' as const) : before };
  });
  const results = await client.admin.topics.deleteRecords(deletions);
  throwIfUnreachable(results);
  const failed = [...results].flatMap(({ item, error }) => (error === undefined ? [] : [{ item, error }]));
  if (failed.length === 0) return;
  throw new KafkaJSDeleteTopicRecordsError({
    topic,
    partitions: failed.map(({ item, error }: { item: { partition: number }; error: KafkaError }) => ({
      partition: item.partition,
      offset: partitions.find(({ partition }: SeekEntry) => partition === item.partition)?.offset ?? '',
      error: asKafkaJSError(error) as KafkaJSError,
    })),
  });
}

function checkNames(names: unknown, allowDuplicates = false): asserts names is string[] {
  if (!Array.isArray(names)) throw new KafkaJSNonRetriableError(`Invalid topics array ${String(names)}`);
  if (names.some((name) => typeof name !== 'string'))
    throw new KafkaJSNonRetriableError('Invalid topics array, the topic names have to be a valid string');
  if (!allowDuplicates && new Set(names).size < names.length)
    throw new KafkaJSNonRetriableError(
      'Invalid topics array, it cannot have multiple entries for the same topic',
    );
}

/**
 * @throws KafkaJSAggregateError with a KafkaJSAlterPartitionReassignmentsError for each partition that failed
 */
export async function alterPartitionReassignments(
  client: Client,
  topics: readonly PartitionReassignment[],
  timeout: number | undefined,
): Promise<void> {
  if (!Array.isArray(topics))
    throw new KafkaJSNonRetriableError(`Invalid topics array ${JSON.stringify(topics)}`);
  const reassignments = topics.flatMap(({ topic, partitionAssignment }: PartitionReassignment) => {
    if (!Array.isArray(partitionAssignment))
      throw new KafkaJSNonRetriableError(
        `Invalid partitions array: ${String(partitionAssignment)} for topic: ${topic}`,
      );
    return partitionAssignment.map(({ partition, replicas }) => {
      if (!Array.isArray(replicas) || replicas.some((replica) => !Number.isInteger(replica) || replica < 0))
        throw new KafkaJSNonRetriableError(
          `Invalid replica assignment: ${String(replicas)} for topic: ${topic} on partition: ${String(partition)}`,
        );
      return { topic, partition, replicas };
    });
  });
  const results = await client.admin.reassignments.alter(
    reassignments,
    timeout === undefined ? {} : { timeout },
  );
  throwIfUnreachable(results);
  const errors = [...results].flatMap(({ item, error }) =>
    error === undefined
      ? []
      : [
          new KafkaJSAlterPartitionReassignmentsError(
            asKafkaJSError(error) as Error,
            item.topic,
            item.partition,
          ),
        ],
  );
  if (errors.length > 0) throw new KafkaJSAggregateError('Errors altering partition reassignments', errors);
}

export async function listPartitionReassignments(
  client: Client,
  topics: readonly TopicPartitions[] | undefined,
  timeout: number | undefined,
): Promise<ListPartitionReassignmentsResponse> {
  if (topics !== undefined && topics !== null && !Array.isArray(topics))
    throw new KafkaJSNonRetriableError(`Invalid topics array ${JSON.stringify(topics)}`);
  const partitions = topics?.flatMap(({ topic, partitions: indexes }: TopicPartitions) =>
    indexes.map((partition) => ({ topic, partition })),
  );
  const ongoing = await client.admin.reassignments.list({
    ...(partitions === undefined ? {} : { partitions }),
    ...(timeout === undefined ? {} : { timeout }),
  });
  const grouped = groupByTopic(ongoing, ({ partition, replicas, adding, removing }) => ({
    // KafkaJS's types declare `partitionIndex`, but its actual results have `partition`, so provide both.
    partitionIndex: partition,
    partition,
    replicas: [...replicas],
    addingReplicas: [...adding],
    removingReplicas: [...removing],
  }));
  return { topics: grouped.map((entry) => ({ name: entry.topic, ...entry })) };
}
