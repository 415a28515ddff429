import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type OffsetGroup, validateOffsetCommit } from './offset-group.ts';

/** A member in epoch 5, which got partition 0 in epoch 2 and partition 1 in epoch 4. */
const member = {
  memberEpoch: 5,
  isClassic: false,
  assignmentEpoch: ({ partition }: { partition: number }) => [2, 4][partition],
};
const group = { isEmpty: false, member: () => member } as unknown as OffsetGroup;

for (const [generationId, indexes, expected] of [
  [4, [0, 1], 'NONE'],
  [3, [0], 'NONE'],
  [3, [0, 1], 'STALE_MEMBER_EPOCH'],
  [4, [2], 'STALE_MEMBER_EPOCH'],
  [6, [0], 'STALE_MEMBER_EPOCH'],
] as const)
  test(`a commit of partitions ${indexes.join()} with epoch ${generationId} gets ${expected}`, () => {
    const partitions = indexes.map((partition) => ({ topic: 'orders', topicId: 'id', partition }));
    const commit = { memberId: 'a', groupInstanceId: null, generationId, partitions };
    assert.equal(validateOffsetCommit(group, commit, 9), expected);
  });
