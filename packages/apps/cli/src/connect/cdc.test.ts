import assert from 'node:assert/strict';
import { test } from 'node:test';
import { toSourceConfig } from './cdc.ts';

test('takes table names literally, in the schema public by default', () => {
  const options = { tables: 'a+b, sales.*', snapshot: true, config: ['slot.name=a=b'] };
  assert.deepEqual(toSourceConfig('postgres://db/shop?sslmode=require', options, { PGUSER: 'me' }), {
    'connector.class': 'postgres-source',
    'connection.url': 'postgres://db/shop?sslmode=require',
    'database.user': 'me',
    'topic.prefix': 'shop',
    'table.include.list': ['public\\.a\\+b', 'sales\\..*'],
    'slot.name': 'a=b',
  });
});

test("takes table names in the URL's schema, if it names one", () => {
  const config = toSourceConfig('postgres://db/shop?schema=sales', { tables: 'a', snapshot: true }, {});
  assert.deepEqual(config['table.include.list'], ['sales\\.a']);
});

test('selects all tables only with *.*, and none for an outbox', () => {
  const lists = (options: object) =>
    Object.entries(toSourceConfig('postgres://db/shop', { ...options, snapshot: true }, {})).filter(
      ([name]) => name.endsWith('.list'),
    );
  assert.deepEqual(lists({}), []);
  assert.deepEqual(lists({ tables: '*.*' }), [['schema.include.list', '.*']]);
  assert.deepEqual(lists({ outbox: 'orders' }), [['table.exclude.list', '.*']]);
});

test('rejects a URL without a database, and does not repeat its password', () => {
  assert.throws(
    () => toSourceConfig('postgres://me:secret@db', { snapshot: true }, {}),
    /^(?!.*secret).*no database/s,
  );
});
