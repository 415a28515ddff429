// DescribeProducers (KIP-664, Kafka 2.8) returns the producer state of a partition.

import { ErrorCode } from '@moldau/protocol';
import {
  describeProducersRequest,
  describeProducersResponse,
  newDescribeProducersRequest,
} from '@moldau/protocol/generated/describe-producers.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, integerFrom, partitionKey } from '../core/arguments.ts';
import { askEach, type Route } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany } from '../core/results.ts';
import { toLeaders, unknownTopic } from '../core/routes.ts';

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

const api = { request: describeProducersRequest, response: describeProducersResponse };

export interface DescribeProducersOptions extends CallOptions {
  /** The ID of the broker whose replica to query. Defaults to the leader. */
  readonly broker?: number;
}

/**
 * Per-partition errors: UNKNOWN_TOPIC_OR_PARTITION, TOPIC_AUTHORIZATION_FAILED, and NOT_LEADER_OR_FOLLOWER if
 * `broker` has no replica of the partition.
 */
export function describeProducers(
  door: AdminDoor,
): OneOrMany<TopicPartition, readonly ActiveProducer[], DescribeProducersOptions> {
  return oneOrMany((partitions, options = {}) =>
    askEach<TopicPartition, readonly ActiveProducer[]>(
      door,
      {
        what: 'describing producers',
        items: partitions,
        route: options.broker === undefined ? toLeaders(door, (item) => item) : toBroker(options.broker),
        send: async (target, some, request) => {
          const topics = Array.from(
            groupBy(some, ({ topic }) => topic),
            ([name, those]) => ({
              name,
              partitionIndexes: those.map(({ partition }) => partition),
            }),
          );
          const answer = (await door.ask(target, api, newDescribeProducersRequest({ topics }), request))
            .message;
          const found = new Map(
            answer.topics.flatMap(({ name, partitions: answers }) =>
              answers.map((one) => [partitionKey(name, one.partitionIndex), one] as const),
            ),
          );
          return some.map(({ topic, partition }) => {
            const one = found.get(partitionKey(topic, partition));
            if (one?.errorCode === ErrorCode.UNKNOWN_TOPIC_OR_PARTITION) return unknownTopic(door, topic);
            if (one?.errorCode !== 0) {
              const errorCode = one?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
              // Do not retry if the caller chose the broker, because no other replica may be substituted.
              const again = options.broker === undefined ? false : 'never';
              return { errorCode, message: one?.errorMessage ?? null, again };
            }
            return {
              value: one.activeProducers.map((producer) => ({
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
        place: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    ),
  );
}

function toBroker(broker: number): (items: readonly TopicPartition[]) => Promise<Route[]> {
  const target = integerFrom(broker, 0, '`broker`');
  return (items) => Promise.resolve(items.map(() => ({ target })));
}
