// The `admin.shareGroups` API, which manages the start offsets of share groups (KIP-932). It does not expose
// in-flight records.

import { ErrorCode } from '@moldau/protocol';
import {
  alterShareGroupOffsetsRequest,
  alterShareGroupOffsetsResponse,
  newAlterShareGroupOffsetsRequest,
} from '@moldau/protocol/generated/alter-share-group-offsets.ts';
import {
  deleteShareGroupOffsetsRequest,
  deleteShareGroupOffsetsResponse,
  newDeleteShareGroupOffsetsRequest,
} from '@moldau/protocol/generated/delete-share-group-offsets.ts';
import {
  describeShareGroupOffsetsRequest,
  describeShareGroupOffsetsResponse,
  newDescribeShareGroupOffsetsRequest,
} from '@moldau/protocol/generated/describe-share-group-offsets.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, integerFrom, nonEmpty, partitionKey } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import { oneOrMany, type OneOrMany, type Results } from '../core/results.ts';
import { toCoordinators } from '../core/routes.ts';
import { movedGroup } from '../groups/moved-group.ts';

export interface ShareGroupOffset extends TopicPartition {
  /** The share partition start offset. All earlier records have been processed. */
  readonly startOffset: number;
  readonly leaderEpoch: number;
  /**
   * The number of unprocessed records from the start offset to the end. Undefined if it is unknown, and
   * before Kafka 4.2.
   */
  readonly lag: number | undefined;
}

export interface ShareGroupsAdmin {
  /**
   * Returns the start offset of each partition.
   *
   * Per-group errors: GROUP_ID_NOT_FOUND, GROUP_AUTHORIZATION_FAILED.
   */
  readonly offsets: OneOrMany<string, readonly ShareGroupOffset[], CallOptions>;
  /**
   * Sets the start offsets of an empty group.
   *
   * Per-partition errors: NON_EMPTY_GROUP, UNKNOWN_TOPIC_OR_PARTITION.
   */
  alterOffsets(
    group: string,
    offsets: readonly (TopicPartition & { readonly offset: number })[],
    options?: CallOptions,
  ): Promise<Results<TopicPartition, void>>;
  /** Deletes the offsets of the given topics from an empty group. */
  deleteOffsets(
    group: string,
    topics: readonly string[],
    options?: CallOptions,
  ): Promise<Results<string, void>>;
}

const describeApi = {
  request: describeShareGroupOffsetsRequest,
  response: describeShareGroupOffsetsResponse,
};
const alterApi = { request: alterShareGroupOffsetsRequest, response: alterShareGroupOffsetsResponse };
const deleteApi = { request: deleteShareGroupOffsetsRequest, response: deleteShareGroupOffsetsResponse };

export function shareGroupsAdmin(door: AdminDoor): ShareGroupsAdmin {
  return {
    offsets: describeOffsets(door),
    alterOffsets: (group, offsets, options) => alterOffsets(door, group, offsets, options ?? {}),
    deleteOffsets: (group, topics, options) => deleteOffsets(door, group, topics, options ?? {}),
  };
}

function describeOffsets(door: AdminDoor): ShareGroupsAdmin['offsets'] {
  return oneOrMany((groups, options = {}) =>
    askEach<string, readonly ShareGroupOffset[]>(
      door,
      {
        what: 'reading offsets of share groups',
        items: groups.map((group) => nonEmpty(group, 'a group id')),
        route: toCoordinators(door, 'group', (group) => group),
        moved: movedGroup(door),
        send: async (target, some, request) => {
          const message = newDescribeShareGroupOffsetsRequest({
            groups: some.map((groupId) => ({ groupId, topics: null })),
          });
          const answer = (await door.ask(target, describeApi, message, request)).message;
          return some.map((group) => {
            const found = answer.groups.find(({ groupId }) => groupId === group);
            if (found?.errorCode !== 0) {
              const errorCode = found?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR;
              return { errorCode, message: found?.errorMessage ?? null };
            }
            const offsets = found.topics.flatMap(({ topicName, partitions }) =>
              partitions
                .filter(({ errorCode, startOffset }) => errorCode === 0 && startOffset >= 0)
                .map((one) => ({
                  topic: topicName,
                  partition: one.partitionIndex,
                  startOffset: one.startOffset,
                  leaderEpoch: one.leaderEpoch,
                  lag: one.lag < 0 ? undefined : one.lag,
                })),
            );
            return { value: offsets };
          });
        },
        place: (group) => ({ group }),
      },
      options,
    ),
  );
}

async function alterOffsets(
  door: AdminDoor,
  group: string,
  offsets: readonly (TopicPartition & { readonly offset: number })[],
  options: CallOptions,
): Promise<Results<TopicPartition, void>> {
  const key = nonEmpty(group, 'a group id');
  const results = await askEach<(typeof offsets)[number], void>(
    door,
    {
      what: `setting offsets of share group ${key}`,
      items: offsets,
      route: (some) => Promise.resolve(some.map(() => ({ target: { coordinator: 'group', key } }))),
      moved: (_, errorCode) => movedGroup(door)(key, errorCode),
      send: async (target, some, request) => {
        const topics = Array.from(
          groupBy(some, ({ topic }) => topic),
          ([topicName, those]) => ({
            topicName,
            partitions: those.map(({ partition, offset }) => ({
              partitionIndex: partition,
              startOffset: integerFrom(offset, 0, '`offset`'),
            })),
          }),
        );
        const message = newAlterShareGroupOffsetsRequest({ groupId: key, topics });
        const answer = (await door.ask(target, alterApi, message, request)).message;
        if (answer.errorCode !== 0) {
          return some.map(() => ({ errorCode: answer.errorCode, message: answer.errorMessage }));
        }
        const found = new Map(
          answer.responses.flatMap(({ topicName, partitions }) =>
            partitions.map((one) => [partitionKey(topicName, one.partitionIndex), one] as const),
          ),
        );
        return some.map(({ topic, partition }) => {
          const one = found.get(partitionKey(topic, partition));
          if (one?.errorCode === 0) return { value: undefined };
          return {
            errorCode: one?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR,
            message: one?.errorMessage ?? null,
          };
        });
      },
      place: ({ topic, partition }) => ({ topic, partition, group: key }),
    },
    options,
  );
  return results.mapItems(({ topic, partition }) => ({ topic, partition }));
}

function deleteOffsets(
  door: AdminDoor,
  group: string,
  topics: readonly string[],
  options: CallOptions,
): Promise<Results<string, void>> {
  const key = nonEmpty(group, 'a group id');
  return askEach<string, void>(
    door,
    {
      what: `deleting offsets of share group ${key}`,
      items: topics,
      route: (some) => Promise.resolve(some.map(() => ({ target: { coordinator: 'group', key } }))),
      moved: (_, errorCode) => movedGroup(door)(key, errorCode),
      send: async (target, some, request) => {
        const message = newDeleteShareGroupOffsetsRequest({
          groupId: key,
          topics: some.map((topicName) => ({ topicName })),
        });
        const answer = (await door.ask(target, deleteApi, message, request)).message;
        if (answer.errorCode !== 0) {
          return some.map(() => ({ errorCode: answer.errorCode, message: answer.errorMessage }));
        }
        return some.map((topic) => {
          const one = answer.responses.find(({ topicName }) => topicName === topic);
          if (one?.errorCode === 0) return { value: undefined };
          return {
            errorCode: one?.errorCode ?? ErrorCode.UNKNOWN_SERVER_ERROR,
            message: one?.errorMessage ?? null,
          };
        });
      },
      place: (topic) => ({ topic, group: key }),
    },
    options,
  );
}
