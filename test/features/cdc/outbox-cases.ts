// Events that an application publishes within its own transactions.
import assert from 'node:assert/strict';
import { json, sendToOutbox, string, topic } from '@moldau/client';
import type { CaseTable, Fixture } from './fixture.ts';

const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

export const CASES: CaseTable = {
  'logical messages publish the records of committed transactions': (f) => checkOutbox(f, undefined),
  'an outbox table publishes the records of committed transactions': (f) => checkOutbox(f, 'public.outbox'),

  async "Debezium's transforms route a logical message"(f) {
    await f.start({
      'message.prefix.include.list': 'outbox',
      transforms: 'decode,route',
      'transforms.decode.type':
        'io.debezium.connector.postgresql.transforms.DecodeLogicalDecodingMessageContent',
      'transforms.route.type': 'io.debezium.transforms.outbox.EventRouter',
    });
    const event = { id: 'e1', aggregatetype: f.name, aggregateid: '7', payload: { total: 12 } };
    await f.sql(
      `select pg_logical_emit_message(true, 'other', 'x'), pg_logical_emit_message(true, 'outbox', '${JSON.stringify(event)}')`,
    );
    const records = f.follow(`outbox.event.${f.name}`);
    await f.until(() => records.length > 0);
    assert.deepEqual(
      [text(records[0]!.key), text(records[0]!.value), records[0]!.headers.text('id')],
      ['7', '{"total":12}', 'e1'],
    );
  },
};

async function checkOutbox(f: Fixture, table: string | undefined): Promise<void> {
  const orders = topic(`${f.name}-orders`, { key: string(), value: json<{ total: number }>() });
  const options = table === undefined ? {} : { table };
  await f.sql(
    'create table outbox (id bigint generated always as identity primary key, message text not null)',
  );
  const client = await f.connect();
  const send = (key: string): Promise<void> =>
    sendToOutbox(client, orders, { key, value: { total: 1 }, headers: { a: 'b' } }, options);
  await assert.rejects(send('before the slot'), /no replication slot/);
  await assert.rejects(sendToOutbox(client, 'large', { value: 'x'.repeat(800_000) }), /outbox allows/);
  await f.start({
    'outbox.topics': orders.name,
    'table.exclude.list': '.*',
    ...(table && { 'outbox.table': table }),
  });
  for (const [key, end] of [
    ['1', 'commit'],
    ['2', 'rollback'],
  ]) {
    await client.query('begin');
    await send(key!);
    await client.query(end!);
  }
  await sendToOutbox(client, 'connect-offsets', { value: 'forged' }, options);
  await send('3');
  const records = f.follow(orders.name);
  await f.until(() => records.length >= 2);
  assert.deepEqual(
    records.map(({ key, value, headers }) => [text(key), text(value), headers.text('a')]),
    ['1', '3'].map((key) => [key, '{"total":1}', 'b']),
  );
  const [rejected] = await f.events('message', 1);
  assert.match(
    Buffer.from(rejected!.value.message.content, 'base64').toString(),
    /"topic":"connect-offsets"/,
  );
  assert.deepEqual(await f.sql('select from outbox'), []);
  await f.launch();
  await f.waitForFailure(/has published an outbox/);
  await f.start({ 'outbox.allow.change': true });
}
