// Tasks of Kafka Streams: a task is one partition of a subtopology (a part of the program whose topics hang together), and a member has it in one of three roles.
//
//   active    reads, computes, writes
//   standby   follows the state of an active task elsewhere, to take over from there
//   warmup    does so to take over soon; Kafka 4.4 has the role in its messages and gives it to nobody
//
// All that members have is held in one map, as partitions of consumer groups are, under `role subtopology` in place of the topic's id. So whatever is known of
// those (who owns them, how they are handed over) holds for tasks of every role.
import type { OwnedPartitions, TargetPartitions } from '../consumer/member-partitions.ts';

export type TaskRole = 'active' | 'standby' | 'warmup';

export const taskKey = (role: TaskRole, subtopologyId: string): string => `${role} ${subtopologyId}`;

/** What `taskKey` was made of. */
export function readTaskKey(key: string): { readonly role: TaskRole; readonly subtopologyId: string } {
  const end = key.indexOf(' ');
  return { role: key.slice(0, end) as TaskRole, subtopologyId: key.slice(end + 1) };
}

export interface TaskIds {
  subtopologyId: string;
  partitions: number[];
}

/** Tasks as all messages have them. */
export interface TaskLists {
  activeTasks: TaskIds[];
  standbyTasks: TaskIds[];
  warmupTasks: TaskIds[];
}

/** In order. */
export function listTasks(tasks: TargetPartitions | OwnedPartitions): TaskLists {
  const of = (wanted: TaskRole): TaskIds[] =>
    [...tasks]
      .flatMap(([key, partitions]) => {
        const { role, subtopologyId } = readTaskKey(key);
        return role === wanted
          ? [{ subtopologyId, partitions: [...partitions.keys()].toSorted((a, b) => a - b) }]
          : [];
      })
      .toSorted((left, right) => (left.subtopologyId < right.subtopologyId ? -1 : 1));
  return { activeTasks: of('active'), standbyTasks: of('standby'), warmupTasks: of('warmup') };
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
