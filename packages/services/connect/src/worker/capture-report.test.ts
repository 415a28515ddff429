import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { SourceTable } from '../api/connector.ts';
import { captureReport } from './capture-report.ts';

test('keeps a table that needs attention when it shortens the list', () => {
  const tables = Array.from({ length: 5000 }, (_, index): SourceTable => ({
    name: `public.t${index}`,
    state: 'streaming',
  }));
  const report = captureReport({ slot: 's', tables: [...tables, { name: 'last', state: 'set-aside' }] })!;
  assert.equal(report.tableCount, 5001);
  assert.equal(report.tables[0]!.name, 'last');
  assert.ok(report.tables.length < 5000);
});

test('does not change while the retained WAL stays within one segment', () => {
  assert.deepEqual(
    captureReport({ slot: 's', retainedBytes: 0 }),
    captureReport({ slot: 's', retainedBytes: 9_000_000 }),
  );
});
