// Tests the arguments of a custom assignor and the validation of its result.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import type { TopicPartition } from '../../../record.ts';
import type { MemberSubscription } from './assignor.ts';
import { adaptCustomAssignor, type CustomAssignor } from './custom-assignor.ts';

const member = (memberId: string, ...topics: string[]): MemberSubscription => ({
  memberId,
  groupInstanceId: null,
  topics,
  owned: [],
  generation: -1,
  userData: Uint8Array.of(memberId.length),
  rack: 'r',
});
const MEMBERS = [member('a', 'apples'), member('bb', 'apples', 'pears')];
const TOPICS = new Map([
  ['apples', [[], []]],
  ['pears', [[]]],
]);
const at = (topic: string, partition: number): TopicPartition => ({ topic, partition });
const assign = (custom: CustomAssignor['assign']) =>
  adaptCustomAssignor({ name: 'mine', assign: custom }).assignAsync(TOPICS, MEMBERS);

test('passes partition counts and user data, and accepts a partial assignment', async () => {
  const assignment = await assign((topics, members) => {
    assert.deepEqual(
      [...topics],
      [
        ['apples', 2],
        ['pears', 1],
      ],
    );
    const heaviest = members.toSorted((a, b) => b.userData![0]! - a.userData![0]!)[0]!;
    return new Map([[heaviest.memberId, [at('pears', 0), at('apples', 1)]]]);
  });
  assert.deepEqual(
    [...assignment],
    [
      ['a', []],
      ['bb', [at('pears', 0), at('apples', 1)]],
    ],
  );
});

test('rejects invalid assignments with a descriptive error', async () => {
  const cases: [RegExp, Record<string, TopicPartition[]>][] = [
    [/mine assigned partitions to unknown member c/, { c: [] }],
    [/mine assigned pears-0 to a, which did not subscribe/, { a: [at('pears', 0)] }],
    [/mine assigned apples-2, which does not exist/, { a: [at('apples', 2)] }],
    [/mine assigned apples-0 more than once/, { a: [at('apples', 0)], bb: [at('apples', 0)] }],
  ];
  for (const [message, result] of cases)
    await assert.rejects(
      assign(async () => new Map(Object.entries(result))),
      message,
    );
  const failing = (): never => {
    throw new Error('no weights');
  };
  await assert.rejects(assign(failing), /mine failed: no weights/);
  await assert.rejects(assign((() => undefined) as never), /mine failed/);
});
