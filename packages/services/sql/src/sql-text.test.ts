import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findTables, findTableStart, quoteName, quoteTopic } from './sql-text.ts';

test('quotes only the names that need it', () => {
  assert.deepEqual(
    ['clicks', 'shop.public.orders', 'my-topic', 'shop.Order', 'v.1', 'a.b.c.d'].map(quoteTopic),
    ['clicks', 'shop.public.orders', '"my-topic"', '"shop.Order"', '"v.1"', '"a.b.c.d"'],
  );
  assert.deepEqual(['_key', 'at', 'a.b', 'a"b'].map(quoteName), ['_key', '"at"', '"a.b"', '"a""b"']);
});

test('finds the existing tables of an unfinished query', () => {
  const sql =
    'select a, FROM clicks c, "my-topic" join latest(users) on true join store(app, totals) join cli';
  assert.deepEqual(findTables(sql, new Set(['clicks', 'my-topic', 'users', 'app'])), [
    'clicks',
    '"my-topic"',
    'latest(users)',
    'store(app, totals)',
  ]);
});

test('recognizes where the name of a table belongs', () => {
  assert.deepEqual(findTableStart('select * from\n shop.pu'), { within: undefined, typed: 'shop.pu' });
  assert.deepEqual(findTableStart('from LATEST("my-'), { within: 'latest', typed: '"my-' });
  assert.equal(findTableStart('from clicks where pa'), undefined);
});
