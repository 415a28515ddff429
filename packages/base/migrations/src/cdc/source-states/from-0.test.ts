import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateSourceState } from './from-0.ts';

const cursor = { signature: 'id 23', values: ['144'] };
/** As 51f6fa967 has stored it while it copied a table after a migration. */
const SNAPSHOTS = {
  pending: [{ oid: 16435, repair: 'copying', isThrottled: true, rows: 144, cursor }],
  overlaps: [],
  newestOid: 16440,
  hasStableKeys: true,
  outbox: 'logical messages',
  version: 8,
};

test('a copy in progress keeps its cursor and its limited rate', () => {
  assert.deepEqual(migrateSourceState('snapshots', SNAPSHOTS), {
    ...SNAPSHOTS,
    format: 1,
    pending: [{ oid: 16435, repair: 'copying', followsMigration: true, rows: 144, cursor }],
  });
});

test('a table that awaits its truncate event still gets it', () => {
  const { pending } = migrateSourceState('snapshots', { pending: [{ oid: 1, replaces: true }] });
  assert.deepEqual(pending, [{ oid: 1, needsTruncate: true }]);
});

test('adds only the optional fields that a page lacks', () => {
  assert.equal(migrateSourceState('snapshots', { pending: [] }).hasStableKeys, false);
  assert.deepEqual(migrateSourceState('tables', { version: 1 }), { version: 1, format: 1, divergences: {} });
  const divergences = { 'public.big': { extent: 'values', reason: 'A column was added.' } };
  assert.deepEqual(migrateSourceState('tables', { divergences }).divergences, divergences);
});

test('leaves a malformed plan for the source to report', () => {
  for (const pending of [7, [null]])
    assert.deepEqual(migrateSourceState('snapshots', { pending }).pending, pending);
});
