// A uniform view of the groups of all four types, for ListGroups and monitoring.
import { CONNECT_ASSIGNOR } from '@moldau/protocol';
import { CONSUMER_PROTOCOL_TYPE } from './classic/classic-group.ts';
import type { GroupMetadataManager } from './group-metadata-manager.ts';
import type { GroupType } from './group-decision.ts';
import type { CommittedOffsets } from './offsets/committed-offsets.ts';
import { getShareGroupState } from './share/share-group.ts';
import { getStreamsGroupState } from './streams/streams-group.ts';

/** The states of each group type. */
export const GROUP_STATES: Readonly<Record<GroupType, readonly string[]>> = {
  classic: ['Empty', 'PreparingRebalance', 'CompletingRebalance', 'Stable'],
  consumer: ['Empty', 'Assigning', 'Reconciling', 'Stable'],
  share: ['Empty', 'Stable'],
  streams: ['Empty', 'NotReady', 'Assigning', 'Reconciling', 'Stable'],
};

export interface GroupSummary {
  readonly groupId: string;
  readonly type: GroupType;
  readonly protocolType: string;
  readonly state: string;
  readonly members: number;
  /** A live view of the group's committed offsets. Read it before yielding to the event loop. */
  readonly offsets: ReturnType<CommittedOffsets['forGroup']>;
  /** The topics that members subscribe to, but in which the group has no committed offset. */
  uncommittedTopics(): Iterable<string>;
}

/** Lists the groups of one shard. */
export function* summarizeGroups(shard: GroupMetadataManager): Generator<GroupSummary> {
  const summarize = (
    { groupId, members }: { readonly groupId: string; readonly members: { readonly size: number } },
    type: GroupType,
    protocolType: string,
    state: string,
    subscribed: () => Iterable<string> = () => [],
  ): GroupSummary => {
    return {
      groupId,
      type,
      protocolType,
      state,
      members: members.size,
      offsets: shard.offsets.forGroup(groupId),
      uncommittedTopics: () =>
        new Set(Iterator.from(subscribed()).filter((topic) => !shard.offsets.hasTopic(groupId, topic))),
    };
  };
  for (const group of shard.classicGroups())
    yield summarize(group, 'classic', group.protocolType ?? '', group.state, () =>
      group.protocolName === CONNECT_ASSIGNOR ? [] : (group.subscribedTopics ?? []),
    );
  for (const group of shard.consumerGroups.values())
    yield summarize(group, 'consumer', CONSUMER_PROTOCOL_TYPE, group.state, () => group.subscribedTopics());
  for (const group of shard.shareGroups.values())
    yield summarize(group, 'share', 'share', getShareGroupState(group));
  for (const group of shard.streamsGroups.values())
    yield summarize(group, 'streams', 'streams', getStreamsGroupState(group));
}
