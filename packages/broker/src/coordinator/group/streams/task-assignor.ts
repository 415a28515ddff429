// Who is to have which tasks: the `sticky` assignor of Kafka 4.4, the only one for streams groups.
//
//   active     stays where it was, then goes to whoever followed its state, as long as that member has less than its share; the rest to the least loaded
//   standby    of tasks with state, `streams.num.standby.replicas` times: goes back to whoever knows the state, likewise; the rest to the least loaded
//
// Must stay true: every active task has one member, and no process has a task twice.
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import type { Subtopology } from './configured-topology.ts';
import { Workers, type AssignedRole, type Task, type Worker } from './task-workers.ts';
import { readTaskKey, taskKey, type TaskOffset } from './tasks.ts';

export interface AssignableMember {
  readonly memberId: string;
  readonly processId: string;
  /** The last target. */
  readonly current: TargetPartitions;
  /** State that the member has on disk, including that of tasks which it no longer runs. */
  readonly taskOffsets?: readonly TaskOffset[];
}

/** @param standbyReplicas of each task with state; fewer where there are not enough processes */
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

/** By subtopology, in the order of their ids; a task of one partition is at its place. */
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

/** So that the same partition of several subtopologies comes to the same member. */
const byPartition = (left: Task, right: Task): number =>
  left.partition - right.partition || left.rank - right.rank;

const bySubtopology = (left: Task, right: Task): number =>
  left.rank - right.rank || left.partition - right.partition;

/** Notes in each task who had it. */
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

/** Who had the task in that role, and may follow its state now. */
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

/** How many tasks each member may keep. Whoever has reached that leaves what is left to the others, who may have fewer each. */
class Shares {
  each: number;
  #tasks: number;
  #members: number;

  constructor(tasks: number, members: number) {
    this.#tasks = tasks;
    this.#members = members;
    this.each = Math.ceil(tasks / Math.max(members, 1));
  }

  /** @param count of tasks that a member has now; undefined: nobody could take the task */
  given(count: number | undefined): void {
    if (count !== this.each) return;
    this.#members--;
    this.#tasks -= count;
    this.each = this.#members === 0 ? 0 : Math.ceil(this.#tasks / this.#members);
  }
}
