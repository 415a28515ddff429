import assert from 'node:assert/strict';
import { test } from 'node:test';
import { NameCompleter } from './name-completer.ts';

const COLUMNS: Record<string, string[]> = {
  clicks: ['page', 'user id', 'group', 'p\u001b[2J', '가격'],
  'latest(users)': ['plan'],
  "read_csv('a.csv')": ['price'],
};

const createCompleter = (): NameCompleter =>
  new NameCompleter({
    listTopics: async () => ['clicks', 'orders', 'orders-retry', 'shop.public.orders'],
    listStores: async () => ["'shop', 'views'", "'other', 'views'"],
    listColumns: async (table) => COLUMNS[table] ?? assert.fail('There is no such table.'),
  });

for (const [text, expected] of Object.entries({
  'select * FROM c|': ['clicks', 'cdc('],
  'from latest(c|)': ['clicks'],
  'from cdc(shop.p|': ['shop.public.orders'],
  'from store(sh|': ["'shop', 'views'"],
  'describe ord|': ['"orders"', '"orders-retry"'],
  'from "orders-|': ['"orders-retry"'],
  'select c.p| from clicks c join latest(users)': ['page', 'plan'],
  'from clicks\nwhere u|': ['"user id"'],
  'from clicks where 가|': ['가격'],
  'from clicks where g|': ['"group"'],
  "from read_csv('a.csv') select a, clicks, p|": ['price'],
  'from missing where p|': [],
}))
  test(`completes ${JSON.stringify(text)}`, async () => {
    const [candidates] = await createCompleter().complete(...(text.split('|') as [string, string]));
    assert.deepEqual(candidates, expected);
  });

test('completes the columns of the previous statement if there is no FROM yet', async () => {
  const completer = createCompleter();
  completer.endStatement('from clicks;');
  assert.deepEqual(await completer.complete('select p', ''), [['page'], 'p']);
});
