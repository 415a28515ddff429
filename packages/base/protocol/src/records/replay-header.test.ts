import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findReplayedOriginal, splitHistory } from './generations.ts';
import { findLostPositions, REPLAY_HEADER } from './replay-header.ts';

for (const [condition, lineage, header, isStored] of [
  ['that the sink has stored', '10 lost=0/20/5', '19 5 10 6', true],
  ['that the sink has not reached', '10 lost=0/20/5', '20 5 10 6', false],
  ['that names a record of the log', '10 lost=0/20/5', '9 5 0 6', undefined],
  ['of an earlier history', '10 lost=0/20/5', '19 3 10 4', undefined],
  ['of a later history', '10 lost=0/20/5', '19 6 10 6', undefined],
  ['of a recreated topic', '0 left=id/0/20 lost=0/20/0', '19 0 10 0', undefined],
  ['with an invalid header', '10 lost=0/20/5', '19 5 10', undefined],
] as const)
  test(`${isStored === true ? 'skips' : 'delivers'} a replayed record ${condition}`, () => {
    const positions = findLostPositions({ topic: 't', partition: 0 }, [
      [REPLAY_HEADER, Buffer.from(`t 0 ${header}`)],
    ]);
    assert.equal(findReplayedOriginal(splitHistory(`0/ ${lineage}`)!, positions)?.isStored, isStored);
  });

test('ignores a header that was forwarded from another topic or partition', () => {
  const headers = ['u 0', 't 1'].map((name) => [REPLAY_HEADER, Buffer.from(`${name} 19 5 10 6`)] as const);
  assert.deepEqual(findLostPositions({ topic: 't', partition: 0 }, headers), []);
});
