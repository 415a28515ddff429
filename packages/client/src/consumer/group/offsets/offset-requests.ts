// Builds and parses OffsetCommit and OffsetFetch for all versions.

import { isZeroUuid, uuidToString } from '@moldau/protocol';
import {
  newOffsetCommitRequest,
  newOffsetCommitRequestPartition,
  newOffsetCommitRequestTopic,
  type OffsetCommitRequest,
  type OffsetCommitResponse,
} from '@moldau/protocol/generated/offset-commit.ts';
import {
  newOffsetFetchRequest,
  newOffsetFetchRequestGroup,
  newOffsetFetchRequestTopic,
  newOffsetFetchRequestTopics,
  type OffsetFetchRequest,
  type OffsetFetchResponse,
} from '@moldau/protocol/generated/offset-fetch.ts';

import { clientError } from '../../../errors/kafka-error.ts';
import type { TopicPartition } from '../../../record.ts';
import type { GroupMetadata, OffsetToCommit } from '../../membership.ts';
import { byTopicAndPartition, partitionsByTopic } from '../partition-set.ts';

/** From this version, both APIs identify topics by id. */
export const TOPIC_IDS_VERSION = 10;
const GROUP_LIST_VERSION = 8;
const REQUIRE_STABLE_VERSION = 7;

/** Topic ids by name. If one is missing, the request must use a version with names. */
export type TopicIds = ReadonlyMap<string, Uint8Array>;

/** A partition that has an error in the response. */
export interface FailedPartition extends TopicPartition {
  readonly errorCode: number;
}

export const hasAllTopicIds = (topics: Iterable<string>, ids: TopicIds): boolean =>
  [...topics].every((topic) => {
    const id = ids.get(topic);
    return id !== undefined && !isZeroUuid(id);
  });

export function buildOffsetCommitRequest(
  member: GroupMetadata,
  offsets: readonly OffsetToCommit[],
  ids: TopicIds,
  version: number,
): OffsetCommitRequest {
  const byTopic = Map.groupBy(offsets.toSorted(byTopicAndPartition), ({ topic }) => topic);
  return newOffsetCommitRequest({
    groupId: member.groupId,
    generationIdOrMemberEpoch: member.generationId,
    memberId: member.memberId,
    groupInstanceId: version >= 7 ? member.groupInstanceId : null,
    topics: [...byTopic].map(([topic, partitions]) =>
      newOffsetCommitRequestTopic({
        ...(version >= TOPIC_IDS_VERSION ? { topicId: ids.get(topic)! } : { name: topic }),
        partitions: partitions.map(({ partition, offset, leaderEpoch, metadata }) =>
          newOffsetCommitRequestPartition({
            partitionIndex: partition,
            committedOffset: offset,
            committedLeaderEpoch: leaderEpoch,
            committedMetadata: metadata ?? '',
          }),
        ),
      }),
    ),
  });
}

/**
 * Returns the partitions whose commit failed.
 *
 * @throws KafkaError PROTOCOL_ERROR if the response omits a requested partition
 */
export function parseOffsetCommitResponse(
  response: OffsetCommitResponse,
  ids: TopicIds,
  requested: readonly TopicPartition[],
): FailedPartition[] {
  const names = namesById(ids);
  const returned = response.topics.flatMap(({ name, topicId, partitions }) =>
    partitions.map(({ partitionIndex, errorCode }) => ({
      topic: names.get(uuidToString(topicId)) ?? name,
      partition: partitionIndex,
      errorCode,
    })),
  );
  checkAllReturned(requested, returned);
  return returned.filter(({ errorCode }) => errorCode !== 0);
}

/** @param member the member whose epoch the coordinator should validate (KIP-848), if any */
export function buildOffsetFetchRequest(
  groupId: string,
  member: GroupMetadata | undefined,
  partitions: readonly TopicPartition[],
  ids: TopicIds,
  version: number,
): OffsetFetchRequest {
  const topics = partitionsByTopic(partitions);
  const requireStable = version >= REQUIRE_STABLE_VERSION;
  if (version < GROUP_LIST_VERSION) {
    return newOffsetFetchRequest({
      groupId,
      topics: topics.map(({ topic, partitions: indexes }) =>
        newOffsetFetchRequestTopic({ name: topic, partitionIndexes: indexes }),
      ),
      requireStable,
    });
  }
  return newOffsetFetchRequest({
    requireStable,
    groups: [
      newOffsetFetchRequestGroup({
        groupId,
        memberId: member?.memberId ?? null,
        memberEpoch: member?.generationId ?? -1,
        topics: topics.map(({ topic, partitions: indexes }) =>
          newOffsetFetchRequestTopics({
            ...(version >= TOPIC_IDS_VERSION ? { topicId: ids.get(topic)! } : { name: topic }),
            partitionIndexes: indexes,
          }),
        ),
      }),
    ],
  });
}

export interface FetchedOffsets {
  /** The group-level error code. */
  readonly errorCode: number;
  readonly offsets: readonly OffsetToCommit[];
  readonly failed: readonly FailedPartition[];
}

/**
 * Parses an OffsetFetch response.
 *
 * @throws KafkaError PROTOCOL_ERROR if it omits a requested partition. Treating that as "no committed offset"
 *   would skip or reprocess records.
 */
export function parseOffsetFetchResponse(
  response: OffsetFetchResponse,
  ids: TopicIds,
  requested: readonly TopicPartition[],
): FetchedOffsets {
  const names = namesById(ids);
  const [group] = response.groups;
  const topics =
    group === undefined
      ? response.topics
      : group.topics.map(({ name, topicId, partitions }) => ({
          name: names.get(uuidToString(topicId)) ?? name,
          partitions,
        }));
  const offsets: OffsetToCommit[] = [];
  const failed: FailedPartition[] = [];
  const returned: TopicPartition[] = [];
  for (const { name, partitions } of topics) {
    for (const { partitionIndex, committedOffset, committedLeaderEpoch, metadata, errorCode } of partitions) {
      const at = { topic: name, partition: partitionIndex };
      returned.push(at);
      if (errorCode !== 0) failed.push({ ...at, errorCode });
      else if (committedOffset >= 0) {
        offsets.push({
          ...at,
          offset: committedOffset,
          leaderEpoch: committedLeaderEpoch,
          metadata: metadata ?? '',
        });
      }
    }
  }
  const errorCode = group?.errorCode ?? response.errorCode;
  if (errorCode === 0) checkAllReturned(requested, returned);
  return { errorCode, offsets, failed };
}

function checkAllReturned(requested: readonly TopicPartition[], returned: readonly TopicPartition[]): void {
  const mentioned = new Set(returned.map(({ topic, partition }) => `${partition} ${topic}`));
  for (const { topic, partition } of requested) {
    if (mentioned.has(`${partition} ${topic}`)) continue;
    throw clientError('PROTOCOL_ERROR', 'the coordinator\'s response omits the partition', {
      topic,
      partition,
    });
  }
}

const namesById = (ids: TopicIds): ReadonlyMap<string, string> =>
  new Map([...ids].filter(([, id]) => !isZeroUuid(id)).map(([name, id]) => [uuidToString(id), name]));
