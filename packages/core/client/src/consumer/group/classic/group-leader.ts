// The group leader's state for one generation: the members' subscriptions, and the partition counts on which
// the assignment was based. Only the leader detects partition changes and triggers a rebalance for them.

import assert from 'node:assert/strict';

import type { JoinGroupResponse } from '@moldau/protocol/messages/join-group';

import type {
  Assignor,
  GroupAssignment,
  GroupTopics,
  MemberSubscription,
  AsyncAssignor,
} from '../assignor/assignor.ts';
import type { TopicPartition } from '../../../record.ts';
import { decodeSubscription } from './subscription-codec.ts';

export class GroupLeader {
  readonly #members: readonly MemberSubscription[];
  /**
   * Set if the leader is a static member that has rejoined (KIP-814). The coordinator keeps the group's
   * existing assignment, and the leader only watches the topics.
   */
  readonly #skipAssignment: boolean;
  #assignedPartitionCounts: ReadonlyMap<string, number> | undefined;

  constructor(response: JoinGroupResponse) {
    this.#members = response.members.map(({ memberId, groupInstanceId, metadata }) =>
      decodeSubscription(memberId, groupInstanceId, metadata),
    );
    this.#skipAssignment = response.skipAssignment;
  }

  /** All topics that any member subscribes to. */
  get topics(): string[] {
    return [...new Set(this.#members.flatMap((member) => member.topics))].toSorted();
  }

  /**
   * Runs an asynchronous assignor. Returns undefined if the assignor is synchronous, or if the coordinator
   * asked the leader to skip the assignment.
   *
   * @throws KafkaError
   */
  async assignAsync(
    assignor: Assignor | AsyncAssignor,
    topics: GroupTopics,
  ): Promise<GroupAssignment | undefined> {
    return this.#skipAssignment || !('assignAsync' in assignor)
      ? undefined
      : await assignor.assignAsync(topics, this.#members);
  }

  /**
   * Returns the partitions to assign to each member, or an empty list if the coordinator asked the leader to
   * skip the assignment.
   * @param customAssignment the result of `assignAsync`
   */
  assign(
    assignor: Assignor | AsyncAssignor,
    topics: GroupTopics,
    customAssignment: GroupAssignment | undefined,
  ): [string, readonly TopicPartition[]][] {
    this.#assignedPartitionCounts = partitionCounts(topics);
    if (this.#skipAssignment) return [];
    if ('assign' in assignor) return [...assignor.assign(topics, this.#members)];
    assert(customAssignment !== undefined, 'an asynchronous assignor runs before assign()');
    return [...customAssignment];
  }

  /** Whether partitions or topics were added or removed since `assign()`. */
  topicsChanged(topics: GroupTopics): boolean {
    const before = this.#assignedPartitionCounts;
    if (before === undefined) return false;
    const after = partitionCounts(topics);
    return before.size !== after.size || [...after].some(([topic, size]) => before.get(topic) !== size);
  }
}

const partitionCounts = (topics: GroupTopics): ReadonlyMap<string, number> =>
  new Map([...topics].map(([topic, partitions]) => [topic, partitions.length]));
