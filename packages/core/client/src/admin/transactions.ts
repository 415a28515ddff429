// The `admin.transactions` API (KIP-664). It lists, describes and aborts transactions, finds hanging
// transactions, and describes and fences producers.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
  newDescribeProducersRequest,
} from '@moldau/protocol/messages/describe-producers';
import {
  describeTransactionsRequest,
  describeTransactionsResponse,
  newDescribeTransactionsRequest,
} from '@moldau/protocol/messages/describe-transactions';
import {
  initProducerIdRequest,
  initProducerIdResponse,
  newInitProducerIdRequest,
} from '@moldau/protocol/messages/init-producer-id';
import {
  listTransactionsRequest,
  listTransactionsResponse,
  newListTransactionsRequest,
} from '@moldau/protocol/messages/list-transactions';
import {
  newWritableTxnMarker,
  newWriteTxnMarkersRequest,
  writeTxnMarkersRequest,
  writeTxnMarkersResponse,
} from '@moldau/protocol/messages/write-txn-markers';
import { clientError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AdminContext } from './core/admin-context.ts';
import { groupBy, requireInteger, requireNonEmpty } from './core/arguments.ts';
import type { CallOptions } from './core/call-options.ts';
import {
  executeBatch,
  executeOnBrokers,
  fetchBrokerIds,
  type Route,
  routeToCoordinators,
  routeToLeaders,
} from './core/executor.ts';
import { oneOrMany, type OneOrMany } from './core/results.ts';

/**
 * The producer ID and epoch that a transactional ID has after `fence`. Producers with an earlier epoch are
 * fenced.
 */
export interface FencedProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
}

const initProducerIdApi = { request: initProducerIdRequest, response: initProducerIdResponse };
/**
 * The transaction timeout to send in InitProducerId when fencing. It matches the Java client's default, and
 * applies until the next producer with this transactional ID sets its own timeout.
 */
const TRANSACTION_TIMEOUT_MS = 60_000;
/** The highest stable version of InitProducerId. */
const INIT_PRODUCER_ID_MAX_VERSION = 5;

/**
 * Creates the `fence` method (KIP-618). It sends InitProducerId, which bumps the epoch of the transactional
 * ID and aborts its open transaction. The Java client's equivalents are fenceProducers and
 * forceTerminateTransaction.
 *
 * Per-ID errors: TRANSACTIONAL_ID_AUTHORIZATION_FAILED, and CONCURRENT_TRANSACTIONS if the abort does not
 * finish within the timeout.
 */
export function fenceProducers(context: AdminContext): OneOrMany<string, FencedProducer, CallOptions> {
  return oneOrMany((ids, options = {}) =>
    executeBatch<string, FencedProducer>(
      context,
      {
        description: 'fencing producers',
        items: ids.map((id) => requireNonEmpty(id, 'a transactional id')),
        route: routeToCoordinators(context, 'transaction', (id) => id),
        onRetry: (id, errorCode) => {
          if (errorCode === ErrorCode.NOT_COORDINATOR)
            context.cluster.invalidateCoordinator('transaction', id);
        },
        // InitProducerId accepts only one transactional ID, so send one request per ID.
        send: (target, batch, requestOptions) =>
          Promise.all(
            batch.map(async (transactionalId) => {
              const message = newInitProducerIdRequest({
                transactionalId,
                transactionTimeoutMs: TRANSACTION_TIMEOUT_MS,
              });
              const response = (
                await context.request(target, initProducerIdApi, message, {
                  ...requestOptions,
                  maxVersion: INIT_PRODUCER_ID_MAX_VERSION,
                })
              ).message;
              if (response.errorCode !== 0) return { errorCode: response.errorCode };
              return { value: { producerId: response.producerId, producerEpoch: response.producerEpoch } };
            }),
          ),
        errorDetails: (id) => ({ hint: `Transactional id: ${id}.` }),
      },
      options,
    ),
  );
}

export interface ActiveProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly lastSequence: number;
  /** The timestamp of the producer's last record in this partition, in ms since the Unix epoch. */
  readonly lastTimestamp: number;
  /**
   * The epoch of the coordinator that wrote the producer's last transaction marker, or -1 if no marker was
   * written.
   */
  readonly coordinatorEpoch: number;
  /** The first offset of the open transaction, or undefined if none is open. */
  readonly transactionStart: number | undefined;
}

/** DescribeProducers (KIP-664, Kafka 2.8) returns the producer state of a partition. */
const describeProducersApi = { request: describeProducersRequest, response: describeProducersResponse };

export interface DescribeProducersOptions extends CallOptions {
  /** The ID of the broker to query. Defaults to the partition leader. */
  readonly broker?: number;
}

/**
 * Creates the `admin.transactions.describeProducers` method.
 *
 * Per-partition errors: UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, and NOT_LEADER_OR_FOLLOWER if
 * `options.broker` has no replica of the partition.
 */
export function describeProducers(
  context: AdminContext,
): OneOrMany<TopicPartition, readonly ActiveProducer[], DescribeProducersOptions> {
  return oneOrMany((partitions, options = {}) =>
    executeBatch<TopicPartition, readonly ActiveProducer[]>(
      context,
      {
        description: 'describing producers',
        items: partitions,
        route:
          options.broker === undefined
            ? routeToLeaders(context, (item) => item)
            : routeToBroker(options.broker),
        send: async (target, batch, requestOptions) => {
          const topics = Array.from(
            groupBy(batch, ({ topic }) => topic),
            ([name, entries]) => ({
              name,
              partitionIndexes: entries.map(({ partition }) => partition),
            }),
          );
          const response = (
            await context.request(
              target,
              describeProducersApi,
              newDescribeProducersRequest({ topics }),
              requestOptions,
            )
          ).message;
          const found = new Map(
            response.topics.flatMap(({ name, partitions: responses }) =>
              responses.map(
                (entry) => [partitionKey({ topic: name, partition: entry.partitionIndex }), entry] as const,
              ),
            ),
          );
          return batch.map(({ topic, partition }) => {
            const entry = found.get(partitionKey({ topic, partition }));
            if (entry?.errorCode !== 0) {
              const errorCode = entry?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
              // If the caller chose the broker, a retry cannot switch to another replica, so do not retry.
              const isFinal = options.broker !== undefined;
              return { errorCode, message: entry?.errorMessage ?? null, isFinal };
            }
            return {
              value: entry.activeProducers.map((producer) => ({
                producerId: producer.producerId,
                producerEpoch: producer.producerEpoch,
                lastSequence: producer.lastSequence,
                lastTimestamp: producer.lastTimestamp,
                coordinatorEpoch: producer.coordinatorEpoch,
                transactionStart:
                  producer.currentTxnStartOffset < 0 ? undefined : producer.currentTxnStartOffset,
              })),
            };
          });
        },
        errorDetails: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    ),
  );
}

function routeToBroker(broker: number): (items: readonly TopicPartition[]) => Promise<Route[]> {
  const target = requireInteger(broker, 0, '`broker`');
  return (items) => Promise.resolve(items.map(() => ({ target })));
}

/** Identifies a transaction by its start offset, or by the producer that `describeProducers` returned. */
export type TransactionToAbort = TopicPartition &
  (
    | { readonly startOffset: number }
    | { readonly producerId: number; readonly producerEpoch: number; readonly coordinatorEpoch: number }
  );

const writeTxnMarkersApi = { request: writeTxnMarkersRequest, response: writeTxnMarkersResponse };

/**
 * Aborts a hanging transaction with WriteTxnMarkers (KIP-664). Use this only as a last resort. If the
 * coordinator still tracks the transaction, this call is not needed. The coordinator aborts the transaction
 * when it times out, or when a new producer uses the transactional ID.
 *
 * @throws KafkaError INVALID_ARGUMENT (no transaction starts at that offset), INVALID_PRODUCER_EPOCH,
 *   TRANSACTION_COORDINATOR_FENCED or CLUSTER_AUTHORIZATION_FAILED
 */
export async function abortTransaction(
  context: AdminContext,
  transaction: TransactionToAbort,
  options: CallOptions = {},
): Promise<void> {
  const { topic, partition } = transaction;
  const producer =
    'startOffset' in transaction
      ? await findProducerByStartOffset(context, transaction, options)
      : transaction;
  const marker = newWritableTxnMarker({
    producerId: producer.producerId,
    producerEpoch: producer.producerEpoch,
    // The coordinator epoch is -1 if no marker was ever written for the producer. We send 0 in that case, as
    // kafka-transactions.sh does.
    coordinatorEpoch: Math.max(producer.coordinatorEpoch, 0),
    transactionResult: false,
    topics: [{ name: topic, partitionIndexes: [partition] }],
  });
  const results = await executeBatch<TopicPartition, void>(
    context,
    {
      description: 'aborting a transaction',
      items: [{ topic, partition }],
      route: routeToLeaders(context, (item) => item),
      send: async (target, _, requestOptions) => {
        const response = await context.request(
          target,
          writeTxnMarkersApi,
          newWriteTxnMarkersRequest({ markers: [marker] }),
          requestOptions,
        );
        const errorCode =
          response.message.markers[0]?.topics[0]?.partitions[0]?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
        return [errorCode === 0 ? { value: undefined } : { errorCode }];
      },
      errorDetails: (item) => item,
    },
    options,
  );
  results.orThrow();
}

async function findProducerByStartOffset(
  context: AdminContext,
  { topic, partition, startOffset }: TopicPartition & { readonly startOffset: number },
  options: CallOptions,
): Promise<{
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
}> {
  const producers = await describeProducers(context)({ topic, partition }, options);
  const found = producers.find(({ transactionStart }) => transactionStart === startOffset);
  if (found !== undefined) return found;
  throw clientError('INVALID_ARGUMENT', `no open transaction starts at offset ${startOffset}`, {
    topic,
    partition,
  });
}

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

/** DescribeTransactions (KIP-664, Kafka 3.0). */
const describeTransactionsApi = {
  request: describeTransactionsRequest,
  response: describeTransactionsResponse,
};

/**
 * Creates the `admin.transactions.describe` method.
 *
 * Per-ID errors: TRANSACTIONAL_ID_NOT_FOUND, TRANSACTIONAL_ID_AUTHORIZATION_FAILED.
 */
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
          if (errorCode === ErrorCode.NOT_COORDINATOR)
            context.cluster.invalidateCoordinator('transaction', id);
        },
        send: async (target, batch, requestOptions) => {
          const message = newDescribeTransactionsRequest({ transactionalIds: [...batch] });
          const response = (await context.request(target, describeTransactionsApi, message, requestOptions))
            .message;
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
 * Sends ListTransactions (Kafka 3.0) to every broker, because each reports only the transactional IDs that it
 * coordinates.
 *
 * @throws KafkaError INVALID_ARGUMENT if `states` contains an unknown state, or INVALID_REGULAR_EXPRESSION.
 *   Also throws if any broker does not respond in time, because the list would be incomplete.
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
    async (broker, requestOptions) => {
      const message = newListTransactionsRequest({
        stateFilters: [...(options.states ?? [])],
        producerIdFilters: [...(options.producerIds ?? [])],
        ...(options.runningLongerThan === undefined ? {} : { durationFilter: options.runningLongerThan }),
        ...(options.pattern === undefined ? {} : { transactionalIdPattern: options.pattern }),
      });
      const response = (
        await context.request(broker, listTransactionsApi, message, { ...requestOptions, minVersion })
      ).message;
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

/**
 * A transaction that is open in a partition, but that no coordinator tracks for that partition (KIP-664). It
 * blocks the partition's read_committed consumers.
 */
export interface HangingTransaction extends TopicPartition {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly coordinatorEpoch: number;
  readonly startOffset: number;
  /** The timestamp of the last record of the producer in this partition, in ms since the Unix epoch. */
  readonly lastTimestamp: number;
}

export interface FindHangingOptions extends CallOptions {
  /** The topics to check. Defaults to all. */
  readonly topics?: readonly string[];
  /**
   * Checks only transactions whose last record is older than this many milliseconds. Defaults to 20 minutes,
   * which is Kafka's default maximum transaction timeout of 15 minutes plus a margin. With 0, it checks all
   * of them, even those whose producer has set a timestamp in the future.
   */
  readonly olderThan?: number;
}

const DEFAULT_HANGING_AGE_MS = 20 * 60_000;

export async function findHanging(
  context: AdminContext,
  options: FindHangingOptions = {},
): Promise<readonly HangingTransaction[]> {
  const { topics, olderThan = DEFAULT_HANGING_AGE_MS, ...call } = options;
  const topicMetadata =
    topics === undefined
      ? await context.cluster.allTopics(call)
      : [...(await context.cluster.topics(topics, call)).values()];
  const partitions = topicMetadata.flatMap(({ name, partitions: topicPartitions }) =>
    topicPartitions.map(({ partition }) => ({ topic: name, partition })),
  );
  const cutoff = olderThan === 0 ? Infinity : context.cluster.clock.now() - olderThan;
  const open: HangingTransaction[] = [];
  for (const { item, value, error } of await describeProducers(context)(partitions, call)) {
    if (error !== undefined && error.errorCode !== ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) throw error;
    for (const producer of value ?? []) {
      if (producer.transactionStart !== undefined && producer.lastTimestamp < cutoff) {
        open.push(toHangingTransaction(item, producer, producer.transactionStart));
      }
    }
  }
  if (open.length === 0) return [];
  const listed = await listTransactions(context, {
    ...call,
    producerIds: [...new Set(open.map(({ producerId }) => producerId))],
  });
  const described = await describeTransactions(context)(
    listed.map(({ transactionalId }) => transactionalId),
    call,
  );
  // TRANSACTIONAL_ID_NOT_FOUND means that the coordinator no longer tracks the transaction. After any other
  // error, we cannot determine whether the transaction is hanging, so the call fails.
  const failure = described.errors.find(
    ({ errorCode }) => errorCode !== ErrorCode.TRANSACTIONAL_ID_NOT_FOUND,
  );
  if (failure !== undefined) throw failure;
  const trackedByCoordinators = new Set(
    described.values.flatMap(({ producerId, partitions: topicPartitions }) =>
      topicPartitions.map(({ topic, partition }) => `${producerId} ${partitionKey({ topic, partition })}`),
    ),
  );
  return open.filter(
    ({ producerId, topic, partition }) =>
      !trackedByCoordinators.has(`${producerId} ${partitionKey({ topic, partition })}`),
  );
}

function toHangingTransaction(
  partition: TopicPartition,
  producer: ActiveProducer,
  startOffset: number,
): HangingTransaction {
  const { producerId, producerEpoch, coordinatorEpoch, lastTimestamp } = producer;
  return { ...partition, producerId, producerEpoch, coordinatorEpoch, startOffset, lastTimestamp };
}
