import type { UndoLog } from '../../undo-log.ts';
import { partitionBytes } from '../consumer/consumer-memory.ts';
import type { TimerStart } from '../consumer/member-timers.ts';
import { ModernGroupStore } from '../member-groups.ts';
import { textBytes } from '../member-memory.ts';
import type { ShareGroup, ShareMember } from './share-group.ts';
import { SHARE_GROUP_SERDE } from './share-group-records.ts';

/** The coordinator's `group.share.*` config. */
export interface ShareGroupCoordinatorConfig {
  readonly maxSize: number;
  /** Returns a group's current config, including its `GROUP` config overrides. */
  forGroup(groupId: string): {
    readonly sessionTimeoutMs: number;
    readonly heartbeatIntervalMs: number;
    readonly assignmentIntervalMs: number;
  };
}

export const DEFAULT_SHARE_GROUP_COORDINATOR_CONFIG: ShareGroupCoordinatorConfig = {
  maxSize: 200,
  forGroup: () => ({ sessionTimeoutMs: 45_000, heartbeatIntervalMs: 5_000, assignmentIntervalMs: 1_000 }),
};

const MEMBER_BYTES = 2000;
const PARTITION_BYTES = 60;

export type ShareGroupStore = ModernGroupStore<ShareMember, ShareGroup>;

export const newShareGroupStore = (undo: UndoLog): ShareGroupStore =>
  new ModernGroupStore(undo, SHARE_GROUP_SERDE, ({ members, targets, initialized, initializing }) => {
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
export const shareMemberTimers =
  (config: ShareGroupCoordinatorConfig) =>
  (groupId: string, { memberId }: ShareMember): readonly TimerStart[] => [
    { memberId, kind: 'session', timeoutMs: config.forGroup(groupId).sessionTimeoutMs },
  ];
