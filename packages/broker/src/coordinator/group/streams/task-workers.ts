// Tracks the load of members and processes during task assignment. Load is balanced by process first, because
// a process's members share disk and memory, and then by member. Min-heaps find the least loaded among
// thousands.
import assert from 'node:assert/strict';
import { DeadlineQueue } from '../../deadline-queue.ts';
import type { TargetPartitions } from '../consumer/member-partitions.ts';
import type { TaskRole } from './tasks.ts';

/** Per-task state is stored in the object and not in maps, because there may be many thousands of tasks. */
export interface Task {
  readonly subtopologyId: string;
  /** The subtopology's index in ID order. */
  readonly rank: number;
  readonly partition: number;
  /** The subtopology's `taskKey` for each role. */
  readonly keys: Readonly<Record<AssignedRole, string>>;
  /** The task's owners in the previous target assignment, by role. */
  readonly previousOwners: Readonly<Record<AssignedRole, Worker[]>>;
  /** The processes that have been assigned the task in any role. */
  readonly processes: Process[];
}

export type AssignedRole = Exclude<TaskRole, 'warmup'>;

interface Process {
  readonly workers: DeadlineQueue<Worker>;
  size: number;
  tasks: number;
  /** Average number of tasks per member. */
  load: number;
}

export interface Worker {
  readonly process: Process;
  readonly tasks: Map<string, Set<number>>;
  count: number;
}

export class Workers {
  readonly #workers = new Map<string, Worker>();
  readonly #processes = new DeadlineQueue<Process>();

  constructor(members: readonly { readonly memberId: string; readonly processId: string }[]) {
    const processes = new Map<string, Process>();
    for (const { memberId, processId } of members) {
      let process = processes.get(processId);
      if (process === undefined) {
        process = { workers: new DeadlineQueue(), size: 0, tasks: 0, load: 0 };
        processes.set(processId, process);
        this.#processes.set(process, 0);
      }
      const worker: Worker = { process, tasks: new Map(), count: 0 };
      process.size++;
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
    process.tasks++;
    process.workers.set(worker, ++worker.count);
    process.load = process.tasks / process.size;
    this.#processes.set(process, process.load);
    return worker.count;
  }

  /**
   * Assigns the task to the least loaded process that does not have it yet. Returns the member's new task
   * count, or undefined if every process has the task.
   */
  assignToLeastLoaded(task: Task, role: AssignedRole): number | undefined {
    const skipped: Process[] = [];
    let leastLoadedProcess = this.#processes.earliest()?.key;
    while (leastLoadedProcess !== undefined && task.processes.includes(leastLoadedProcess)) {
      skipped.push(leastLoadedProcess);
      this.#processes.delete(leastLoadedProcess);
      leastLoadedProcess = this.#processes.earliest()?.key;
    }
    for (const process of skipped) this.#processes.set(process, process.load);
    const worker = leastLoadedProcess?.workers.earliest()?.key;
    return worker === undefined ? undefined : this.assign(worker, task, role);
  }

  /** Returns the assignment by member ID. */
  targets(): Map<string, TargetPartitions> {
    return new Map([...this.#workers].map(([memberId, { tasks }]) => [memberId, tasks]));
  }
}
