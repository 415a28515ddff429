import type { DecisionContext } from '../../coordinator-shard.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { toDecision, type GroupDecision } from '../group-decision.ts';
import type { GroupCoordinatorConfig } from '../group-settings.ts';
import { placeholderGroup, type ConsumerGroupStore } from './consumer-groups.ts';
import { fenceMembers } from './consumer-leave.ts';
import { ConsumerGroupTransition } from './consumer-transition.ts';
import { downgrade } from './downgrade.ts';

interface ConsumerState {
  readonly config: GroupCoordinatorConfig;
  readonly topics: TopicCatalog;
  readonly consumerGroups: ConsumerGroupStore;
}

/** Removes the members. Downgrades the group if only classic members remain. */
export function decideRemoval(
  transition: ConsumerGroupTransition,
  removed: ReadonlySet<string>,
  response?: unknown,
): GroupDecision {
  const classic = removed.size === 0 ? undefined : downgrade(transition, removed);
  if (classic !== undefined) {
    if (response !== undefined) classic.reply(response);
    return toDecision(classic, undefined);
  }
  fenceMembers(transition, removed);
  if (response !== undefined) transition.reply(response);
  // Without a request, the cause is a timeout, so the expired timers have now been handled.
  return toConsumerDecision(transition, undefined, response === undefined);
}

/** Removes the members whose timers have expired. */
export function expireMembers(
  state: ConsumerState,
  context: DecisionContext,
  groupId: string,
): GroupDecision {
  const transition = new ConsumerGroupTransition(state.consumerGroups.get(groupId) ?? placeholderGroup(groupId), context, state);
  const removed = new Set<string>();
  for (const { memberId, kind } of state.consumerGroups.timers.expired(groupId, context.monotonicMs)) {
    const member = transition.member(memberId);
    // A rollback may have undone the revocation that started the timer.
    if (member !== undefined && (kind !== 'revocation' || member.state === 'UNREVOKED')) removed.add(memberId);
  }
  return decideRemoval(transition, removed);
}

/** Converts a finished transition to a decision. */
export function toConsumerDecision(
  { groupId, records, replies, timers, context }: ConsumerGroupTransition,
  checkedMetadata?: { readonly version: object; readonly groupEpoch: number },
  deadlinesHandled = false,
): GroupDecision {
  const change = {
    kind: 'consumer' as const,
    groupId,
    timers,
    nowMs: context.monotonicMs,
    deadlinesHandled,
    ...(checkedMetadata === undefined ? {} : { checkedMetadata }),
  };
  return { records, changes: [change], replies };
}
