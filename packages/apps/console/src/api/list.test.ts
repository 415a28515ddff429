import assert from 'node:assert/strict';
import { test } from 'node:test';
import { listQuery, selectPage } from './list.ts';

const items = [
  { name: 'd', size: 2 },
  { name: 'Ab', size: null },
  { name: 'c', size: 10 },
  { name: 'b', size: 2 },
];

function select(query: object): [string, number] {
  const page = selectPage(items, listQuery(['name', 'size']).parse(query), ({ name }) => name);
  return [page.items.map(({ name }) => name).join(), page.total];
}

test('sorts unknown values last in both orders, and ties by name', () => {
  assert.deepEqual(select({ sort: 'size' }), ['b,d,c,Ab', 4]);
  assert.deepEqual(select({ sort: 'size', order: 'desc' }), ['c,b,d,Ab', 4]);
});

test('searches in any case, and counts the matches of all pages', () => {
  assert.deepEqual(select({ search: 'B', pageSize: '1', page: '2' }), ['b', 2]);
  assert.deepEqual(select({ search: 'a' }), ['Ab', 1]);
});
