// The decision and change types shared by all group types. A decision is the coordinator's result for one
// request or expired timer: the records to append, the in-memory changes to apply and the replies to send.
import type { Decision } from '../runtime/coordinator-runtime.ts';
import type { ClassicGroup } from './classic/classic-group.ts';
import type { ConsumerChange } from './consumer/consumer-group-store.ts';
import type { GroupCoordinatorConfig } from './group-coordinator-config.ts';
import type { MemoryGrowth } from './member-memory.ts';
import type { ModernGroupChange } from './modern-group.ts';
import type { ShareGroup, ShareGroupStore } from './share/share-group.ts';
import type { StreamsGroupStore } from './streams/streams-group-store.ts';
import type { StreamsGroup } from './streams/streams-group.ts';
import type { ClassicGroupTransition, SessionStart } from './classic/classic-group-transition.ts';
import type { TopicCatalog } from './topic-catalog.ts';

export type GroupType = 'classic' | 'consumer' | 'share' | 'streams';

/** A change to in-memory state for which no record is written to the log. */
export type GroupChange =
  | {
      readonly kind: 'group';
      readonly groupId: string;
      /** The group's new value, or undefined if it is unchanged. */
      readonly group: ClassicGroup | undefined;
      readonly sessions: readonly SessionStart[];
      readonly nowMs: number;
      /** True if all deadlines up to `nowMs` have been handled. */
      readonly deadlinesHandled: boolean;
    }
  | ConsumerChange
  | ({ readonly kind: 'share' } & ModernGroupChange<ShareGroup>)
  | ({ readonly kind: 'streams' } & ModernGroupChange<StreamsGroup>)
  | { readonly kind: 'offsets-checked'; readonly nextCheckMs: number };

export type GroupDecision = Decision<GroupChange>;

/**
 * The part of GroupMetadataManager that the decision functions of share and streams groups read. Those
 * functions cannot import the manager without an import cycle, because the manager calls them when timers
 * expire.
 */
export interface GroupStateView {
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  readonly shareGroups: ShareGroupStore;
  readonly streamsGroups: StreamsGroupStore;
  readonly groupCount: number;
  readonly availableStoredBytes: number;
  classicGroup(groupId: string): ClassicGroup | undefined;
  isModernGroup(groupId: string): boolean;
  hasMemoryFor(growth: MemoryGrowth): boolean;
}

/**
 * Converts the accumulated changes to a classic group (`transition`) to a decision. `before` is the group as
 * it was before those changes.
 */
export function toDecision(
  transition: ClassicGroupTransition,
  before: ClassicGroup | undefined,
  deadlinesHandled = false,
): GroupDecision {
  const { group, sessions, records, replies, context } = transition;
  const changed = group !== before;
  if (!changed && sessions.length === 0 && !deadlinesHandled) return { records, changes: [], replies };
  const change: GroupChange = {
    kind: 'group',
    groupId: group.groupId,
    group: changed ? group : undefined,
    sessions,
    nowMs: context.monotonicMs,
    deadlinesHandled,
  };
  return { records, changes: [change], replies };
}
