import type { CoordinatorRecord } from '../../coordinator-log.ts';
import type { ConsumerGroup } from './consumer-group.ts';
import { groupRecordTombstone, memberRecordTombstone, patternTombstone } from './consumer-records.ts';

/** Returns the tombstones for all records of a consumer group. */
export function consumerGroupTombstones({ groupId, members, patterns }: ConsumerGroup): CoordinatorRecord[] {
  const memberTombstones = (kind: 'assignment' | 'target' | 'identity'): CoordinatorRecord[] =>
    [...members.keys()].map((memberId) => memberRecordTombstone(kind, groupId, memberId));
  return [
    ...memberTombstones('assignment'),
    ...memberTombstones('target'),
    groupRecordTombstone('target-epoch', groupId),
    ...memberTombstones('identity'),
    ...[...patterns.keys()].map((pattern) => patternTombstone(groupId, pattern)),
    groupRecordTombstone('topics', groupId),
    groupRecordTombstone('epoch', groupId),
  ];
}
