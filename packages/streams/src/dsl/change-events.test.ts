import assert from 'node:assert/strict';
import { it } from 'node:test';
import { json, string, topic } from '@moldau/client';
import { testDriver } from '../test-driver.ts';

const events = topic('shop.public.users', { key: string(), value: json<object>() });

function createDriver() {
  const driver = testDriver();
  const users = driver.cdcTable(events.name, {
    key: (row: { id: number; name: string; photo?: string }) => row.id,
  });
  return { users, send: (value: object | null) => driver.send(events, { key: '{"id":1}', value }) };
}

it('follows inserts, updates and deletions, with or without the schema envelope', async () => {
  const { users, send } = createDriver();
  await send({ op: 'r', after: { id: 1, name: 'Ada', photo: 'large' } });
  await send({
    schema: {},
    payload: { op: 'u', after: { id: 1, name: 'Bo', photo: '__debezium_unavailable_value' } },
  });
  assert.deepEqual(await users.get(1), { id: 1, name: 'Bo', photo: 'large' });
  await send({ op: 'd', before: { id: 1 }, after: null });
  await send(null);
  assert.equal(await users.get(1), undefined);
});

it('fails on a truncation and on a value that is not a change event', async () => {
  await assert.rejects(createDriver().send({ op: 't' }), /the table was truncated/);
  await assert.rejects(createDriver().send({ id: 1 }), /not a change event/);
});
