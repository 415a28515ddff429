import type { DecisionContext } from '../../coordinator-shard.ts';
import type { TopicCatalog } from '../commit-partitions.ts';
import { decisionOf, type GroupDecision } from '../group-decision.ts';
import type { GroupSettings } from '../group-settings.ts';
import { noGroup, type ConsumerGroups } from './consumer-groups.ts';
import { fenceMembers } from './consumer-leave.ts';
import { ConsumerTransition } from './consumer-transition.ts';
import { downgrade } from './downgrade.ts';

interface ConsumerState {
  readonly settings: GroupSettings;
  readonly topics: TopicCatalog;
  readonly consumers: ConsumerGroups;
}

/** Removes the members. Downgrades the group if only classic members remain. */
export function decideWithout(
  transition: ConsumerTransition,
  gone: ReadonlySet<string>,
  answered?: unknown,
): GroupDecision {
  const classic = gone.size === 0 ? undefined : downgrade(transition, gone);
  if (classic !== undefined) {
    if (answered !== undefined) classic.reply(answered);
    return decisionOf(classic, undefined);
  }
  fenceMembers(transition, gone);
  if (answered !== undefined) transition.reply(answered);
  // Without a request, the cause is a timeout, so the expired timers have now been handled.
  return decided(transition, undefined, answered === undefined);
}

/** Removes the members whose timers have expired. */
export function expireMembers(
  state: ConsumerState,
  context: DecisionContext,
  groupId: string,
): GroupDecision {
  const transition = new ConsumerTransition(state.consumers.get(groupId) ?? noGroup(groupId), context, state);
  const gone = new Set<string>();
  for (const { memberId, kind } of state.consumers.timers.ended(groupId, context.monotonicMs)) {
    const member = transition.member(memberId);
    // A rollback may have undone the revocation that started the timer.
    if (member !== undefined && (kind !== 'revocation' || member.state === 'UNREVOKED')) gone.add(memberId);
  }
  return decideWithout(transition, gone);
}

/** Converts a finished transition to a decision. */
export function decided(
  { groupId, records, replies, timers, context }: ConsumerTransition,
  seen?: { readonly version: object; readonly groupEpoch: number },
  settled = false,
): GroupDecision {
  const change = {
    kind: 'consumer' as const,
    groupId,
    timers,
    nowMs: context.monotonicMs,
    settled,
    ...(seen === undefined ? {} : { seen }),
  };
  return { records, changes: [change], replies };
}
