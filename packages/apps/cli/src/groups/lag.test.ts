import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toShareGroupLag } from './lag.ts';

test("maps a share group's start offset, end offset and lag to the consumer group shape", () => {
  const at = (topic: string, partition: number, startOffset: number, lag: number | undefined) => ({
    topic,
    partition,
    startOffset,
    leaderEpoch: 0,
    lag,
  });
  const { total, partitions } = toShareGroupLag(
    'jobs',
    [at('a', 0, 5, 7), at('a', 1, -1, undefined), at('b', 0, 1, 2)],
    ({ topic }) => (topic === 'a' ? 20 : undefined),
  );
  assert.equal(total, 9);
  assert.deepEqual(
    partitions.map(({ committed, end, lag }) => [committed, end, lag]),
    [
      [5, 20, 7],
      [undefined, 20, undefined],
      [1, undefined, 2],
    ],
  );
});
