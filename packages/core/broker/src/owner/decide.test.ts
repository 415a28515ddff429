import assert from 'node:assert/strict';
import { test } from 'node:test';
import {
  decide,
  type Decision,
  isElsewhere,
  type NodeFacts,
  RESPONSE_MS,
  type StoreFacts,
} from './decide.ts';
import type { Place } from './owner-file.ts';

const PLACE: Place = { path: '/data', inode: '1', birthTime: '1', machine: 'a', device: '1', mount: 'a' };
const CHANGES: Record<string, [change: Partial<Place>, isElsewhere: boolean]> = {
  'cp -a to the same path': [{ inode: '2', birthTime: '2' }, true],
  'a snapshot at another path': [{ path: '/snapshot', device: '2', mount: 'b' }, true],
  'a snapshot on another machine': [{ machine: 'b', mount: 'b' }, true],
  'a renamed directory': [{ path: '/new' }, false],
  'a renamed directory on macOS, or after a restart': [{ path: '/new', mount: undefined }, false],
  'a volume in a container on another node': [{ machine: undefined, mount: 'b' }, false],
  'a file system that numbers its inodes at each mount': [{ inode: '2', mount: 'b' }, false],
  'a chown that changes the birth time': [{ birthTime: '2' }, false],
};

for (const [name, [change, expected]] of Object.entries(CHANGES))
  test(`${name} is ${expected ? 'elsewhere' : 'in its place'}`, () => {
    assert.equal(isElsewhere(PLACE, { ...PLACE, ...change }), expected);
  });

test('another record of the same epoch replaces a node, unless it is a replay of an older one', () => {
  const common = { epoch: 7, backupId: 'b', clusterIds: ['c'] };
  const node: NodeFacts = {
    ...common,
    drill: null,
    token: 'own',
    tokens: ['own'],
    sequence: 5,
    hasClaimed: true,
    predecessor: { state: 'ended' },
    nowMs: 0,
  };
  const decideOn = (sequence: number) =>
    decide(node, {
      record: { ...common, sequence, kind: 'claim', token: 'other', address: '' },
    });
  assert.deepEqual([4, 6].map(decideOn), ['claim', 'replaced']);
});

test('a node that has asked claims after silence, and yields to any newer record', () => {
  const common = { epoch: 7, backupId: 'b', clusterIds: ['c'] };
  const node: NodeFacts = {
    ...common,
    drill: null,
    token: 'own',
    tokens: ['original'],
    sequence: 5,
    hasClaimed: false,
    predecessor: { state: 'asked', sequence: 6, atMs: 0 },
    nowMs: RESPONSE_MS,
  };
  const decideOn = (kind: 'claim' | 'question', sequence: number) =>
    decide(node, {
      record: { ...common, sequence, kind, token: 'original', address: '' },
    });
  assert.equal(decideOn('question', 6), 'claim');
  assert.equal(decideOn('claim', 7), 'copied');
  assert.equal(decideOn('question', 7), 'copied');
});

const CLAIM = { epoch: 7, backupId: 'b', clusterIds: ['c'], sequence: 5 };
const RECORD = { ...CLAIM, kind: 'claim', token: 'earlier', address: '' } as const;
/** The node has restarted after its claim `RECORD`. */
const RESTARTED: NodeFacts = {
  ...CLAIM,
  drill: null,
  token: 'own',
  tokens: ['earlier'],
  hasClaimed: false,
  predecessor: { state: 'ended' },
  nowMs: RESPONSE_MS,
};
const CASES: Record<string, [node: Partial<NodeFacts>, store: Partial<StoreFacts>, expected: Decision]> = {
  'only the points show a takeover': [{}, { record: undefined, pointEpoch: 8 }, 'replaced'],
  'the original still has time to respond': [
    { predecessor: { state: 'asked', sequence: 5, atMs: 1 } },
    {},
    'wait',
  ],
  'the token of an earlier process returns after its own claim': [{ hasClaimed: true }, {}, 'copied'],
  'a snapshot has taken its silence for a failure': [
    { hasClaimed: true },
    { record: { ...RECORD, sequence: 7, token: 'snapshot', silentToken: 'own' } },
    'claim',
  ],
  'it would ask, but the backup has more': [
    { predecessor: { state: 'unknown' } },
    { isAhead: true },
    'behind',
  ],
  'it has moved, and the backup has more but no record': [
    { drill: 'moved' },
    { record: undefined, isAhead: true },
    'behind',
  ],
  'it is a drill that was behind': [{ drill: 'behind' }, {}, 'wait'],
  'it is a drill that was replaced': [{ drill: 'replaced' }, {}, 'wait'],
};

for (const [condition, [node, store, expected]] of Object.entries(CASES))
  test(`a node decides "${expected}" if ${condition}`, () => {
    assert.equal(decide({ ...RESTARTED, ...node }, { record: RECORD, ...store }), expected);
  });
