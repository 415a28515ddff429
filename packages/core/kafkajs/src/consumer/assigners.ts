// Adapts KafkaJS partition assigners to the client's assignors. The group leader runs the first assigner that
// all members support.
//
// - `PartitionAssigners.roundRobin` maps to the client's built-in "RoundRobinAssigner". It has the same name
//   and wire format, so members of both libraries can share a group.
// - Any other assigner is wrapped as a custom assignor and called with KafkaJS's arguments and encoding.
//
// Invariant: a member is assigned only partitions of topics that it subscribed to.

import type { Kafka as Client, CustomAssignor, TopicPartition } from '@moldau/client';

import { AssignerProtocol, type Assignment } from './assigner-protocol.ts';
import type { Logger } from '../logger.ts';
import { toPartitionMetadata } from '../producer/send-messages.ts';
import type { PartitionMetadata } from '../producer/partitioners.ts';

export type { Assignment } from './assigner-protocol.ts';

export type GroupMember = { memberId: string; memberMetadata: Buffer };
export type GroupMemberAssignment = { memberId: string; memberAssignment: Buffer };
export type GroupState = { name: string; metadata: Buffer };

export type Assigner = {
  name: string;
  version: number;
  assign(group: { members: GroupMember[]; topics: string[] }): Promise<GroupMemberAssignment[]>;
  protocol(subscription: { topics: string[] }): GroupState;
};

/**
 * The cluster object that is passed to assigners. KafkaJS passes its entire internal cluster object. This
 * package provides only `findTopicPartitionMetadata(topic)`, which is what assigners need.
 */
// oxlint-disable-next-line typescript/no-explicit-any -- must accept KafkaJS's much larger Cluster type.
export type Cluster = any;

export type PartitionAssigner = (config: { cluster: Cluster; groupId: string; logger: Logger }) => Assigner;

/** The protocol name of KafkaJS's round-robin assigner in JoinGroup requests. */
export const ROUND_ROBIN = 'RoundRobinAssigner';

const { MemberMetadata, MemberAssignment } = AssignerProtocol;
const NO_USER_DATA = Buffer.alloc(0);

/**
 * The round-robin assigner. This implementation runs only if a custom assigner delegates to it. A consumer
 * that lists `PartitionAssigners.roundRobin` in its config uses the client's built-in assignor instead.
 */
const roundRobin: PartitionAssigner = ({ cluster }) => ({
  name: ROUND_ROBIN,
  version: 0,
  async assign({ members, topics }) {
    const assignments = members
      .map(({ memberId }) => ({ memberId, assignment: {} as Assignment }))
      .toSorted((a, b) => (a.memberId < b.memberId ? -1 : 1));
    const { findTopicPartitionMetadata } = cluster as { findTopicPartitionMetadata: FindPartitions };
    const allPartitions = topics.flatMap((topic) =>
      findTopicPartitionMetadata(topic).map(({ partitionId }) => ({ topic, partitionId })),
    );
    for (const [index, { topic, partitionId }] of allPartitions.entries())
      (assignments[index % assignments.length]!.assignment[topic] ??= []).push(partitionId);
    return assignments.map(({ memberId, assignment }) => ({
      memberId,
      memberAssignment: MemberAssignment.encode({ version: 0, assignment, userData: NO_USER_DATA }),
    }));
  },
  protocol({ topics }) {
    return {
      name: ROUND_ROBIN,
      metadata: MemberMetadata.encode({ version: 0, topics, userData: NO_USER_DATA }),
    };
  },
});

export const PartitionAssigners: { roundRobin: PartitionAssigner } = { roundRobin };

type FindPartitions = (topic: string) => PartitionMetadata[];

export interface AssignerDeps {
  readonly groupId: string;
  readonly logger: Logger;
  /** Returns the consumer's client. Valid only while the consumer is connected. */
  readonly client: () => Client;
  /** Returns the subscribed topics. */
  readonly topics: () => string[];
}

/** Converts KafkaJS assigners to the client's `assignors` option. */
export function toAssignors(
  assigners: readonly PartitionAssigner[] | undefined,
  deps: AssignerDeps,
): (typeof ROUND_ROBIN | CustomAssignor)[] {
  const findTopicPartitionMetadata: FindPartitions = (topic) => {
    const info = deps.client().cluster.image.topics.get(topic);
    return info === undefined ? [] : toPartitionMetadata(info);
  };
  const { groupId, logger } = deps;
  return (assigners ?? [roundRobin]).map((createAssigner) =>
    createAssigner === roundRobin
      ? ROUND_ROBIN
      : toCustomAssignor(createAssigner({ cluster: { findTopicPartitionMetadata }, groupId, logger }), deps),
  );
}

function toCustomAssignor(assigner: Assigner, deps: AssignerDeps): CustomAssignor {
  const { name, version } = assigner;
  return {
    name,
    /** The assigner's user data. It is computed again for every JoinGroup request, as in KafkaJS. */
    get userData(): Uint8Array {
      const { metadata } = assigner.protocol({ topics: deps.topics() });
      return MemberMetadata.decode(metadata)?.userData ?? NO_USER_DATA;
    },
    async assign(topics, members) {
      const assigned = await assigner.assign({
        topics: [...topics.keys()],
        members: members.map(({ memberId, topics: subscribed, userData }) => ({
          memberId,
          memberMetadata: MemberMetadata.encode({
            version,
            topics: [...subscribed],
            userData: Buffer.from(userData ?? NO_USER_DATA),
          }),
        })),
      });
      const subscribed = new Map(members.map((member) => [member.memberId, new Set(member.topics)]));
      return new Map(
        assigned.map(({ memberId, memberAssignment }) => [
          memberId,
          flattenAssignment(MemberAssignment.decode(memberAssignment)?.assignment ?? {}).filter(
            ({ topic }) => subscribed.get(memberId)?.has(topic) !== false,
          ),
        ]),
      );
    },
  };
}

const flattenAssignment = (assignment: Assignment): TopicPartition[] =>
  Object.entries(assignment).flatMap(([topic, partitions]) =>
    partitions.map((partition) => ({ topic, partition })),
  );

/** Groups partitions by topic, which is how KafkaJS reports an assignment. */
export function assignmentByTopic(
  partitions: Iterable<{ readonly topic: string; readonly partition: number }>,
): Assignment {
  const assignment: Assignment = {};
  for (const { topic, partition } of partitions) (assignment[topic] ??= []).push(partition);
  return assignment;
}
