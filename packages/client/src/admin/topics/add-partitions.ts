// Changes existing topics: adds partitions, deletes topics and deletes records.

import { ErrorCode } from '@moldau/protocol';
import {
  createPartitionsRequest,
  createPartitionsResponse,
  newCreatePartitionsRequest,
} from '@moldau/protocol/generated/create-partitions.ts';
import { requireInteger, topicName, type TopicName } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';

export interface NewPartitions {
  readonly topic: TopicName;
  /** The new total number of partitions. Adding partitions changes the partition that a key maps to. */
  readonly total: number;
  /** The broker IDs of the replicas of each new partition. By default, the broker assigns them. */
  readonly assignments?: readonly (readonly number[])[];
}

const createPartitionsApi = { request: createPartitionsRequest, response: createPartitionsResponse };

/**
 * Per-topic errors: INVALID_PARTITIONS (the total is not an increase), UNKNOWN_TOPIC_OR_PARTITION,
 * INVALID_REPLICA_ASSIGNMENT, REASSIGNMENT_IN_PROGRESS.
 */
export function addPartitions(
  context: AdminContext,
): OneOrMany<NewPartitions, void, CallOptions & { readonly validateOnly?: boolean }, string> {
  return oneOrMany(async (additions, options = {}) => {
    const items = additions.map(({ topic, total, assignments }) => ({
      name: topicName(topic),
      count: requireInteger(total, 1, '`total`'),
      assignments: assignments?.map((brokerIds) => ({ brokerIds: [...brokerIds] })) ?? null,
    }));
    const results = await executeBatch(
      context,
      {
        description: 'adding partitions',
        items,
        route: (batch) => Promise.resolve(batch.map(() => ({ target: 'controller' as const }))),
        send: async (target, batch, request) => {
          const { message } = await context.request(
            target,
            createPartitionsApi,
            newCreatePartitionsRequest({
              topics: [...batch],
              timeoutMs: request.timeout,
              validateOnly: options.validateOnly ?? false,
            }),
            request,
          );
          const responses = new Map(message.results.map((response) => [response.name, response]));
          return batch.map(({ name }) => {
            const response = responses.get(name);
            if (response?.errorCode === 0) return { value: undefined };
            const errorCode = response?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            const retry = errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && context.isNewTopic(name);
            return { errorCode, message: response?.errorMessage ?? null, retry };
          });
        },
        errorDetails: ({ name }) => ({ topic: name }),
      },
      options,
    );
    return results.mapItems(({ name }) => name);
  });
}
