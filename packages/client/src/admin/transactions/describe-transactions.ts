// DescribeTransactions (KIP-664, Kafka 3.0).

import { ErrorCode } from '@moldau/protocol';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
  newDescribeTransactionsRequest,
} from '@moldau/protocol/generated/describe-transactions.ts';
import type { TopicPartition } from '../../record.ts';
import { nonEmpty } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toCoordinators } from '../core/routes.ts';

export interface TransactionDescription {
  readonly transactionalId: string;
  readonly state: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  /** The transaction timeout in milliseconds. */
  readonly timeout: number;
  /** The start time of the open transaction in ms since the Unix epoch, or undefined if none is open. */
  readonly startedAt: number | undefined;
  /** The partitions in the open transaction. */
  readonly partitions: readonly TopicPartition[];
}

const api = { request: describeTransactionsRequest, response: describeTransactionsResponse };

/** Per-ID errors: TRANSACTIONAL_ID_NOT_FOUND, TRANSACTIONAL_ID_AUTHORIZATION_FAILED. */
export function describeTransactions(
  door: AdminDoor,
): OneOrMany<string, TransactionDescription, CallOptions> {
  return oneOrMany((ids, options = {}) =>
    askEach<string, TransactionDescription>(
      door,
      {
        what: 'describing transactions',
        items: ids.map((id) => nonEmpty(id, 'a transactional id')),
        route: toCoordinators(door, 'transaction', (id) => id),
        moved: (id, errorCode) => {
          if (errorCode === ErrorCode.NOT_COORDINATOR) door.cluster.coordinatorMoved('transaction', id);
        },
        send: async (target, some, request) => {
          const message = newDescribeTransactionsRequest({ transactionalIds: [...some] });
          const answer = (await door.ask(target, api, message, request)).message;
          return some.map((id) => {
            const found = answer.transactionStates.find(({ transactionalId }) => transactionalId === id);
            if (found?.errorCode !== 0)
              return { errorCode: found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR };
            return {
              value: {
                transactionalId: id,
                state: found.transactionState,
                producerId: found.producerId,
                producerEpoch: found.producerEpoch,
                timeout: found.transactionTimeoutMs,
                startedAt: found.transactionStartTimeMs < 0 ? undefined : found.transactionStartTimeMs,
                partitions: found.topics.flatMap(({ topic, partitions }) =>
                  partitions.map((partition) => ({ topic, partition })),
                ),
              },
            };
          });
        },
        place: (id) => ({ hint: `Transactional id: ${id}.` }),
      },
      options,
    ),
  );
}
