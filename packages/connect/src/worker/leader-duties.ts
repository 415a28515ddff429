// Computes the records that the leader must write: its own address, the slots of tasks, the status of each
// connector, and tombstones for the statuses of deleted connectors and tasks.
//
// Invariants: the functions are pure. Once all returned records are stored, they return no more.

import type { TopicEntry } from './compacted-topic.ts';
import {
  leaderRecord,
  type StoredConnector,
  type StoredConnectors,
  tasksRecord,
} from './stored-connectors.ts';
import {
  connectorKey,
  type State,
  type StoredState,
  type StoredStates,
  taskKey,
  connectorFromTopicKey,
} from './stored-states.ts';
import { type SlotAssignment, slotForTask, type SlotLoad } from './work-shares.ts';

export interface Leader {
  /** The leader's address, which is also its worker id. */
  readonly worker: string;
  readonly assignment: SlotAssignment;
  /** Returns the number of tasks that a connector needs, or an error message if it cannot run. */
  readonly taskCount: (connector: StoredConnector) => number | string;
}

/** Returns the records that the config topic lacks. */
export function missingConfigRecords(connectors: StoredConnectors, leader: Leader): readonly TopicEntry[] {
  const { all } = connectors;
  const tasks = new Map<number, number>();
  const count = (slot: number): unknown => tasks.set(slot, (tasks.get(slot) ?? 0) + 1);
  for (const { slots } of all) slots.forEach(count);
  const missing: TopicEntry[] = connectors.leader === leader.worker ? [] : [leaderRecord(leader.worker)];
  for (const connector of all) {
    const requested = leader.taskCount(connector);
    const wanted = connector.targetState === 'STOPPED' || typeof requested === 'string' ? 0 : requested;
    const slots = connector.slots.slice(0, wanted);
    for (let task = slots.length; task < wanted; task++) {
      const slot = slotForTask(leader.assignment, tasks);
      slots.push(slot);
      count(slot);
    }
    if (slots.length !== connector.slots.length) missing.push(tasksRecord(connector.name, slots));
  }
  return missing;
}

/** Returns the records that the status topic lacks. */
export function missingStatusRecords(
  connectors: StoredConnectors,
  states: StoredStates,
  leader: Leader,
): readonly TopicEntry[] {
  const expected = new Set<string>();
  const wanted: TopicEntry[] = [];
  for (const connector of connectors.all) {
    const { name, slots } = connector;
    const failure = leader.taskCount(connector);
    const state = typeof failure === 'string' ? 'FAILED' : toConnectorState(connector);
    const trace = typeof failure === 'string' ? failure : null;
    wanted.push([
      connectorKey(name),
      { state, trace, worker_id: leader.worker, generation: 0 } satisfies StoredState,
    ]);
    expected.add(connectorKey(name));
    for (const task of slots.keys()) expected.add(taskKey(name, task));
  }
  const isCurrent = (key: string): boolean => {
    const connectorName = connectorFromTopicKey(key);
    return connectorName === undefined ? expected.has(key) : connectors.get(connectorName) !== undefined;
  };
  const tombstones = [...states.keys].filter((key) => !isCurrent(key)).map((key): TopicEntry => [key, null]);
  return [...wanted.filter((record) => !states.has(record)), ...tombstones];
}

function toConnectorState({ targetState }: StoredConnector): State {
  return targetState === 'STARTED' ? 'RUNNING' : targetState;
}

/** Returns each slot that has tasks, with the worker that last ran them. */
export function slotLoads(connectors: StoredConnectors, states: StoredStates): readonly SlotLoad[] {
  const loads = new Map<number, SlotLoad>();
  for (const { name, slots } of connectors.all)
    for (const [task, slot] of slots.entries()) {
      const worker = states.task(name, task)?.worker_id;
      loads.set(slot, { slot, tasks: (loads.get(slot)?.tasks ?? 0) + 1, worker });
    }
  return [...loads.values()];
}
