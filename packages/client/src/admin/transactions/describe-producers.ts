// DescribeProducers (KIP-664, Kafka 2.8) returns the producer state of a partition.

import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
  newDescribeProducersRequest,
} from '@moldau/protocol/generated/describe-producers.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, requireInteger, partitionKey } from '../core/arguments.ts';
import { executeBatch, type Route } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { routeToLeaders, unknownTopic } from '../core/routes.ts';

export interface ActiveProducer {
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly lastSequence: number;
  /** The timestamp of the last record, in ms since the Unix epoch. */
  readonly lastTimestamp: number;
  /** -1 if the producer is not transactional. */
  readonly coordinatorEpoch: number;
  /** The first offset of the open transaction, or undefined if none is open. */
  readonly transactionStart: number | undefined;
}

const describeProducersApi = { request: describeProducersRequest, response: describeProducersResponse };

export interface DescribeProducersOptions extends CallOptions {
  /** The ID of the broker whose replica to query. Defaults to the leader. */
  readonly broker?: number;
}

/**
 * Per-partition errors: UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, and NOT_LEADER_OR_FOLLOWER if
 * `broker` has no replica of the partition.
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
        route: options.broker === undefined ? routeToLeaders(context, (item) => item) : routeToBroker(options.broker),
        send: async (target, batch, request) => {
          const topics = Array.from(
            groupBy(batch, ({ topic }) => topic),
            ([name, entries]) => ({
              name,
              partitionIndexes: entries.map(({ partition }) => partition),
            }),
          );
          const response = (await context.request(target, describeProducersApi, newDescribeProducersRequest({ topics }), request))
            .message;
          const found = new Map(
            response.topics.flatMap(({ name, partitions: responses }) =>
              responses.map((entry) => [partitionKey(name, entry.partitionIndex), entry] as const),
            ),
          );
          return batch.map(({ topic, partition }) => {
            const entry = found.get(partitionKey(topic, partition));
            if (entry?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return unknownTopic(context, topic);
            if (entry?.errorCode !== 0) {
              const errorCode = entry?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
              // Do not retry if the caller chose the broker, because no other replica may be substituted.
              const retry = options.broker === undefined ? false : 'never';
              return { errorCode, message: entry?.errorMessage ?? null, retry };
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
