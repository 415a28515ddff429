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
import type { AdminDoor } from '../core/door.ts';
import { askBrokers, brokerIds } from '../core/every-broker.ts';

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

const api = { request: listTransactionsRequest, response: listTransactionsResponse };
const WITH_DURATION = 1;
const WITH_PATTERN = 2;

/**
 * @throws KafkaError INVALID_ARGUMENT (unknown state), INVALID_REGULAR_EXPRESSION, or the error of a broker
 *   that did not respond in time
 */
export async function listTransactions(
  door: AdminDoor,
  options: ListTransactionsOptions = {},
): Promise<readonly ListedTransaction[]> {
  const what = 'listing transactions';
  const minVersion =
    options.pattern !== undefined
      ? WITH_PATTERN
      : options.runningLongerThan !== undefined
        ? WITH_DURATION
        : 0;
  const results = await askBrokers(
    door,
    what,
    await brokerIds(door, what, options),
    async (broker, request) => {
      const message = newListTransactionsRequest({
        stateFilters: [...(options.states ?? [])],
        producerIdFilters: [...(options.producerIds ?? [])],
        ...(options.runningLongerThan === undefined ? {} : { durationFilter: options.runningLongerThan }),
        ...(options.pattern === undefined ? {} : { transactionalIdPattern: options.pattern }),
      });
      const answer = (await door.ask(broker, api, message, { ...request, minVersion })).message;
      if (answer.errorCode !== 0) return { errorCode: answer.errorCode };
      if (answer.unknownStateFilters.length > 0) {
        throw clientError(
          'INVALID_ARGUMENT',
          `unknown transaction states: ${answer.unknownStateFilters.join(', ')}`,
        );
      }
      return {
        value: answer.transactionStates.map(({ transactionalId, producerId, transactionState }) => ({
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
