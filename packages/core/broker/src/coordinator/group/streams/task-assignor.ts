// The `sticky` task assignor of Kafka 4.4, which is the only assignor for streams groups.
//
// - An active task goes to its previous owner, or else to a previous standby, if that member is below its
//   quota (an even share of the tasks). Otherwise it goes to the least loaded member.
// - A stateful task gets `streams.num.standby.replicas` standbys. Members that already have the task's state
//   are preferred if they are below their quota.
// Invariants: every active task has exactly one member, and no process has the same task twice.
import assert from 'node:assert/strict';
import { PriorityQueue } from '@moldau/primitives';
import type { TargetPartitions } from '../member-partitions.ts';
import type { Subtopology } from './configured-topology.ts';
import { readTaskKey, taskKey, type TaskOffset, type TaskRole } from './streams-group.ts';

/**
 * A task and its assignment state. For efficiency with many thousands of tasks, the state is stored in the
 * task object instead of in separate maps.
 */
interface Task {
  readonly subtopologyId: string;
  /** The subtopology's position when the subtopologies are sorted by ID. */
  readonly rank: number;
  readonly partition: number;
  /** The subtopology's `taskKey` for each role. */
  readonly keys: Readonly<Record<AssignedRole, string>>;
  /** The task's owners in the previous target assignment, by role. */
  readonly previousOwners: Readonly<Record<AssignedRole, Worker[]>>;
  /** The processes that have been assigned the task in any role. */
  readonly processes: Process[];
}

type AssignedRole = Exclude<TaskRole, 'warmup'>;

interface Process {
  readonly workers: PriorityQueue<Worker>;
  memberCount: number;
  taskCount: number;
  /** Average number of tasks per member. */
  load: number;
}

/** A group member, with the tasks assigned to it so far. */
interface Worker {
  readonly process: Process;
  readonly tasks: Map<string, Set<number>>;
  taskCount: number;
}

export interface AssignableMember {
  readonly memberId: string;
  readonly processId: string;
  /** The member's previous target assignment. */
  readonly current: TargetPartitions;
  /**
   * The offsets of the state stores on the member's disk, including those of tasks that it no longer runs.
   */
  readonly taskOffsets?: readonly TaskOffset[];
}

/**
 * Computes the target assignment, by member ID.
 * @param standbyReplicas standbys per stateful task. Fewer are assigned if there are not enough processes.
 */
export function assignTasks(
  members: readonly AssignableMember[],
  subtopologies: ReadonlyMap<string, Subtopology>,
  standbyReplicas: number,
): Map<string, TargetPartitions> {
  const bySubtopologyId = createTasks(subtopologies);
  const tasks = [...bySubtopologyId.values()].flat();
  const stateful = tasks.filter(({ subtopologyId }) => subtopologies.get(subtopologyId)?.isStateful === true);
  const workers = new Workers(members);
  recordPreviousOwners(members, workers, bySubtopologyId);
  rankByLocalState(members, workers, bySubtopologyId);
  const activeQuota = new TaskQuota(tasks.length, members.length);
  const totalQuota = new TaskQuota(tasks.length + stateful.length * standbyReplicas, members.length);

  let unassigned = tasks.toSorted(byPartition);
  for (const role of ['active', 'standby'] as const)
    unassigned = unassigned.filter((task) => {
      const holder = minLoaded(task.previousOwners[role]);
      if (holder === undefined || holder.taskCount >= activeQuota.perMember) return true;
      const count = workers.assign(holder, task, 'active');
      activeQuota.onAssigned(count);
      totalQuota.onAssigned(count);
      return false;
    });
  for (const task of unassigned.toSorted(bySubtopology))
    totalQuota.onAssigned(workers.assignToLeastLoaded(task, 'active'));

  const unassignedStandbys: Task[] = [];
  for (const task of stateful.toSorted(byPartition).toReversed())
    for (let replica = 0; replica < standbyReplicas; replica++) {
      const holder =
        findStandbyCandidate(task, 'active', totalQuota) ?? findStandbyCandidate(task, 'standby', totalQuota);
      if (holder === undefined) unassignedStandbys.push(task);
      else totalQuota.onAssigned(workers.assign(holder, task, 'standby'));
    }
  for (const task of unassignedStandbys.toSorted(bySubtopology).toReversed())
    totalQuota.onAssigned(workers.assignToLeastLoaded(task, 'standby'));
  return workers.targets();
}

/**
 * Tracks the load of members and processes during task assignment. Load is balanced first across processes,
 * because a process's members share disk and memory, and then across members. A group can have thousands of
 * processes and members, so min-heaps are used to find the least loaded ones.
 */
class Workers {
  readonly #workers = new Map<string, Worker>();
  readonly #processes = new PriorityQueue<Process>();

  constructor(members: readonly { readonly memberId: string; readonly processId: string }[]) {
    const processes = new Map<string, Process>();
    for (const { memberId, processId } of members) {
      let process = processes.get(processId);
      if (process === undefined) {
        process = { workers: new PriorityQueue(), memberCount: 0, taskCount: 0, load: 0 };
        processes.set(processId, process);
        this.#processes.set(process, 0);
      }
      const worker: Worker = { process, tasks: new Map(), taskCount: 0 };
      process.memberCount++;
      process.workers.set(worker, 0);
      this.#workers.set(memberId, worker);
    }
  }

  get(memberId: string): Worker {
    const worker = this.#workers.get(memberId);
    assert(worker !== undefined, 'unknown streams group member');
    return worker;
  }

  /** Assigns the task and returns the member's new task count. */
  assign(worker: Worker, task: Task, role: AssignedRole): number {
    const { process, tasks } = worker;
    const key = task.keys[role];
    const partitions = tasks.get(key);
    if (partitions === undefined) tasks.set(key, new Set([task.partition]));
    else partitions.add(task.partition);
    task.processes.push(process);
    process.taskCount++;
    process.workers.set(worker, ++worker.taskCount);
    process.load = process.taskCount / process.memberCount;
    this.#processes.set(process, process.load);
    return worker.taskCount;
  }

  /**
   * Assigns the task to the least loaded member of the least loaded process that does not have the task yet.
   * Returns that member's new task count, or undefined if every process has the task.
   */
  assignToLeastLoaded(task: Task, role: AssignedRole): number | undefined {
    const skipped: Process[] = [];
    let leastLoadedProcess = this.#processes.peek()?.key;
    while (leastLoadedProcess !== undefined && task.processes.includes(leastLoadedProcess)) {
      skipped.push(leastLoadedProcess);
      this.#processes.delete(leastLoadedProcess);
      leastLoadedProcess = this.#processes.peek()?.key;
    }
    for (const process of skipped) this.#processes.set(process, process.load);
    const worker = leastLoadedProcess?.workers.peek()?.key;
    return worker === undefined ? undefined : this.assign(worker, task, role);
  }

  /** Returns the assignment by member ID. */
  targets(): Map<string, TargetPartitions> {
    return new Map([...this.#workers].map(([memberId, { tasks }]) => [memberId, tasks]));
  }
}

/**
 * Creates the tasks of each subtopology. The map is sorted by subtopology ID, and each array is indexed by
 * partition.
 */
function createTasks(subtopologies: ReadonlyMap<string, Subtopology>): ReadonlyMap<string, readonly Task[]> {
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
        previousOwners: { active: [], standby: [] },
        processes: [],
      }));
      return [subtopologyId, tasks];
    }),
  );
}

/**
 * Sorts by partition first, which tends to put the same partition of different subtopologies on the same
 * member.
 */
const byPartition = (left: Task, right: Task): number =>
  left.partition - right.partition || left.rank - right.rank;

const bySubtopology = (left: Task, right: Task): number =>
  left.rank - right.rank || left.partition - right.partition;

/** Records the previous owners in each task. */
function recordPreviousOwners(
  members: readonly AssignableMember[],
  workers: Workers,
  tasks: ReadonlyMap<string, readonly Task[]>,
): void {
  for (const { memberId, current } of members) {
    const worker = workers.get(memberId);
    for (const [key, partitions] of current) {
      const { role, subtopologyId } = readTaskKey(key);
      const subtopologyTasks = tasks.get(subtopologyId);
      if (role === 'warmup' || subtopologyTasks === undefined) continue;
      for (const partition of partitions) subtopologyTasks[partition]?.previousOwners[role].push(worker);
    }
  }
}

/**
 * Adds the members that report local state for a task to `previousOwners.standby` of that task. The previous
 * standbys come before the added members. Within each of these two sets, the member with the highest offset
 * comes first.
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
      reports.set(task, (reports.get(task) ?? new Map<Worker, number>()).set(workers.get(memberId), offset));
    }
  for (const [{ previousOwners }, offsets] of reports) {
    const byOffset = (left: Worker, right: Worker) => (offsets.get(right) ?? 0) - (offsets.get(left) ?? 0);
    const others = [...offsets.keys()].filter((worker) => !previousOwners.standby.includes(worker));
    previousOwners.standby.sort(byOffset).push(...others.toSorted(byOffset));
  }
}

/**
 * Returns a member from `task.previousOwners[role]` that is below its quota and whose process does not have
 * the task yet. Only the candidate that `minLoaded` picks is checked against the quota. Returns undefined if
 * that check fails or there is no candidate.
 */
function findStandbyCandidate(task: Task, role: AssignedRole, { perMember }: TaskQuota): Worker | undefined {
  const holder = minLoaded(
    task.previousOwners[role].filter(({ process }) => !task.processes.includes(process)),
  );
  return holder !== undefined && holder.taskCount < perMember ? holder : undefined;
}

/**
 * Picks a lightly loaded member. A later member replaces the current pick only if both its process load and
 * its own task count are lower.
 */
const minLoaded = ([first, ...others]: readonly Worker[]): Worker | undefined =>
  first === undefined
    ? undefined
    : others.reduce(
        (best, worker) =>
          worker.process.load < best.process.load && worker.taskCount < best.taskCount ? worker : best,
        first,
      );

/**
 * Tracks the per-member task quota. When a member reaches the quota, the quota is recomputed from the
 * remaining tasks and members.
 */
class TaskQuota {
  perMember: number;
  #tasks: number;
  #members: number;

  constructor(tasks: number, members: number) {
    this.#tasks = tasks;
    this.#members = members;
    this.perMember = Math.ceil(tasks / Math.max(members, 1));
  }

  /** @param count the member's new task count, or undefined if no member could take the task */
  onAssigned(count: number | undefined): void {
    if (count !== this.perMember) return;
    this.#members--;
    this.#tasks -= count;
    this.perMember = this.#members === 0 ? 0 : Math.ceil(this.#tasks / this.#members);
  }
}
