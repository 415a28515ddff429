import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tableStates } from './table-states.ts';

test('names the state of each table, and the reason if it needs attention', () => {
  const pending = [{ oid: 1 }, { oid: 2, repair: 'deleting' as const }, { oid: 3 }];
  const plan = {
    tables: [1, 2, 3, 4, 5, 6].map((oid) => ({ oid, schema: 's', name: `t${oid}`, entry: 0, key: [] })),
    pending,
    next: pending[1],
    divergences: new Map([['s.t4', { extent: 'rows' as const, reason: 'migrated' }]]),
    isSetAside: (oid: number) => oid === 1,
  };
  const repairs = { report: { findWarning: (name: string) => (name === 's.t5' ? 'gap' : undefined) } };
  assert.deepEqual(tableStates({ plan, repairs }, { findProblem: () => 'too large' }), [
    { name: 's.t1', state: 'set-aside', reason: 'too large' },
    { name: 's.t2', state: 'repairing' },
    { name: 's.t3', state: 'waiting' },
    { name: 's.t4', state: 'diverged', reason: 'migrated' },
    { name: 's.t5', state: 'diverged', reason: 'gap' },
    { name: 's.t6', state: 'streaming' },
  ]);
});
