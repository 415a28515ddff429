// DescribeTransactions (KIP-664, Kafka 3.0).

import { ErrorCode } from '@moldau/protocol';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
  newDescribeTransactionsRequest,
} from '@moldau/protocol/generated/describe-transactions.ts';
import type { TopicPartition } from '../../record.ts';
import { requireNonEmpty } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToCoordinators } from '../core/routes.ts';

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

const describeTransactionsApi = { request: describeTransactionsRequest, response: describeTransactionsResponse };

/** Per-ID errors: TRANSACTIONAL_ID_NOT_FOUND, TRANSACTIONAL_ID_AUTHORIZATION_FAILED. */
export function describeTransactions(
  context: AdminContext,
): OneOrMany<string, TransactionDescription, CallOptions> {
  return oneOrMany((ids, options = {}) =>
    executeBatch<string, TransactionDescription>(
      context,
      {
        description: 'describing transactions',
        items: ids.map((id) => requireNonEmpty(id, 'a transactional id')),
        route: routeToCoordinators(context, 'transaction', (id) => id),
        onRetry: (id, errorCode) => {
          if (errorCode === ErrorCode.NOT_COORDINATOR) context.cluster.invalidateCoordinator('transaction', id);
        },
        send: async (target, batch, request) => {
          const message = newDescribeTransactionsRequest({ transactionalIds: [...batch] });
          const response = (await context.request(target, describeTransactionsApi, message, request)).message;
          return batch.map((id) => {
            const found = response.transactionStates.find(({ transactionalId }) => transactionalId === id);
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
        errorDetails: (id) => ({ hint: `Transactional id: ${id}.` }),
      },
      options,
    ),
  );
}
