// The texts are from the builds 51f6fa967 and ab9632bdd, with shorter topic ids and only their last marks.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { MoldauError } from '@moldau/primitives';
import { migrateHistory } from './migrate-history.ts';

const UNDELETED =
  '13/a/c.1.2.1p3srnd.my1if11s 0 9 moved=1/1/10/12/10 lost=0/9/0/9/2368735889 has=12/9/0/10/2/1';

for (const [situation, earlier, expected] of [
  ['only a position', '3/a/2.1.0.1u3x906.my1ievnc', 'topic=3/a/2.1.0.1u3x906.my1ievnc has=0/0 branch=0/0//0'],
  ['a rewind', '5/a/4.1.0.hl70it.1 2', 'topic=5/a/4.1.0.hl70it.1 has=0/0 branch=0/0/2/0 rewind=1/2//0'],
  [
    'a second rewind before the first',
    '2/a/1.1.0.znyalq.1 2 0',
    'topic=2/a/1.1.0.znyalq.1 has=0/0 rewind=2/0//0',
  ],
  [
    'deliveries and an owner',
    '4/a/3.1.0.1vxxp68.1 has=0/0/0/4 epochs=1799521061092/0',
    'epochs=1799521061092/0 topic=4/a/3.1.0.1vxxp68.1 has=4/0/0/4 branch=0/0//0',
  ],
  [
    'a rewound and then recreated topic',
    '2/b/1.1.0.znyalq.1 2 0 left=a/1/5/0/0/0/5 lost=0/4/0/4/4108233392 lost=1/5/0/5/1063524197 twice=2/4 has=0/0/0/2',
    'repeated=2/4 topic=5/a has=5/0/0/5 branch=0/0/2/0 rewind=1/2/5/0 ' +
      'topic=2/b/1.1.0.znyalq.1 has=2/0/0/2 branch=2/0//0',
  ],
  [
    'a recreated topic and no offset',
    '2/b/1.1.0.prf1cv.my1if0a0 0 left=a/0/9 lost=0/0/0/9/2368735889 reset=1 epochs=0/0',
    'epochs=0/0 topic=9/a has=0/0 branch=0/0/9/0 topic=2/b/1.1.0.prf1cv.my1if0a0 has=0/0 branch=1/0//0',
  ],
  [
    'an undeletion',
    UNDELETED,
    'topic=13/a/c.1.2.1p3srnd.my1if11s has=13/12/0/10/2/1 branch=1/10/12/10 branch=0/0/9/0 branch=2/9//0',
  ],
] as const)
  test(`converts a history with ${situation}`, () => assert.equal(migrateHistory(earlier), `v1 ${expected}`));

test('reports the records that a sink stores again if it was in the middle of a recovery', () => {
  for (const rest of ['has=9/9/0/9', 'reset=2'])
    assert.match(
      migrateHistory(`9/a 0 9 moved=1/1/10/12/10 ${rest}`),
      /^v1 repeated=10\/12 .* branch=0\/0\/9\/0 branch=2\/9\/\/0$/,
    );
  assert.match(migrateHistory('3/a 2 lost=0/4/0/4/4108233392 has=0/0/0/3'), /^v1 repeated=2\/4 /);
  assert.doesNotMatch(migrateHistory('5/a 2 lost=0/4/0/4/4108233392 has=0/0/0/5'), /repeated/);
});

test('rejects a damaged text, or else converts it without a crash', () => {
  assert.throws(() => migrateHistory(`3/a${' 1'.repeat(1001)}`), /is invalid. Restore it/);
  const edits = fc.tuple(fc.nat(UNDELETED.length), fc.nat(30), fc.stringMatching(/^[\d/= a-]{0,4}$/));
  fc.assert(
    fc.property(edits, ([at, length, inserted]) => {
      try {
        const text = migrateHistory(UNDELETED.slice(0, at) + inserted + UNDELETED.slice(at + length));
        assert.doesNotMatch(text, /NaN|undefined|Infinity/);
      } catch (error) {
        if (!(error instanceof MoldauError)) throw error;
      }
    }),
    { numRuns: 1000 },
  );
});
