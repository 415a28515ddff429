import assert from 'node:assert/strict';
import { test } from 'node:test';
import { configRecord, leaderRecord, type Slot, StoredConnectors, tasksRecord } from './config-store.ts';
import { offsetsKey, resetKey, StoredStates, taskKey, topicRecord } from './status-store.ts';
import {
  assignSlots,
  type Leader,
  missingConfigRecords,
  missingStatusRecords,
  type SlotLoad,
  slotForTask,
} from './task-assignment.ts';

/** Returns the number of tasks that each worker is assigned. */
function tasks(workers: readonly string[], loads: readonly SlotLoad[]): Record<string, number> {
  const assignment = assignSlots(workers, 25, loads);
  assert.deepEqual(
    [...assignment.values()].flat().toSorted((a, b) => a - b),
    Array.from({ length: 25 }, (_, slot) => slot),
    'every slot has one worker',
  );
  const taskCount = (slot: number): number => loads.find((load) => load.slot === slot)?.tasks ?? 0;
  return Object.fromEntries(
    [...assignment].map(([worker, slots]) => [worker, slots.reduce((sum, slot) => sum + taskCount(slot), 0)]),
  );
}

const slots = (...workers: readonly (string | undefined)[]): SlotLoad[] =>
  workers.map((worker, slot) => ({ slot, tasks: 1, worker }));

void test('balances tasks when a worker joins or leaves', () => {
  assert.deepEqual(tasks(['a'], slots('a', 'a', 'a', 'a')), { a: 4 });
  assert.deepEqual(tasks(['a', 'b'], slots('a', 'a', 'a', 'a')), { a: 2, b: 2 });
  assert.deepEqual(tasks(['a', 'b', 'c'], slots('a', 'a', 'b', 'b')), { a: 1, b: 2, c: 1 });
  assert.deepEqual(tasks(['b', 'c'], slots('a', 'a', 'b', 'c')), { b: 2, c: 2 });
  assert.deepEqual(tasks(['a', 'b'], slots(undefined, undefined)), { a: 1, b: 1 });
});

void test('keeps tasks on their worker while the assignment is balanced', () => {
  const assignment = assignSlots(['b', 'a'], 25, slots('a', 'b', 'b'));
  assert.ok(assignment.get('a')!.includes(0));
  assert.ok(assignment.get('b')!.includes(1) && assignment.get('b')!.includes(2));
});

void test('puts a new task in an empty slot of the least loaded worker', () => {
  const assignment = new Map([
    ['a', [0, 1, 2]],
    ['b', [3, 4]],
  ]);
  const tasksBySlot = new Map<number, number>();
  for (let task = 0; task < 4; task++) {
    const slot = slotForTask(assignment, tasksBySlot);
    tasksBySlot.set(slot, (tasksBySlot.get(slot) ?? 0) + 1);
  }
  assert.deepEqual(
    [...tasksBySlot],
    [
      [0, 1],
      [3, 1],
      [1, 1],
      [4, 1],
    ],
  );
});

const LEADER: Leader = {
  worker: 'a',
  assignment: new Map([['a', [0, 1, 2]]]),
  findDemand: () => ({ kind: 'count', count: 2 }),
};

function storedShop(taskSlots: readonly Slot[]): StoredConnectors {
  const connectors = new StoredConnectors({ restart() {}, setLogLevel() {} });
  for (const [key, value] of [leaderRecord('a'), configRecord('shop', {}), tasksRecord('shop', taskSlots)])
    connectors.apply(key, value, true);
  return connectors;
}

void test('removes the surplus tasks when tasks.max is lowered, and keeps the others in their slots', () => {
  assert.deepEqual(missingConfigRecords(storedShop([2, 0, 1]), LEADER), [tasksRecord('shop', [2, 0])]);
});

void test('deletes only the status records of removed connectors and tasks', () => {
  const keys = (name: string) => [
    offsetsKey(name),
    resetKey(name),
    taskKey(name, 0),
    topicRecord('clicks', name, 0, 0)[0],
  ];
  const obsolete = [...keys('deleted'), taskKey('shop', 1)];
  const states = new StoredStates();
  for (const key of [...keys('shop'), ...obsolete]) states.apply(key, {});
  const records = missingStatusRecords(storedShop([0]), states, LEADER);
  assert.deepEqual(
    records.flatMap(([key, value]) => (value === null ? key : [])),
    obsolete,
  );
});
