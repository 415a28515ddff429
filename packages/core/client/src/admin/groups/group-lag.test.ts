import assert from 'node:assert/strict';
import { test } from 'node:test';
import { computeLag } from './group-lag.ts';

test('lag counts only the retained records between the committed offset and the end', () => {
  const committed = [
    { topic: 't', partition: 0, offset: 7, leaderEpoch: 1, metadata: 'm' },
    { topic: 't', partition: 1, offset: 2, leaderEpoch: -1, metadata: '' },
    { topic: 'gone', partition: 0, offset: 4, leaderEpoch: -1, metadata: '' },
  ];
  const partitions = [0, 1, 2].map((partition) => ({ topic: 't', partition }));
  const starts = new Map([
    ['t:0', 0],
    ['t:1', 5],
    ['t:2', 0],
  ]);
  const ends = new Map([
    ['t:0', 10],
    ['t:1', 6],
    ['t:2', 3],
  ]);
  const lag = computeLag('g', committed, new Set(['t', 'gone']), partitions, starts, ends);
  assert.deepEqual(
    lag.partitions.map((row) => [row.topic, row.partition, row.committed, row.lag]),
    [
      ['gone', 0, 4, undefined],
      ['t', 0, 7, 3],
      ['t', 1, 2, 1], // Records 2 to 4 have already been deleted.
      ['t', 2, undefined, undefined],
    ],
  );
  assert.equal(lag.total, 4);
});
