// Changes existing topics: adds partitions, deletes topics and deletes records.

import { ErrorCode } from '@moldau/protocol';
import {
  createPartitionsRequest,
  createPartitionsResponse,
  newCreatePartitionsRequest,
} from '@moldau/protocol/generated/create-partitions.ts';
import { integerFrom, topicName, type TopicName } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';

export interface MorePartitions {
  readonly topic: TopicName;
  /** The new total number of partitions. Adding partitions changes the partition that a key maps to. */
  readonly total: number;
  /** The broker IDs of the replicas of each new partition. By default, the broker assigns them. */
  readonly assignments?: readonly (readonly number[])[];
}

const api = { request: createPartitionsRequest, response: createPartitionsResponse };

/**
 * Per-topic errors: INVALID_PARTITIONS (the total is not an increase), UNKNOWN_TOPIC_OR_PARTITION,
 * INVALID_REPLICA_ASSIGNMENT, REASSIGNMENT_IN_PROGRESS.
 */
export function addPartitions(
  door: AdminDoor,
): OneOrMany<MorePartitions, void, CallOptions & { readonly validateOnly?: boolean }, string> {
  return oneOrMany(async (additions, options = {}) => {
    const items = additions.map(({ topic, total, assignments }) => ({
      name: topicName(topic),
      count: integerFrom(total, 1, '`total`'),
      assignments: assignments?.map((brokerIds) => ({ brokerIds: [...brokerIds] })) ?? null,
    }));
    const results = await askEach(
      door,
      {
        what: 'adding partitions',
        items,
        route: (some) => Promise.resolve(some.map(() => ({ target: 'controller' as const }))),
        send: async (target, some, request) => {
          const { message } = await door.ask(
            target,
            api,
            newCreatePartitionsRequest({
              topics: [...some],
              timeoutMs: request.timeout,
              validateOnly: options.validateOnly ?? false,
            }),
            request,
          );
          const answers = new Map(message.results.map((answer) => [answer.name, answer]));
          return some.map(({ name }) => {
            const answer = answers.get(name);
            if (answer?.errorCode === 0) return { value: undefined };
            const errorCode = answer?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
            const again = errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION && door.isNewTopic(name);
            return { errorCode, message: answer?.errorMessage ?? null, again };
          });
        },
        place: ({ name }) => ({ topic: name }),
      },
      options,
    );
    return results.mapItems(({ name }) => name);
  });
}
