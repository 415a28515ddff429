// Partition reassignments (KIP-455, Kafka 2.4) and leader elections.

import { ErrorCode } from '@moldau/protocol';
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsRequest,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireInteger, partitionKey, topicName, type TopicName } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';

export interface Reassignment {
  readonly topic: TopicName;
  readonly partition: number;
  /** The target broker IDs, with the preferred leader first. Null cancels the reassignment in progress. */
  readonly replicas: readonly number[] | null;
}

export interface AlterReassignmentsOptions extends CallOptions {
  /** Whether the replication factor may change. Defaults to true. False requires Kafka 4.1 (KIP-860). */
  readonly allowReplicationFactorChange?: boolean;
}

const alterReassignmentsApi = { request: alterPartitionReassignmentsRequest, response: alterPartitionReassignmentsResponse };
const REPLICATION_FACTOR_GUARD_MIN_VERSION = 1;

/**
 * Per-partition errors: INVALID_REPLICA_ASSIGNMENT, NO_REASSIGNMENT_IN_PROGRESS, UNKNOWN_TOPIC_OR_PARTITION,
 * CLUSTER_AUTHORIZATION_FAILED.
 */
export function alterReassignments(
  context: AdminContext,
): OneOrMany<Reassignment, void, AlterReassignmentsOptions, TopicPartition> {
  return oneOrMany(async (reassignments, options = {}) => {
    const items = reassignments.map(({ topic, partition, replicas }) => ({
      topic: topicName(topic),
      partition: requireInteger(partition, 0, '`partition`'),
      replicas: replicas === null ? null : [...replicas],
    }));
    const allowed = options.allowReplicationFactorChange ?? true;
    const results = await executeBatch(
      context,
      {
        description: 'reassigning partitions',
        items,
        route: (batch) => Promise.resolve(batch.map(() => ({ target: 'controller' as const }))),
        send: async (target, batch, request) => {
          const topics = Array.from(
            groupBy(batch, ({ topic }) => topic),
            ([name, entries]) => ({
              name,
              partitions: entries.map(({ partition, replicas }) => ({ partitionIndex: partition, replicas })),
            }),
          );
          const { message } = await context.request(
            target,
            alterReassignmentsApi,
            newAlterPartitionReassignmentsRequest({
              topics,
              timeoutMs: request.timeout,
              allowReplicationFactorChange: allowed,
            }),
            { ...request, ...(allowed ? {} : { minVersion: REPLICATION_FACTOR_GUARD_MIN_VERSION }) },
          );
          if (message.errorCode !== 0) {
            return batch.map(() => ({ errorCode: message.errorCode, message: message.errorMessage }));
          }
          const found = new Map(
            message.responses.flatMap(({ name, partitions }) =>
              partitions.map((response) => [partitionKey(name, response.partitionIndex), response] as const),
            ),
          );
          return batch.map(({ topic, partition }) => {
            const response = found.get(partitionKey(topic, partition));
            if (response?.errorCode === 0) return { value: undefined };
            const errorCode = response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return { errorCode, message: response?.errorMessage ?? null };
          });
        },
        errorDetails: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    );
    return results.mapItems(({ topic, partition }) => ({ topic, partition }));
  });
}
