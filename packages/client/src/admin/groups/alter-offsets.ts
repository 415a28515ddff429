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
import { groupBy, requireInteger, requireNonEmpty, partitionKey } from '../core/arguments.ts';
import { executeBatch } from '../core/ask-each.ts';
import type { CallOptions } from '../core/call-options.ts';
import type { AdminContext } from '../core/door.ts';
import type { Results } from '../core/results.ts';

export interface OffsetToSet extends TopicPartition {
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch of the last record read. Defaults to -1 (unknown). */
  readonly leaderEpoch?: number;
  readonly metadata?: string;
}

const offsetCommitApi = { request: offsetCommitRequest, response: offsetCommitResponse };
/** The last version that uses topic names instead of topic IDs. */
const COMMIT_BY_NAME_MAX_VERSION = 9;
const GROUP_NOT_EMPTY_HINT = 'Offsets can be set only while the group has no members. Stop its consumers first.';

/**
 * The errors that a non-member gets while the group has members. Older brokers return REBALANCE_IN_PROGRESS
 * while members are joining.
 */
const GROUP_NOT_EMPTY_CODES: ReadonlySet<number | undefined> = new Set([
  ErrorCode.UNKNOWN_MEMBER_ID,
  ErrorCode.REBALANCE_IN_PROGRESS,
]);

export async function alterOffsets(
  context: AdminContext,
  group: string,
  offsets: readonly OffsetToSet[],
  options: CallOptions = {},
): Promise<Results<TopicPartition, void>> {
  const key = requireNonEmpty(group, 'a group id');
  for (const { partition, offset } of offsets) {
    requireInteger(partition, 0, '`partition`');
    requireInteger(offset, 0, '`offset`');
  }
  const codes = new Map<string, number>();
  const results = await executeBatch<OffsetToSet, void>(
    context,
    {
      description: `setting offsets of group ${key}`,
      items: offsets,
      route: (batch) => Promise.resolve(batch.map(() => ({ target: { coordinator: 'group', key } }))),
      onRetry: (_, errorCode) => {
        if (errorCode === ErrorCode.NOT_COORDINATOR) context.cluster.invalidateCoordinator('group', key);
      },
      send: async (target, batch, request) => {
        const topics = Array.from(
          groupBy(batch, ({ topic }) => topic),
          ([name, entries]) =>
            newOffsetCommitRequestTopic({
              name,
              partitions: entries.map(({ partition, offset, leaderEpoch, metadata }) =>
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
        const response = await context.request(target, offsetCommitApi, message, { ...request, maxVersion: COMMIT_BY_NAME_MAX_VERSION });
        for (const { name, partitions } of response.message.topics) {
          for (const { partitionIndex, errorCode } of partitions)
            codes.set(partitionKey(name, partitionIndex), errorCode);
        }
        return batch.map(({ topic, partition }) => {
          const errorCode = codes.get(partitionKey(topic, partition)) ?? ErrorCode.UNKNOWN_SERVER_ERROR;
          return errorCode === 0 ? { value: undefined } : { errorCode };
        });
      },
      errorDetails: ({ topic, partition }) => ({
        topic,
        partition,
        group: key,
        hint: GROUP_NOT_EMPTY_CODES.has(codes.get(partitionKey(topic, partition))) ? GROUP_NOT_EMPTY_HINT : undefined,
      }),
    },
    options,
  );
  return results.mapItems(({ topic, partition }) => ({ topic, partition }));
}
