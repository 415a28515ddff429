import assert from 'node:assert/strict';
import { test } from 'node:test';
import { startTestConsole } from '../../../test-support/test-console.ts';
import type { FirstQuery } from './sql-contract.ts';

test('responds with exact values and notices, also to a form in read-only mode', async () => {
  await using api = await startTestConsole(
    { topics: { orders: {} } },
    { readOnly: true, sql: { maxRows: 1 } },
  );
  const producer = api.kafka.producer();
  for (const value of ['{"id":9007199254740993}', '{"id":1}']) await producer.send('orders', { value });
  const sql = 'select id, hour(to_timestamp(0)) as hour from orders order by id desc';
  const body = new URLSearchParams({ sql, timeZone: 'Asia/Seoul' });
  const text = await (await api.fetch('/api/v1/sql', { method: 'POST', body })).text();
  assert.match(text, /"rows":\[\n\{"id":9007199254740993,"hour":9\}\n\]/);
  assert.partialDeepStrictEqual(JSON.parse(text), { isExact: false, notices: [{ kind: 'limit' }] });
});

test('rejects a missing query, unknown fields, and any query if SQL is off', async () => {
  await using api = await startTestConsole({}, { sql: { maxQueries: 0 } });
  for (const path of ['/sql', '/sql/events']) {
    assert.equal((await api.request('POST', path)).status, 400);
    assert.equal((await api.request('POST', path, { sql: 'select 1', hasFileAccess: true })).status, 400);
    assert.equal((await api.request('POST', path, { sql: 'select 1' })).body.code, 'SQL_DISABLED');
  }
});

test('suggests a first query that suits the topic', async () => {
  const compacted = { configs: { 'cleanup.policy': 'compact' } };
  await using api = await startTestConsole({
    topics: { 'page-views': {}, users: compacted, 'shop.public.orders': compacted },
  });
  const producer = api.kafka.producer();
  await producer.send('page-views', { key: '0', value: '['.repeat(5000) + ']'.repeat(5000) });
  await producer.send('page-views', { key: '1', value: '{"op":"view","source":"ads"}' });
  for (const value of ['{"op":"d","source":{},"before":{"id":1},"after":null}', null])
    await producer.send('shop.public.orders', { key: '{"id":1}', value });
  const suggest = async (topic: string) =>
    (await api.request<FirstQuery>('GET', `/topics/${topic}/first-query`)).body.sql.split('\n')[1];
  assert.equal(await suggest('page-views'), 'from "page-views"');
  assert.equal(await suggest('users'), 'from latest(users)');
  assert.equal(await suggest('shop.public.orders'), 'from cdc(shop.public.orders)');
});
