import type { CoordinatorRecord } from '../../coordinator-log.ts';
import type { ConsumerGroup } from './consumer-group.ts';
import { groupTombstoneOf, memberTombstoneOf, patternTombstone } from './consumer-records.ts';

/** Returns the tombstones for all records of a consumer group. */
export function consumerGroupTombstones({ groupId, members, patterns }: ConsumerGroup): CoordinatorRecord[] {
  const ofMembers = (kind: 'assignment' | 'target' | 'identity'): CoordinatorRecord[] =>
    [...members.keys()].map((memberId) => memberTombstoneOf(kind, groupId, memberId));
  return [
    ...ofMembers('assignment'),
    ...ofMembers('target'),
    groupTombstoneOf('target-epoch', groupId),
    ...ofMembers('identity'),
    ...[...patterns.keys()].map((pattern) => patternTombstone(groupId, pattern)),
    groupTombstoneOf('topics', groupId),
    groupTombstoneOf('epoch', groupId),
  ];
}
