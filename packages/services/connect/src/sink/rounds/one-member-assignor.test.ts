import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createOneMemberAssignor } from './one-member-assignor.ts';

void test('leaves all partitions with the member that has them', async () => {
  const assignors = { first: createOneMemberAssignor(), second: createOneMemberAssignor() };
  const rebalance = async (...ids: readonly (keyof typeof assignors)[]) => {
    const members = ids.map((memberId) => {
      const userData = assignors[memberId].userData!;
      return { memberId, userData, topics: ['a'], groupInstanceId: null, rack: null };
    });
    const assignment = await assignors.first.assign(new Map([['a', 2]]), members);
    for (const id of ids) assignors[id].onAssignment!(assignment.get(id)?.userData ?? null, () => {});
    return Array.from(assignment, ([id, partitions]) => `${id} ${partitions.length}`);
  };
  assert.deepEqual(await rebalance('second'), ['second 2']);
  assert.deepEqual(await rebalance('first', 'second'), ['second 2']);
  assert.deepEqual(await rebalance('first'), ['first 2']);
});
