import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableDefinition } from '../server/table-definitions.ts';
import { compareShape, type PublishedShape } from './published-shape.ts';

const ID = { number: 1, name: 'id', typeOid: 23, modifier: -1, xid: '1', isFilled: false, labels: null };
const columns = [ID, { ...ID, number: 2, name: 'a' }];
const TABLE: TableDefinition = {
  oid: 1,
  file: 1,
  key: ['id'],
  columns,
  lastColumn: 2,
  lastDroppedColumn: 0,
  partitions: [],
};

const findExtent = (shape: Pick<PublishedShape, 'key' | 'identity'>, table = TABLE): string | undefined =>
  compareShape({ oid: 1, columns, ...shape }, table)?.extent;

void test('an event with another key diverges, also with REPLICA IDENTITY FULL', () => {
  assert.equal(findExtent({ key: ['id'] }), undefined);
  assert.equal(findExtent({ key: ['a'] }), 'keys');
  assert.equal(findExtent({ key: ['a'], identity: ['a'] }), 'keys');
  assert.equal(findExtent({ key: [] }), 'all');
});

void test('a key that always differs from the definition causes no repair', () => {
  assert.equal(findExtent({ key: ['id'], identity: ['id', 'a'] }, { ...TABLE, key: ['a', 'id'] }), undefined);
  assert.equal(findExtent({ key: [], identity: [] }, { ...TABLE, hasInvalidKeyIndex: true }), undefined);
  assert.equal(findExtent({ key: [] }, { ...TABLE, key: ['id', 'unpublished'] }), undefined);
});
