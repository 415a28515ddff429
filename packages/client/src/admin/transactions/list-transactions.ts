// The `admin.transactions` API (KIP-664).
//
// ListTransactions (Kafka 3.0) is sent to every broker, because each reports only the transactional IDs that
// it coordinates.

import {
  listTransactionsRequest,
  listTransactionsResponse,
  newListTransactionsRequest,
} from '@moldau/protocol/generated/list-transactions.ts';
import { clientError } from '../../errors/kafka-error.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { executeOnBrokers, fetchBrokerIds } from '../core/every-broker.ts';

export interface ListedTransaction {
  readonly transactionalId: string;
  readonly producerId: number;
  /** For example `Ongoing`, `PrepareCommit`, `CompleteCommit` or `Empty`. */
  readonly state: string;
  /** The broker ID of the coordinator. */
  readonly coordinator: number;
}

export interface ListTransactionsOptions extends CallOptions {
  readonly states?: readonly string[];
  readonly producerIds?: readonly number[];
  /**
   * Returns only transactions that have been open for more than this many milliseconds (KIP-994). Requires
   * Kafka 3.8.
   */
  readonly runningLongerThan?: number;
  /** Returns only IDs that fully match this RE2 regular expression (KIP-1152). Requires Kafka 4.1. */
  readonly pattern?: string;
}

const listTransactionsApi = { request: listTransactionsRequest, response: listTransactionsResponse };
const DURATION_FILTER_MIN_VERSION = 1;
const PATTERN_FILTER_MIN_VERSION = 2;

/**
 * @throws KafkaError INVALID_ARGUMENT (unknown state), INVALID_REGULAR_EXPRESSION, or the error of a broker
 *   that did not respond in time
 */
export async function listTransactions(
  context: AdminContext,
  options: ListTransactionsOptions = {},
): Promise<readonly ListedTransaction[]> {
  const description = 'listing transactions';
  const minVersion =
    options.pattern !== undefined
      ? PATTERN_FILTER_MIN_VERSION
      : options.runningLongerThan !== undefined
        ? DURATION_FILTER_MIN_VERSION
        : 0;
  const results = await executeOnBrokers(
    context,
    description,
    await fetchBrokerIds(context, description, options),
    async (broker, request) => {
      const message = newListTransactionsRequest({
        stateFilters: [...(options.states ?? [])],
        producerIdFilters: [...(options.producerIds ?? [])],
        ...(options.runningLongerThan === undefined ? {} : { durationFilter: options.runningLongerThan }),
        ...(options.pattern === undefined ? {} : { transactionalIdPattern: options.pattern }),
      });
      const response = (await context.request(broker, listTransactionsApi, message, { ...request, minVersion })).message;
      if (response.errorCode !== 0) return { errorCode: response.errorCode };
      if (response.unknownStateFilters.length > 0) {
        throw clientError(
          'INVALID_ARGUMENT',
          `unknown transaction states: ${response.unknownStateFilters.join(', ')}`,
        );
      }
      return {
        value: response.transactionStates.map(({ transactionalId, producerId, transactionState }) => ({
          transactionalId,
          producerId,
          state: transactionState,
          coordinator: broker,
        })),
      };
    },
    options,
  );
  return results
    .orThrow()
    .flat()
    .sort((a, b) => (a.transactionalId < b.transactionalId ? -1 : 1));
}
