import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type SlotLoad, assignSlots, slotForTask } from './task-assignment.ts';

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
