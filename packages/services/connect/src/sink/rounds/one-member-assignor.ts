// Assigns all partitions of a sink to one member, because a transaction of the destination cannot span
// processes. The other members are standbys.
//
// Invariant: the member that has the partitions keeps them when others join or leave.

import type { CustomAssignor, TopicPartition } from '@moldau/client';

const ACTIVE = Uint8Array.of(1);
const STANDBY = Uint8Array.of(0);

/** Each consumer needs its own instance. */
export function createOneMemberAssignor(): CustomAssignor {
  let role: Uint8Array = STANDBY;
  return {
    name: 'moldau-one-member',
    get userData() {
      return role;
    },
    assign(topics, members) {
      const chosen = members.find(({ userData }) => userData?.[0] === ACTIVE[0]) ?? members[0]!;
      const partitions: TopicPartition[] = chosen.topics.flatMap((topic) =>
        Array.from({ length: topics.get(topic) ?? 0 }, (_, partition) => ({ topic, partition })),
      );
      return new Map([[chosen.memberId, Object.assign(partitions, { userData: ACTIVE })]]);
    },
    onAssignment(userData) {
      role = userData?.[0] === ACTIVE[0] ? ACTIVE : STANDBY;
    },
  };
}
