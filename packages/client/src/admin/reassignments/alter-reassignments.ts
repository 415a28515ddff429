// Partition reassignments (KIP-455, Kafka 2.4) and leader elections.

import { ErrorCode } from '@moldau/protocol';
import {
  alterPartitionReassignmentsRequest,
  alterPartitionReassignmentsResponse,
  newAlterPartitionReassignmentsRequest,
} from '@moldau/protocol/generated/alter-partition-reassignments.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, integerFrom, partitionKey, topicName, type TopicName } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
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

const api = { request: alterPartitionReassignmentsRequest, response: alterPartitionReassignmentsResponse };
const WITH_GUARD = 1;

/**
 * Per-partition errors: INVALID_REPLICA_ASSIGNMENT, NO_REASSIGNMENT_IN_PROGRESS, UNKNOWN_TOPIC_OR_PARTITION,
 * CLUSTER_AUTHORIZATION_FAILED.
 */
export function alterReassignments(
  door: AdminDoor,
): OneOrMany<Reassignment, void, AlterReassignmentsOptions, TopicPartition> {
  return oneOrMany(async (given, options = {}) => {
    const items = given.map(({ topic, partition, replicas }) => ({
      topic: topicName(topic),
      partition: integerFrom(partition, 0, '`partition`'),
      replicas: replicas === null ? null : [...replicas],
    }));
    const allowed = options.allowReplicationFactorChange ?? true;
    const results = await askEach(
      door,
      {
        what: 'reassigning partitions',
        items,
        route: (some) => Promise.resolve(some.map(() => ({ target: 'controller' as const }))),
        send: async (target, some, request) => {
          const topics = Array.from(
            groupBy(some, ({ topic }) => topic),
            ([name, those]) => ({
              name,
              partitions: those.map(({ partition, replicas }) => ({ partitionIndex: partition, replicas })),
            }),
          );
          const { message } = await door.ask(
            target,
            api,
            newAlterPartitionReassignmentsRequest({
              topics,
              timeoutMs: request.timeout,
              allowReplicationFactorChange: allowed,
            }),
            { ...request, ...(allowed ? {} : { minVersion: WITH_GUARD }) },
          );
          if (message.errorCode !== 0) {
            return some.map(() => ({ errorCode: message.errorCode, message: message.errorMessage }));
          }
          const found = new Map(
            message.responses.flatMap(({ name, partitions }) =>
              partitions.map((answer) => [partitionKey(name, answer.partitionIndex), answer] as const),
            ),
          );
          return some.map(({ topic, partition }) => {
            const answer = found.get(partitionKey(topic, partition));
            if (answer?.errorCode === 0) return { value: undefined };
            const errorCode = answer?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            return { errorCode, message: answer?.errorMessage ?? null };
          });
        },
        place: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    );
    return results.mapItems(({ topic, partition }) => ({ topic, partition }));
  });
}
