import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ColumnDefinition, TableDefinition } from '../server/table-definitions.ts';
import { findDivergence } from './find-divergence.ts';
import { compareShape } from './published-shape.ts';

const BIGINT = 20;
const TEXT = 25;
const ID = { number: 1, name: 'id', typeOid: 23, modifier: -1, xid: '1', isFilled: false, labels: null };
const NAME = { ...ID, number: 2, name: 'name', typeOid: 1043, modifier: 14 };
const PLAN = { ...ID, number: 4, name: 'plan', typeOid: 20_000, labels: { 20_001: 'free' } };
const PARTITION = { oid: 7, file: 7, xid: '1', isAttached: false };
const TABLE: TableDefinition = {
  oid: 1,
  file: 1,
  key: ['id'],
  columns: [ID, NAME, PLAN],
  lastColumn: 4,
  lastDroppedColumn: 0,
  partitions: [PARTITION],
};

type Change = Partial<TableDefinition>;

const alter = (column: ColumnDefinition, change: Partial<ColumnDefinition>): Change => ({
  columns: TABLE.columns.map((each) => (each === column ? { ...each, xid: '2', ...change } : each)),
});
const add = (change: Partial<ColumnDefinition>): Change => ({
  columns: [...TABLE.columns, { ...ID, number: 5, name: 'new', ...change }],
  lastColumn: 5,
});
const addPartition = (change: object): Change => ({
  partitions: [PARTITION, { ...PARTITION, oid: 8, file: 8, ...change }],
});

const CHANGES: Readonly<Record<string, Readonly<Record<string, Change>>>> = {
  nothing: {
    'a new column without a value': add({}),
    'a new excluded column': { lastColumn: 5, file: 2 },
    'a new default or constraint': alter(NAME, {}),
    'a longer varchar': alter(NAME, { modifier: 24 }),
    'a varchar that becomes text': alter(NAME, { typeOid: TEXT, modifier: -1 }),
    'a new enum label': alter(PLAN, { labels: { ...PLAN.labels, 20_002: 'paid' } }),
    'TRUNCATE or VACUUM FULL': { file: 2 },
    'a new partition': addPartition({}),
    'a new partition that has partitions': addPartition({ file: 0 }),
  },
  values: {
    'a new column with a constant default': add({ isFilled: true }),
    'a new column with a volatile default': { ...add({}), file: 2 },
    'a column that was excluded before': add({ number: 3 }),
    'a renamed column': alter(NAME, { name: 'title' }),
    'a dropped column': { columns: [ID, PLAN], lastDroppedColumn: 2 },
    'a column that is dropped and added again': { ...alter(NAME, { number: 5 }), lastColumn: 5 },
    'a column that is added and dropped again': { lastColumn: 5, lastDroppedColumn: 5 },
    'another type without a rewrite': alter(NAME, { typeOid: 1184 }),
    'another precision': alter(PLAN, { modifier: 3 }),
    'a rewrite that keeps the type': { ...alter(NAME, {}), file: 2 },
    'a renamed enum label': alter(PLAN, { xid: '1', labels: { 20_001: 'basic' } }),
    'an attached partition': addPartition({ isAttached: true }),
  },
  rows: {
    'a rewritten key': { ...alter(ID, {}), file: 2 },
    'a wider integer key': { ...alter(ID, { typeOid: BIGINT }), file: 2 },
    'a swapped table': { oid: 2 },
    'a dropped partition': { partitions: [] },
    'a dropped partition and a renamed column': { ...alter(NAME, { name: 'title' }), partitions: [] },
    'a truncated partition': { partitions: [{ ...PARTITION, file: 9 }] },
    'a new partition that is truncated': addPartition({ file: 9 }),
    'a partition that is attached again': { partitions: [{ ...PARTITION, xid: '2' }] },
  },
  keys: {
    'another key column': { key: ['name'] },
    'a renamed key': { ...alter(ID, { name: 'number' }), key: ['number'] },
    'a key that becomes text': alter(ID, { typeOid: TEXT }),
    'a swapped table with another key': { oid: 2, key: ['id', 'name'] },
  },
};

for (const [extent, changes] of Object.entries(CHANGES))
  test(`finds the migrations after which ${extent} can differ`, () => {
    for (const [name, change] of Object.entries(changes))
      assert.equal(findDivergence(TABLE, { ...TABLE, ...change })?.extent ?? 'nothing', extent, name);
  });

test('a partition that only the stream has shown counts as dropped', () => {
  const before = { ...TABLE, streamedPartitions: [8] };
  assert.equal(findDivergence(before, TABLE)?.extent, 'rows');
  assert.equal(findDivergence(before, { ...TABLE, ...addPartition({}) }), undefined);
});

test('events differ from a table unless they lack only its new columns', () => {
  const table = { ...TABLE, columns: TABLE.columns.map((column, position) => ({ ...column, position })) };
  const shape = { oid: 1, key: ['id'], identity: ['id'], columns: [ID, NAME, PLAN], width: 3 };
  for (const [change, extent] of [
    [{}, undefined],
    [{ columns: [ID, NAME], width: 2 }, undefined],
    [{ columns: [ID, NAME] }, 'values'],
    [{ columns: [ID, PLAN, NAME] }, 'values'],
    [{ columns: [ID, { ...NAME, name: 'title' }, PLAN] }, 'values'],
    [{ columns: [ID, { ...NAME, typeOid: BIGINT }, PLAN] }, 'values'],
    [{ oid: 2 }, 'rows'],
    [{ key: ['name'], identity: ['name'] }, 'keys'],
  ] as const)
    assert.equal(compareShape({ ...shape, ...change }, table)?.extent, extent, JSON.stringify(change));
});
