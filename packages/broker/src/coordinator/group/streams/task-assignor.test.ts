// Property tests for the sticky task assignor: completeness, balance and stickiness under membership changes.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { countPartitions, eachPartition, type TargetPartitions } from '../consumer/member-partitions.ts';
import type { Subtopology } from './configured-topology.ts';
import { assignTasks, type AssignableMember } from './task-assignor.ts';
import { readTaskKey, taskKey, type TaskRole } from './tasks.ts';

const NOTHING: TargetPartitions = new Map();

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

const membersOf = (
  round: readonly number[],
  targets: ReadonlyMap<string, TargetPartitions>,
): AssignableMember[] =>
  round.map((number) => ({
    memberId: `m${number}`,
    processId: `p${number % 4}`,
    current: targets.get(`m${number}`) ?? NOTHING,
  }));

/** Lists the tasks with the given role as `subtopology_partition`. */
const tasksOf = (targets: Iterable<TargetPartitions>, wanted: TaskRole): string[] =>
  [...targets].flatMap((target) =>
    [...eachPartition(target)].flatMap(([key, partition]) => {
      const { role, subtopologyId } = readTaskKey(key);
      return role === wanted ? [`${subtopologyId}_${partition}`] : [];
    }),
  );

const allOf = (parts: Iterable<readonly [string, Subtopology]>): string[] =>
  [...parts].flatMap(([id, { tasks }]) => Array.from({ length: tasks }, (_, at) => `${id}_${at}`));

test('every task is active once, has as many standbys as the processes allow, and is never twice in one process', () => {
  fc.assert(
    fc.property(subtopologies, rounds, fc.integer({ min: 0, max: 2 }), (parts, all, replicas) => {
      let targets: ReadonlyMap<string, TargetPartitions> = new Map();
      for (const round of all) {
        const members = membersOf(round, targets);
        targets = assignTasks(members, parts, replicas);
        assert.deepEqual([...targets.keys()].toSorted(), members.map(({ memberId }) => memberId).toSorted());
        assert.deepEqual(tasksOf(targets.values(), 'active').toSorted(), allOf(parts).toSorted());
        const processes = Map.groupBy(members, ({ processId }) => processId);
        const followers = Math.min(replicas, processes.size - 1);
        const stateful = allOf([...parts].filter(([, { isStateful }]) => isStateful));
        assert.deepEqual(
          tasksOf(targets.values(), 'standby').toSorted(),
          stateful.flatMap((task) => Array.from({ length: followers }, () => task)).toSorted(),
        );
        for (const ofProcess of processes.values()) {
          const its = ofProcess.map(({ memberId }) => targets.get(memberId) ?? NOTHING);
          const tasks = [...tasksOf(its, 'active'), ...tasksOf(its, 'standby')];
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
        current: NOTHING,
      }));
      const before = assignTasks(members.slice(1), parts, 0);
      const after = assignTasks(
        members.map((member) => ({ ...member, current: before.get(member.memberId) ?? NOTHING })),
        parts,
        0,
      );
      const counts = [...after.values()].map(countPartitions);
      assert(Math.max(...counts) - Math.min(...counts) <= 1, counts.join(' '));
      for (const { memberId } of members.slice(1)) {
        const had = new Set(tasksOf([before.get(memberId) ?? NOTHING], 'active'));
        for (const task of tasksOf([after.get(memberId) ?? NOTHING], 'active'))
          assert(had.has(task), `${memberId} was given ${task}`);
      }
    }),
  );
});

test('active tasks do not move while the membership is unchanged', () => {
  fc.assert(
    fc.property(subtopologies, rounds, fc.integer({ min: 0, max: 2 }), (parts, [round = []], replicas) => {
      const targets = assignTasks(membersOf(round, new Map()), parts, replicas);
      const again = assignTasks(membersOf(round, targets), parts, replicas);
      for (const [memberId, target] of targets)
        assert.deepEqual(
          tasksOf([again.get(memberId) ?? NOTHING], 'active').toSorted(),
          tasksOf([target], 'active').toSorted(),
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
  assert.deepEqual(tasksOf([targets.get('a') ?? NOTHING], 'active'), ['0_1']);
  assert.deepEqual(tasksOf([targets.get('b') ?? NOTHING], 'active'), ['0_0']);
});
