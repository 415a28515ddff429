// Kafka Streams tasks. A task is one partition of a subtopology, and a member holds it in one of three roles:
//
//   active    processes records
//   standby   replicates the state of an active task, for failover
//   warmup    catches up before a planned move; defined in Kafka 4.4's protocol but never assigned
//
// A member's tasks use the same map type as a consumer's partitions, with the key `role subtopology` in place
// of the topic ID. This lets streams groups reuse the ownership and reconciliation code of consumer groups.
import type { OwnedPartitions, TargetPartitions } from '../consumer/member-partitions.ts';

export type TaskRole = 'active' | 'standby' | 'warmup';

export const taskKey = (role: TaskRole, subtopologyId: string): string => `${role} ${subtopologyId}`;

/** The inverse of `taskKey`. */
export function readTaskKey(key: string): { readonly role: TaskRole; readonly subtopologyId: string } {
  const end = key.indexOf(' ');
  return { role: key.slice(0, end) as TaskRole, subtopologyId: key.slice(end + 1) };
}

export interface TaskIds {
  subtopologyId: string;
  partitions: number[];
}

/** Tasks in the form that requests, responses and records use. */
export interface TaskLists {
  activeTasks: TaskIds[];
  standbyTasks: TaskIds[];
  warmupTasks: TaskIds[];
}

/** Converts tasks to lists sorted by subtopology ID and partition. */
export function listTasks(tasks: TargetPartitions | OwnedPartitions): TaskLists {
  const forRole = (taskRole: TaskRole): TaskIds[] =>
    [...tasks]
      .flatMap(([key, partitions]) => {
        const { role, subtopologyId } = readTaskKey(key);
        return role === taskRole
          ? [{ subtopologyId, partitions: [...partitions.keys()].toSorted((a, b) => a - b) }]
          : [];
      })
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1));
  return { activeTasks: forRole('active'), standbyTasks: forRole('standby'), warmupTasks: forRole('warmup') };
}

export function readTasks({ activeTasks, standbyTasks, warmupTasks }: TaskLists): TargetPartitions {
  const tasks = new Map<string, ReadonlySet<number>>();
  const roles = { active: activeTasks, standby: standbyTasks, warmup: warmupTasks };
  for (const role of ['active', 'standby', 'warmup'] as const)
    for (const { subtopologyId, partitions } of roles[role])
      if (partitions.length > 0) tasks.set(taskKey(role, subtopologyId), new Set(partitions));
  return tasks;
}

/** The sum of a task's changelog offsets, as a member reports it. */
export interface TaskOffset {
  readonly subtopologyId: string;
  readonly partition: number;
  readonly offset: number;
}
