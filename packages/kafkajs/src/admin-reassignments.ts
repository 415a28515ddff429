// Partition reassignments.

import type { Kafka as Client } from '@moldau/client';

import type { ListPartitionReassignmentsResponse, PartitionReassignment } from './admin-api.ts';
import { asKafkaJSError } from './error-mapping.ts';
import {
  KafkaJSAggregateError,
  KafkaJSAlterPartitionReassignmentsError,
  KafkaJSNonRetriableError,
} from './errors.ts';
import { groupByTopic, type TopicPartitions } from './offsets.ts';
import { throwIfUnreachable } from './unanswered.ts';

/** @throws KafkaJSAggregateError of KafkaJSAlterPartitionReassignmentsErrors */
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
  const results = await client.admin.reassignments.alter(reassignments, timeout === undefined ? {} : { timeout });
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
    // KafkaJS's types and its actual results use different field names, so provide both.
    partitionIndex: partition,
    partition,
    replicas: [...replicas],
    addingReplicas: [...adding],
    removingReplicas: [...removing],
  }));
  return { topics: grouped.map((entry) => ({ name: entry.topic, ...entry })) };
}
