import assert from 'node:assert/strict';
import { test } from 'node:test';
import { migrateJournal } from './migrate-journal.ts';

test('replaces the generation of a head with its base version', () => {
  const head = {
    rows: [[4, 'orders', '7']],
    partitions: 1,
    first: 1,
    next: 1,
    endOffset: 5,
    hasDeleted: false,
  };
  assert.deepEqual(migrateJournal({ ...head, generation: 2 }), { ...head, base: '2000000000000000' });
  assert.equal(migrateJournal({ ...head, generation: 0.5 }).base, '');
});
