// OffsetCommit from outside the group. Kafka allows it only while the group has no members.

import { ErrorCode } from '@moldau/protocol';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  offsetCommitRequest,
  offsetCommitResponse,
} from '@moldau/protocol/generated/offset-commit.ts';
import type { TopicPartition } from '../../record.ts';
import { groupBy, integerFrom, nonEmpty, partitionKey } from '../core/arguments.ts';
import { askEach } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminDoor } from '../core/door.ts';
import type { Results } from '../core/results.ts';

export interface OffsetToSet extends TopicPartition {
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch of the last record read. Defaults to -1 (unknown). */
  readonly leaderEpoch?: number;
  readonly metadata?: string;
}

const api = { request: offsetCommitRequest, response: offsetCommitResponse };
/** The last version that uses topic names instead of topic IDs. */
const NAMED = 9;
const HINT = 'Offsets can be set only while the group has no members. Stop its consumers first.';

/**
 * The errors that a non-member gets while the group has members. Older brokers return REBALANCE_IN_PROGRESS
 * while members are joining.
 */
const HAS_MEMBERS: ReadonlySet<number | undefined> = new Set([
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.REBALANCE_IN_PROGRESS,
]);

export async function alterOffsets(
  door: AdminDoor,
  group: string,
  offsets: readonly OffsetToSet[],
  options: CallOptions = {},
): Promise<Results<TopicPartition, void>> {
  const key = nonEmpty(group, 'a group id');
  for (const { partition, offset } of offsets) {
    integerFrom(partition, 0, '`partition`');
    integerFrom(offset, 0, '`offset`');
  }
  const codes = new Map<string, number>();
  const results = await askEach<OffsetToSet, void>(
    door,
    {
      what: `setting offsets of group ${key}`,
      items: offsets,
      route: (some) => Promise.resolve(some.map(() => ({ target: { coordinator: 'group', key } }))),
      moved: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) door.cluster.coordinatorMoved('group', key);
      },
      send: async (target, some, request) => {
        const topics = Array.from(
          groupBy(some, ({ topic }) => topic),
          ([name, those]) =>
            newOffsetCommitRequestTopic({
              name,
              partitions: those.map(({ partition, offset, leaderEpoch, metadata }) =>
                newOffsetCommitRequestPartition({
                  partitionIndex: partition,
                  committedOffset: offset,
                  committedLeaderEpoch: leaderEpoch ?? -1,
                  committedMetadata: metadata ?? '',
                }),
              ),
            }),
        );
        const message = newOffsetCommitRequest({
          groupId: key,
          generationIdOrMemberEpoch: -1,
          memberId: '',
          topics,
        });
        const answer = await door.ask(target, api, message, { ...request, maxVersion: NAMED });
        for (const { name, partitions } of answer.message.topics) {
          for (const { partitionIndex, errorCode } of partitions)
            codes.set(partitionKey(name, partitionIndex), errorCode);
        }
        return some.map(({ topic, partition }) => {
          const errorCode = codes.get(partitionKey(topic, partition)) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      place: ({ topic, partition }) => ({
        topic,
        partition,
        group: key,
        hint: HAS_MEMBERS.has(codes.get(partitionKey(topic, partition))) ? HINT : undefined,
      }),
    },
    options,
  );
  return results.mapItems(({ topic, partition }) => ({ topic, partition }));
}
