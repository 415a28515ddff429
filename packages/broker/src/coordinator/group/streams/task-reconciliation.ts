// Moves one member of a streams group a step towards its target assignment.
//
// The steps are those of a consumer group (consumer/reconcile.ts). In addition, as in Kafka 4.4, a task changes
// its role in place, so that the member does not close and reopen the state store:
//
//   active -> standby    the member gets the standby task while it revokes the active one
//   standby -> active    the member keeps the standby task until it gets the active one
//
// Invariants: a task is active in at most one member. No two members of a process hold the same task.
import { isReconciledTo } from '../consumer/consumer-member.ts';
import {
  filterOwned,
  hasPartition,
  mergeOwned,
  NO_PARTITIONS,
  type OwnedPartitions,
  type TargetPartitions,
} from '../consumer/member-partitions.ts';
import { reconcile } from '../consumer/reconcile.ts';
import type { StreamsGroup, StreamsMember } from './streams-group.ts';
import { readTaskKey, taskKey, type TaskRole } from './tasks.ts';

const inRole = (role: TaskRole, key: string): string => taskKey(role, readTaskKey(key).subtopologyId);

/**
 * @param stored the group before this heartbeat, which shows the tasks that members hold
 * @param reported the tasks that the member reports as owned, if the request includes them
 * @param isDelayed true during the initial rebalance delay, when no tasks are assigned
 */
export function reconcileTasks(
  stored: StreamsGroup,
  { assignmentEpoch, targets }: StreamsGroup,
  member: StreamsMember,
  reported: TargetPartitions | undefined,
  isDelayed: boolean,
): StreamsMember {
  if (isReconciledTo(member, assignmentEpoch)) return member;
  const target = isDelayed ? NO_PARTITIONS : (targets.get(member.memberId) ?? NO_PARTITIONS);
  const isTaken = takenTasks(stored, member);
  const changesRole = (from: TaskRole, to: TaskRole) => (key: string, partition: number) =>
    readTaskKey(key).role === from && hasPartition(target, inRole(to, key), partition);
  const isPromoted = changesRole('standby', 'active');
  const isDemoted = changesRole('active', 'standby');

  const current = { ...member, assigned: filterOwned(member.assigned, (key, partitionId) => !isPromoted(key, partitionId)) };
  const next = reconcile(current, {
    assignmentEpoch,
    target,
    subscribes: () => true,
    subscriptionChanged: false,
    isTaken,
    reported,
    ...(member.state === 'UNREVOKED' ? { revokingEpoch: member.memberEpoch + 1 } : {}),
  });
  if (next === current) return member;

  const awaitingPromotion = filterOwned(
    member.assigned,
    (key, partitionId) => isPromoted(key, partitionId) && !hasPartition(next.assigned, inRole('active', key), partitionId),
  );
  const demoted: OwnedPartitions = new Map(
    [
      ...filterOwned(next.revoking, (key, partitionId) => isDemoted(key, partitionId) && !isTaken(inRole('standby', key), partitionId)),
    ].map(([key, partitions]) => [inRole('standby', key), partitions]),
  );
  return { ...next, assigned: mergeOwned(mergeOwned(next.assigned, awaitingPromotion), demoted) };
}

/**
 * Returns whether the member must wait for a task: the task is active anywhere, or the member's process holds it
 * in any role. The member's own assigned tasks do not block their other roles.
 */
function takenTasks(
  { members }: StreamsGroup,
  self: StreamsMember,
): (key: string, partition: number) => boolean {
  const taken = new Map<string, Set<number>>();
  const markTaken = (key: string, partitions: Iterable<number>): void => {
    const all = taken.get(key) ?? new Set();
    for (const partition of partitions) all.add(partition);
    taken.set(key, all);
  };
  for (const { memberId, processId, assigned, revoking } of members.values())
    for (const owned of memberId === self.memberId ? [revoking] : [assigned, revoking])
      for (const [key, partitions] of owned) {
        if (processId === self.processId)
          for (const role of ['active', 'standby', 'warmup'] as const)
            markTaken(inRole(role, key), partitions.keys());
        else if (readTaskKey(key).role === 'active') markTaken(key, partitions.keys());
      }
  return (key, partition) => hasPartition(taken, key, partition);
}
