// The `sticky` task assignor of Kafka 4.4, which is the only assignor for streams groups.
//
// - An active task goes to its previous owner, or else to a previous standby, if that member is below its
//   quota. Otherwise it goes to the least loaded member.
// - A stateful task gets `streams.num.standby.replicas` standbys. Members that already have its state are
//   preferred in the same way.
//
// Invariants: every active task has exactly one member, and no process has the same task twice.
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import type { Subtopology } from './configured-topology.ts';
import { Workers, type AssignedRole, type Task, type Worker } from './task-workers.ts';
import { readTaskKey, taskKey, type TaskOffset } from './tasks.ts';

export interface AssignableMember {
  readonly memberId: string;
  readonly processId: string;
  /** The member's previous target assignment. */
  readonly current: TargetPartitions;
  /** State that the member has on disk, including that of tasks which it no longer runs. */
  readonly taskOffsets?: readonly TaskOffset[];
}

/**
 * @param standbyReplicas standbys per stateful task. Fewer are assigned if there are not enough processes.
 */
export function assignTasks(
  members: readonly AssignableMember[],
  subtopologies: ReadonlyMap<string, Subtopology>,
  standbyReplicas: number,
): Map<string, TargetPartitions> {
  const bySubtopologyId = tasksOf(subtopologies);
  const tasks = [...bySubtopologyId.values()].flat();
  const stateful = tasks.filter(({ subtopologyId }) => subtopologies.get(subtopologyId)?.isStateful === true);
  const workers = new Workers(members);
  noteHolders(members, workers, bySubtopologyId);
  rankByLocalState(members, workers, bySubtopologyId);
  const activeShares = new Shares(tasks.length, members.length);
  const shares = new Shares(tasks.length + stateful.length * standbyReplicas, members.length);

  let open = tasks.toSorted(byPartition);
  for (const role of ['active', 'standby'] as const)
    open = open.filter((task) => {
      const holder = leastLoaded(task.before[role]);
      if (holder === undefined || holder.count >= activeShares.each) return true;
      const count = workers.give(holder, task, 'active');
      activeShares.given(count);
      shares.given(count);
      return false;
    });
  for (const task of open.toSorted(bySubtopology)) shares.given(workers.giveToLeastLoaded(task, 'active'));

  const unfollowed: Task[] = [];
  for (const task of stateful.toSorted(byPartition).toReversed())
    for (let replica = 0; replica < standbyReplicas; replica++) {
      const holder = follower(task, 'active', shares) ?? follower(task, 'standby', shares);
      if (holder === undefined) unfollowed.push(task);
      else shares.given(workers.give(holder, task, 'standby'));
    }
  for (const task of unfollowed.toSorted(bySubtopology).toReversed())
    shares.given(workers.giveToLeastLoaded(task, 'standby'));
  return workers.targets();
}

/** Creates the tasks, keyed by sorted subtopology ID and indexed by partition. */
function tasksOf(subtopologies: ReadonlyMap<string, Subtopology>): ReadonlyMap<string, readonly Task[]> {
  const ids = [...subtopologies.keys()].toSorted();
  return new Map(
    ids.map((subtopologyId, rank) => {
      const keys = { active: taskKey('active', subtopologyId), standby: taskKey('standby', subtopologyId) };
      const length = subtopologies.get(subtopologyId)?.tasks ?? 0;
      const tasks = Array.from({ length }, (_, partition) => ({
        subtopologyId,
        rank,
        keys,
        partition,
        before: { active: [], standby: [] },
        processes: [],
      }));
      return [subtopologyId, tasks];
    }),
  );
}

/** This order tends to put the same partition of different subtopologies on the same member. */
const byPartition = (left: Task, right: Task): number =>
  left.partition - right.partition || left.rank - right.rank;

const bySubtopology = (left: Task, right: Task): number =>
  left.rank - right.rank || left.partition - right.partition;

/** Records the previous owners in each task. */
function noteHolders(
  members: readonly AssignableMember[],
  workers: Workers,
  tasks: ReadonlyMap<string, readonly Task[]>,
): void {
  for (const { memberId, current } of members) {
    const worker = workers.of(memberId);
    for (const [key, partitions] of current) {
      const { role, subtopologyId } = readTaskKey(key);
      const ofSubtopology = tasks.get(subtopologyId);
      if (role === 'warmup' || ofSubtopology === undefined) continue;
      for (const partition of partitions) ofSubtopology[partition]?.before[role].push(worker);
    }
  }
}

/**
 * Adds members that report local state of a task to its standby candidates. Current standbys come first. Within
 * each of the two classes, the member with the highest offset comes first.
 */
function rankByLocalState(
  members: readonly AssignableMember[],
  workers: Workers,
  tasks: ReadonlyMap<string, readonly Task[]>,
): void {
  const reports = new Map<Task, Map<Worker, number>>();
  for (const { memberId, taskOffsets = [] } of members)
    for (const { subtopologyId, partition, offset } of taskOffsets) {
      const task = tasks.get(subtopologyId)?.[partition];
      if (task === undefined) continue;
      reports.set(task, (reports.get(task) ?? new Map<Worker, number>()).set(workers.of(memberId), offset));
    }
  for (const [{ before }, offsets] of reports) {
    const byOffset = (left: Worker, right: Worker) => (offsets.get(right) ?? 0) - (offsets.get(left) ?? 0);
    const others = [...offsets.keys()].filter((worker) => !before.standby.includes(worker));
    before.standby.sort(byOffset).push(...others.toSorted(byOffset));
  }
}

/** Returns a previous owner in `role` that can take a standby of the task, if any. */
function follower(task: Task, role: AssignedRole, { each }: Shares): Worker | undefined {
  const holder = leastLoaded(task.before[role].filter(({ process }) => !task.processes.includes(process)));
  return holder !== undefined && holder.count < each ? holder : undefined;
}

const leastLoaded = ([first, ...others]: readonly Worker[]): Worker | undefined =>
  first === undefined
    ? undefined
    : others.reduce(
        (least, worker) =>
          worker.process.load < least.process.load && worker.count < least.count ? worker : least,
        first,
      );

/**
 * Tracks the per-member task quota. When a member reaches it, the quota is recomputed for the remaining
 * members.
 */
class Shares {
  each: number;
  #tasks: number;
  #members: number;

  constructor(tasks: number, members: number) {
    this.#tasks = tasks;
    this.#members = members;
    this.each = Math.ceil(tasks / Math.max(members, 1));
  }

  /** @param count the member's new task count, or undefined if no member could take the task */
  given(count: number | undefined): void {
    if (count !== this.each) return;
    this.#members--;
    this.#tasks -= count;
    this.each = this.#members === 0 ? 0 : Math.ceil(this.#tasks / this.#members);
  }
}
