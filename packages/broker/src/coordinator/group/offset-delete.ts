// Offset deletion. OffsetDelete removes the offsets of topics that the group does not subscribe to. Deleting
// a topic removes its offsets from all groups.
import type { ErrorName } from '@moldau/protocol/generated/errors.ts';
import type { CoordinatorRecord } from '../coordinator-log.ts';
import type { DecisionContext } from '../coordinator-shard.ts';
import type { OffsetAndMetadata } from './committed-offsets.ts';
import { CONSUMER_PROTOCOL_TYPE, isSubscribedTo } from './consumer-subscription.ts';
import { offsetTombstone } from './group-records.ts';
import { respondWith } from './group-state.ts';
import type { GroupDecision, GroupMetadataManager } from './group-state.ts';

export interface DeleteTopic {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** One error for the whole request, or one per topic. */
export type OffsetDeleteResult = ErrorName | readonly ErrorName[];

export function deleteOffsets(
  state: GroupMetadataManager,
  context: DecisionContext,
  groupId: string,
  topics: readonly DeleteTopic[],
): GroupDecision {
  const group = state.classicGroup(groupId);
  const modernGroup = state.offsetGroup(groupId);
  if (group === undefined && modernGroup === undefined)
    return respondWith(context, 'GROUP_ID_NOT_FOUND' satisfies OffsetDeleteResult);
  if (group !== undefined && group.state !== 'Empty' && group.protocolType !== CONSUMER_PROTOCOL_TYPE)
    return respondWith(context, 'NON_EMPTY_GROUP' satisfies OffsetDeleteResult);
  const records: CoordinatorRecord[] = [];
  const response = topics.map(({ topic, partitions }): ErrorName => {
    const inUse = group === undefined ? modernGroup?.isSubscribedTo(topic) : isSubscribedTo(group, topic);
    if (inUse === true) return 'GROUP_SUBSCRIBED_TO_TOPIC';
    for (const partition of partitions) {
      if (
        state.offsets.get(groupId, topic, partition) !== undefined ||
        state.pendingOffsets.has(groupId, topic, partition)
      )
        records.push(offsetTombstone(groupId, topic, partition));
    }
    return 'NONE';
  });
  return { records, changes: [], replies: [{ to: context.reply, response }] };
}

/** `id` is base64url. */
export interface DeletedTopic {
  readonly name: string;
  readonly id: string;
}

/**
 * Deletes every group's offsets for the deleted topics. Offsets of a new topic with the same name are
 * retained.
 */
export function deleteTopicOffsets(
  state: GroupMetadataManager,
  context: DecisionContext,
  topics: readonly DeletedTopic[],
): GroupDecision {
  const ids = new Map(topics.map(({ name, id }) => [name, id]));
  const isDeleted = (topic: string, { topicId }: OffsetAndMetadata): boolean =>
    ids.has(topic) && (topicId === undefined || topicId === ids.get(topic));
  const records: CoordinatorRecord[] = [];
  for (const groupId of new Set([...state.offsets.groupIds(), ...state.pendingOffsets.groupIds()])) {
    for (const { name } of topics) {
      const partitions = new Set<number>();
      for (const [partition, offset] of state.offsets.forTopic(groupId, name))
        if (isDeleted(name, offset)) partitions.add(partition);
      for (const { topic, partition, offset } of state.pendingOffsets.forGroup(groupId))
        if (topic === name && isDeleted(name, offset)) partitions.add(partition);
      for (const partition of partitions) records.push(offsetTombstone(groupId, name, partition));
    }
  }
  return { records, changes: [], replies: [{ to: context.reply, response: undefined }], splittable: true };
}
