// Tier: ci, because each query starts a process.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { connect } from '@moldau/client';
import { startBroker } from '@moldau/testing';
import { query } from '../../test-support/query.ts';

const GUIDE = readFileSync(new URL('../../../../../docs/guides/sql/tables.md', import.meta.url), 'utf8');

test('the queries of the guide give the results in their comments', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  await using producer = kafka.producer();
  await kafka.admin.topics.create({ topic: 'orders', partitions: 1 });
  for (const [value] of GUIDE.matchAll(/^\{.*/gm)) await producer.send('orders', { value });
  const examples = [...GUIDE.matchAll(/```sql\n(.*)\n-- (.*)/g)];
  assert.equal(examples.length, GUIDE.split('```sql').length - 1);
  for (const [, sql, expected] of examples) {
    const { rows, notices } = await query(kafka, sql!);
    assert.deepEqual([rows.flat().join(', '), notices], [expected, []]);
  }
});

test('an instant with nanoseconds keeps its digits and follows the time zone', async () => {
  await using broker = await startBroker();
  await using kafka = connect(broker.connection);
  await using producer = kafka.producer();
  await kafka.admin.topics.create({ topic: 'spans' });
  await producer.send('spans', { value: '{"started":"2026-01-01T20:00:00.123456789Z"}' });
  const { rows } = await query(kafka, 'select started, started::date from spans', { timeZone: 'Asia/Seoul' });
  assert.deepEqual(rows, [['2026-01-02T05:00:00.123456789+09:00', '2026-01-02']]);
});
