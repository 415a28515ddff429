// Property tests for the sticky task assignor: completeness, balance and stickiness under membership changes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { countPartitions, eachPartition, type TargetPartitions } from '../member-partitions.ts';
import type { Subtopology } from './configured-topology.ts';
import { assignTasks, type AssignableMember } from './task-assignor.ts';
import { readTaskKey, taskKey, type TaskRole } from './streams-group.ts';

const NO_TASKS: TargetPartitions = new Map();

const subtopologies = fc
  .array(fc.record({ tasks: fc.integer({ min: 1, max: 7 }), isStateful: fc.boolean() }), {
    minLength: 1,
    maxLength: 4,
  })
  .map((parts): ReadonlyMap<string, Subtopology> => new Map(parts.map((part, at) => [String(at), part])));

/** Each round has a different set of members, spread over four processes. */
const rounds = fc.array(fc.uniqueArray(fc.integer({ min: 0, max: 39 }), { minLength: 1, maxLength: 8 }), {
  minLength: 1,
  maxLength: 4,
});

const createMembers = (
  round: readonly number[],
  targets: ReadonlyMap<string, TargetPartitions>,
): AssignableMember[] =>
  round.map((number) => ({
    memberId: `m${number}`,
    processId: `p${number % 4}`,
    current: targets.get(`m${number}`) ?? NO_TASKS,
  }));

/** Lists the tasks with the given role as `subtopology_partition`. */
const listTaskNames = (targets: Iterable<TargetPartitions>, taskRole: TaskRole): string[] =>
  [...targets].flatMap((target) =>
    [...eachPartition(target)].flatMap(([key, partition]) => {
      const { role, subtopologyId } = readTaskKey(key);
      return role === taskRole ? [`${subtopologyId}_${partition}`] : [];
    }),
  );

const allTaskNames = (parts: Iterable<readonly [string, Subtopology]>): string[] =>
  [...parts].flatMap(([id, { tasks }]) => Array.from({ length: tasks }, (_, at) => `${id}_${at}`));

test('every task is active once, has as many standbys as the processes allow, and is never twice in one process', () => {
  fc.assert(
    fc.property(subtopologies, rounds, fc.integer({ min: 0, max: 2 }), (parts, all, replicas) => {
      let targets: ReadonlyMap<string, TargetPartitions> = new Map();
      for (const round of all) {
        const members = createMembers(round, targets);
        targets = assignTasks(members, parts, replicas);
        assert.deepEqual([...targets.keys()].toSorted(), members.map(({ memberId }) => memberId).toSorted());
        assert.deepEqual(
          listTaskNames(targets.values(), 'active').toSorted(),
          allTaskNames(parts).toSorted(),
        );
        const processes = Map.groupBy(members, ({ processId }) => processId);
        const standbys = Math.min(replicas, processes.size - 1);
        const stateful = allTaskNames([...parts].filter(([, { isStateful }]) => isStateful));
        assert.deepEqual(
          listTaskNames(targets.values(), 'standby').toSorted(),
          stateful.flatMap((task) => Array.from({ length: standbys }, () => task)).toSorted(),
        );
        for (const processMembers of processes.values()) {
          const processTargets = processMembers.map(({ memberId }) => targets.get(memberId) ?? NO_TASKS);
          const tasks = [
            ...listTaskNames(processTargets, 'active'),
            ...listTaskNames(processTargets, 'standby'),
          ];
          assert.equal(new Set(tasks).size, tasks.length, tasks.join(' '));
        }
      }
    }),
  );
});

test('with one member per process, counts differ by at most one and tasks move only to the new member', () => {
  fc.assert(
    fc.property(subtopologies, fc.integer({ min: 1, max: 6 }), (parts, size) => {
      const members = Array.from({ length: size + 1 }, (_, at) => ({
        memberId: `m${at}`,
        processId: `p${at}`,
        current: NO_TASKS,
      }));
      const before = assignTasks(members.slice(1), parts, 0);
      const after = assignTasks(
        members.map((member) => ({ ...member, current: before.get(member.memberId) ?? NO_TASKS })),
        parts,
        0,
      );
      const counts = [...after.values()].map(countPartitions);
      assert(Math.max(...counts) - Math.min(...counts) <= 1, counts.join(' '));
      for (const { memberId } of members.slice(1)) {
        const previous = new Set(listTaskNames([before.get(memberId) ?? NO_TASKS], 'active'));
        for (const task of listTaskNames([after.get(memberId) ?? NO_TASKS], 'active'))
          assert(previous.has(task), `${memberId} was given ${task}`);
      }
    }),
  );
});

test('active tasks do not move while the membership is unchanged', () => {
  fc.assert(
    fc.property(subtopologies, rounds, fc.integer({ min: 0, max: 2 }), (parts, [round = []], replicas) => {
      const targets = assignTasks(createMembers(round, new Map()), parts, replicas);
      const again = assignTasks(createMembers(round, targets), parts, replicas);
      for (const [memberId, target] of targets)
        assert.deepEqual(
          listTaskNames([again.get(memberId) ?? NO_TASKS], 'active').toSorted(),
          listTaskNames([target], 'active').toSorted(),
        );
    }),
  );
});

test('an active task goes to its previous standby', () => {
  const parts = new Map([['0', { tasks: 2, isStateful: true }]]);
  const member = (memberId: string, role: TaskRole, partitions: number[]): AssignableMember => ({
    memberId,
    processId: `process of ${memberId}`,
    current: new Map([[taskKey(role, '0'), new Set(partitions)]]),
  });
  const targets = assignTasks([member('a', 'standby', [1]), member('b', 'standby', [0])], parts, 0);
  assert.deepEqual(listTaskNames([targets.get('a') ?? NO_TASKS], 'active'), ['0_1']);
  assert.deepEqual(listTaskNames([targets.get('b') ?? NO_TASKS], 'active'), ['0_0']);
});
