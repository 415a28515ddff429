import type { UndoLog } from '../../undo-log.ts';
import { partitionBytes } from '../consumer/consumer-memory.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { MemberGroups } from '../member-groups.ts';
import { textBytes } from '../member-memory.ts';
import type { ShareGroup, ShareMember } from './share-group.ts';
import { SHARE_GROUP_FORMAT } from './share-group-records.ts';

/** The coordinator's `group.share.*` config. */
export interface ShareGroupSettings {
  readonly maxSize: number;
  /** Returns a group's current config, including its `GROUP` config overrides. */
  of(groupId: string): {
    readonly sessionTimeoutMs: number;
    readonly heartbeatIntervalMs: number;
    readonly assignmentIntervalMs: number;
  };
}

export const DEFAULT_SHARE_GROUP_SETTINGS: ShareGroupSettings = {
  maxSize: 200,
  of: () => ({ sessionTimeoutMs: 45_000, heartbeatIntervalMs: 5_000, assignmentIntervalMs: 1_000 }),
};

const MEMBER_BYTES = 2000;
const PARTITION_BYTES = 60;

export type ShareGroups = MemberGroups<ShareMember, ShareGroup>;

export const newShareGroups = (undo: UndoLog): ShareGroups =>
  new MemberGroups(undo, SHARE_GROUP_FORMAT, ({ members, targets, initialized, initializing }) => {
    let partitions = 0;
    for (const topics of [initialized, initializing])
      for (const topic of topics.values()) partitions += topic.partitions.size;
    let bytes = members.size * MEMBER_BYTES + partitions * PARTITION_BYTES;
    for (const member of members.values())
      bytes +=
        textBytes(member) + partitionBytes(member.assigned) + partitionBytes(targets.get(member.memberId));
    return bytes;
  });

/** Returns a function that creates the timers of a loaded or restored member. */
export const shareTimersOf =
  (settings: ShareGroupSettings) =>
  (groupId: string, { memberId }: ShareMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: settings.of(groupId).sessionTimeoutMs },
  ];
