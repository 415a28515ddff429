// The group coordinator's part in undeleting a topic. Every method rejects with a CoordinatorError if this
// broker does not coordinate the shard, or cannot store the change.
import type { Undeletion } from '../../metadata-image/deleted-topic.ts';
import { respondWith } from '../runtime/coordinator-runtime.ts';
import { isSubscribedTo } from './classic/classic-group.ts';
import { decideLeave } from './classic/classic-requests.ts';
import type { GroupShards } from './group-shards.ts';
import { offsetRecord } from './group-records.ts';
import { type CommittedOffsets, retainedName } from './offsets/committed-offsets.ts';
import type { DeletedTopic } from './offsets/offset-decisions.ts';
import { restoreOffsets } from './offsets/retained-offsets.ts';
import { decideInitialized } from './share/share-group-decisions.ts';

export class GroupUndeletions {
  readonly #shards: GroupShards;

  constructor(shards: GroupShards) {
    this.#shards = shards;
  }

  /** Lists the classic and consumer groups whose members subscribe to the topic. */
  listSubscribers(shard: number, topic: string): Promise<string[]> {
    return this.#shards.decideIn(shard, (state, context) => {
      const groups = [
        ...[...state.classicGroups()].filter((group) => isSubscribedTo(group, topic)),
        ...[...state.consumerGroups.values()].filter(({ groupId }) =>
          state.offsetGroup(groupId)!.isSubscribedTo(topic),
        ),
      ];
      return respondWith(
        context,
        groups.flatMap(({ groupId, members }) => (members.size > 0 ? groupId : [])),
      );
    });
  }

  /** A rebalance is not enough, because a member keeps its position in a partition that it keeps. */
  async removeMembers(groupId: string): Promise<void> {
    await this.#shards.decide(groupId, (state, context) => {
      const group = state.consumerGroups.get(groupId) ?? state.classicGroup(groupId);
      const leaving = [...(group?.members.values() ?? [])].map(({ memberId }) => ({
        memberId,
        groupInstanceId: null,
      }));
      return decideLeave(state, context, groupId, leaving);
    });
  }

  /** Resolves to the ids of the shard's share groups, whose positions the share coordinator has. */
  restoreOffsets(shard: number, topic: string, undeletion: Undeletion): Promise<string[]> {
    return this.#shards.decideIn(shard, (state, context) => {
      const shareGroups = Array.from(state.shareGroups.values(), ({ groupId }) => groupId);
      const isDue = state.topics.isRegrouping?.(topic) === true;
      const records = isDue ? restoreOffsets(state.offsets, topic, undeletion, context.nowMs) : [];
      return { ...respondWith(context, shareGroups, records), splittable: true };
    });
  }

  /** Stores the offsets that a group has in `source` as those of a deleted topic. */
  retainOffsets(groupId: string, { name, id }: DeletedTopic, source: CommittedOffsets): Promise<void> {
    const records = [...source.forTopic(groupId, name)]
      .filter(([, { topicId = id }]) => topicId === id)
      .map(([partition, offset]) =>
        offsetRecord(groupId, retainedName(name, id), partition, { ...offset, topicId: id }),
      );
    return this.#shards.decide(groupId, (state, context) => ({
      ...respondWith(context, undefined, state.shareGroups.get(groupId) === undefined ? records : []),
      splittable: true,
    }));
  }

  markInitialized(
    groupId: string,
    { name, id }: DeletedTopic,
    partitions: ReadonlySet<number>,
  ): Promise<void> {
    const topics = new Map([[id, { name, partitions }]]);
    return this.#shards.decide(groupId, (state, context) =>
      decideInitialized(state, context, groupId, topics),
    );
  }
}
