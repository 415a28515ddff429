// Tier: ci, because it starts a broker, and DuckDB for each query.

import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { connect, json, topic } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { query } from '../../test-support/query.ts';

const broker = await startBroker();
const kafka = connect(broker.connection);
after(async () => {
  await kafka.close();
  await broker.close();
});

const usual = { tip: 1, fee: 1.5, discount: null, qty: 10, title: 'Up' };
const unusual = new Map<number, object>([
  [0, { title: 1941 }],
  [1100, { tip: 2.5, fee: 0.1 + 0.2, discount: 9, coupon: 'X' }],
  [1101, { discount: 10 }],
  [1102, { qty: 'n/a' }],
]);
const orders = topic('orders', { key: json<string>(), value: json<object>() });
await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
const producer = kafka.producer();
await Promise.all(
  Array.from({ length: 2200 }, (_, i) =>
    producer.send(orders, { key: `o${i}`, value: { ...usual, ...unusual.get(i) } }),
  ),
);

test('finds a key that was written as a JSON string', async () => {
  assert.deepEqual((await query(kafka, "select _offset from orders where _key = 'o7'")).rows, [['7']]);
});

for (const table of ['orders', 'latest(orders)'])
  test(`widens the columns of ${table} for unsampled numbers`, async () => {
    const { columns, rows, notices } = await query(
      kafka,
      `select sum(tip), min(fee), max(discount) from ${table}`,
    );
    assert.deepEqual([rows, notices], [[['2201.5', '0.30000000000000004', '10']], []]);
    assert.equal(columns[2]?.kind, 'number');
  });

test('widens the columns if the first run has no rows', async () => {
  const { rows, notices } = await query(kafka, 'select _offset from orders where tip > 2');
  assert.deepEqual([rows, notices], [[['1100']], []]);
});

test('keeps a column of numbers, with a notice, if one value is text', async () => {
  const { rows, notices } = await query(kafka, 'select max(qty) from orders');
  assert.deepEqual([rows, notices.map(({ kind }) => kind)], [[['10']], ['misfit']]);
});

test('names remedies that work for a rare field and for mixed types', async () => {
  await assert.rejects(query(kafka, 'select coupon from orders'), /topic\('orders', sample := 'all'\)/);
  await assert.rejects(query(kafka, "from orders where title = 'Up'"), /mixed types/);
  const sql =
    "select count(coupon), max(try_cast(qty as double)) from topic('orders', sample := 'all') where (title->>'$') = 'Up'";
  assert.deepEqual((await query(kafka, sql)).rows, [['1', '10']]);
});

test('does not restart a query that reads a file, which could be a pipe', async () => {
  const sql = "select sum(tip), (select count(*) from read_text('package.json')) from orders";
  assert.equal((await query(kafka, sql, { hasFileAccess: true })).notices[0]?.kind, 'misfit');
});

test('explains why an empty topic lacks a column', async () => {
  await kafka.admin.topics.create('refunds');
  await assert.rejects(query(kafka, 'select total from refunds'), /"refunds" is empty/);
});
