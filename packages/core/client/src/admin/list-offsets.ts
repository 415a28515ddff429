// The `admin.offsets` API. It groups the partitions by leader and sends ListOffsets to each leader.

import { partitionKey } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import {
  listOffsetsRequest,
  listOffsetsResponse,
  newListOffsetsPartition,
  newListOffsetsRequest,
} from '@moldau/protocol/messages/list-offsets';
import { clientError } from '../errors/kafka-error.ts';
import type { TopicPartition } from '../record.ts';
import type { AdminContext } from './core/admin-context.ts';
import { groupBy, requireInteger, topicName, type TopicName } from './core/arguments.ts';
import type { CallOptions } from './core/call-options.ts';
import { executeBatch, routeToLeaders } from './core/executor.ts';
import { oneOrMany, type OneOrMany } from './core/results.ts';

/**
 * The offset to look up.
 *
 * - `earliest`: the log start offset.
 * - `latest`: the high watermark, or the last stable offset with `isolation: 'read_committed'`.
 * - `max-timestamp`: the record with the highest timestamp (KIP-734, Kafka 3.0).
 * - `earliest-local`: the first offset on the local disk of the broker (KIP-405, Kafka 3.6).
 * - `latest-tiered`: the last offset in remote storage (KIP-1005, Kafka 3.9).
 * - `earliest-pending-upload`: the first offset not yet in remote storage (KIP-1023, Kafka 4.2).
 * - `{ time }`: the first record at or after this time (a Date or ms since the Unix epoch).
 */
export type OffsetLookup =
  | 'earliest'
  | 'latest'
  | 'max-timestamp'
  | 'earliest-local'
  | 'latest-tiered'
  | 'earliest-pending-upload'
  | { readonly time: number | Date };

export interface OffsetSpec {
  readonly topic: TopicName;
  readonly partition: number;
  readonly at: OffsetLookup;
}

export interface ListOffsetsResult {
  /** The offset, or -1 if no record matches, for example for a time after the last record. */
  readonly offset: number;
  /** The timestamp of the record in ms since the Unix epoch, or -1 if there is none. */
  readonly timestamp: number;
  /** The leader epoch, or -1 if it is unknown. */
  readonly leaderEpoch: number;
}

export interface ListOffsetsOptions extends CallOptions {
  /**
   * Determines `latest`: the high watermark for `read_uncommitted` (the default), or the last stable offset
   * for `read_committed`.
   */
  readonly isolation?: 'read_committed' | 'read_uncommitted';
}

const SPECIAL_TIMESTAMPS = {
  latest: { timestamp: -1, minVersion: 0 },
  earliest: { timestamp: -2, minVersion: 0 },
  'max-timestamp': { timestamp: -3, minVersion: 7 },
  'earliest-local': { timestamp: -4, minVersion: 8 },
  'latest-tiered': { timestamp: -5, minVersion: 9 },
  'earliest-pending-upload': { timestamp: -6, minVersion: 11 },
} as const;

const listOffsetsApi = { request: listOffsetsRequest, response: listOffsetsResponse };

/**
 * Creates the `admin.offsets.list` method.
 *
 * Per-partition errors: UNKNOWN_TOPIC_OR_PARTITION, LEADER_NOT_AVAILABLE, TOPIC_AUTHORIZATION_FAILED,
 * UNSUPPORTED_FOR_MESSAGE_FORMAT.
 */
export function listOffsets(
  context: AdminContext,
): OneOrMany<OffsetSpec, ListOffsetsResult, ListOffsetsOptions, TopicPartition> {
  return oneOrMany(async (specs, options = {}) => {
    const items = specs.map(({ topic, partition, at }) => ({
      topic: topicName(topic),
      partition: requireInteger(partition, 0, '`partition`'),
      ...toTimestamp(at),
    }));
    const isolationLevel = options.isolation === 'read_committed' ? 1 : 0;
    // Use the highest minimum version of any item for all requests, so that the entire call fails if a broker
    // is too old for one item.
    const minVersion = Math.max(0, ...items.map((item) => item.minVersion), isolationLevel * 2);
    const results = await executeBatch(
      context,
      {
        description: 'listing offsets',
        items,
        route: routeToLeaders(context, (item) => item),
        send: async (target, batch, requestOptions) => {
          // The caller can list a partition twice, but a ListOffsets request must not contain duplicates.
          const rounds = distinctRounds(batch);
          const responses = new Map<number, ListOffsetsResult | { errorCode: number; retry?: boolean }>();
          for (const round of rounds) {
            const topics = Array.from(
              groupBy(round, ({ item }) => item.topic),
              ([name, entries]) => ({
                name,
                partitions: entries.map(({ item }) =>
                  newListOffsetsPartition({ partitionIndex: item.partition, timestamp: item.timestamp }),
                ),
              }),
            );
            const message = newListOffsetsRequest({
              replicaId: -1,
              isolationLevel,
              topics,
              timeoutMs: requestOptions.timeout,
            });
            const response = await context.request(target, listOffsetsApi, message, {
              ...requestOptions,
              minVersion,
            });
            const found = new Map(
              response.message.topics.flatMap(({ name, partitions }) =>
                partitions.map(
                  (partition) =>
                    [partitionKey({ topic: name, partition: partition.partitionIndex }), partition] as const,
                ),
              ),
            );
            for (const { item, index } of round) {
              const response = found.get(partitionKey(item));
              if (response === undefined) responses.set(index, { errorCode: ErrorCode.UNKNOWN_SERVER_ERROR });
              else if (response.errorCode === 0) responses.set(index, response);
              else responses.set(index, { errorCode: response.errorCode });
            }
          }
          return batch.map((_, index) => {
            const response = responses.get(index)!;
            if (!('offset' in response)) return response;
            const { offset, timestamp, leaderEpoch } = response;
            return { value: { offset, timestamp, leaderEpoch } };
          });
        },
        errorDetails: ({ topic, partition }) => ({ topic, partition }),
      },
      options,
    );
    return results.mapItems(({ topic, partition }) => ({ topic, partition }));
  });
}

function toTimestamp(at: OffsetLookup): { readonly timestamp: number; readonly minVersion: number } {
  if (typeof at === 'object') {
    return {
      timestamp: requireInteger(Number(at.time), 0, '`time` (ms since the Unix epoch)'),
      minVersion: 0,
    };
  }
  const found = SPECIAL_TIMESTAMPS[at] as
    | (typeof SPECIAL_TIMESTAMPS)[keyof typeof SPECIAL_TIMESTAMPS]
    | undefined;
  if (found === undefined) {
    throw clientError(
      'INVALID_ARGUMENT',
      `\`at\` must be one of ${Object.keys(SPECIAL_TIMESTAMPS).join(', ')} or { time }`,
    );
  }
  return found;
}

interface Indexed<Item> {
  readonly item: Item;
  readonly index: number;
}

/**
 * Splits the items into rounds, each of which is sent as one request. A partition occurs at most once in a
 * round.
 */
function distinctRounds<Item extends TopicPartition>(items: readonly Item[]): Indexed<Item>[][] {
  const rounds: Indexed<Item>[][] = [];
  const seen = new Map<string, number>();
  for (const [index, item] of items.entries()) {
    const key = partitionKey(item);
    const round = seen.get(key) ?? 0;
    seen.set(key, round + 1);
    (rounds[round] ??= []).push({ item, index });
  }
  return rounds;
}
