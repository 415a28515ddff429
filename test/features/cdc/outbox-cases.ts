// Events that an application publishes within its own transactions.
import assert from 'node:assert/strict';
import { json, sendToOutbox, string, topic } from '@moldau/client';
import type { CaseTable, Fixture } from './fixture.ts';

const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

const ROUTED_TABLE =
  'create table events (id text primary key, aggregatetype text, aggregateid text, payload text);';
const ROUTER = {
  transforms: 'route',
  'transforms.route.type': 'EventRouter',
  'transforms.route.predicate': 'events',
  predicates: 'events',
  'predicates.events.type': 'TopicNameMatches',
  'predicates.events.pattern': '.*events',
};

export const CASES: CaseTable = {
  'logical messages publish the records of committed transactions': (f) => checkOutbox(f, undefined),
  'an outbox table publishes the records of committed transactions': (f) => checkOutbox(f, 'public.outbox'),

  async 'an outbox table with a new key is not published again'(f) {
    await f.sql(ROUTED_TABLE + insertEvents(f, 1));
    await f.start(ROUTER);
    await f.sql(
      `${insertEvents(f, 2)} alter table events drop constraint events_pkey, add primary key (id, aggregateid)`,
    );
    await f.start({ ...ROUTER, 'snapshot.request.id': 'all tables' });
    await assertEventsAfterCopies(f, ['1', '2']);
    assert.equal(f.status.warning, undefined);
  },

  async 'the events before a new outbox table was published are reported, and not copied'(f) {
    await f.start(ROUTER);
    await f.sql(ROUTED_TABLE + insertEvents(f, 1, 2));
    await f.waitForLog('postgres.events_lost');
    await assertEventsAfterCopies(f, []);
    assert.match(f.status.warning!, /may be lost if they were written to public\.events before/);
  },

  async 'a new outbox table that the publication includes has its events once and in order'(f) {
    await f.sql(`create publication ${f.slot} for all tables`);
    await f.start(ROUTER);
    await f.sql(`${ROUTED_TABLE} ${insertEvents(f, 1)} delete from events; ${insertEvents(f, 2, 3, 4, 5)}`);
    await f.waitForLog('postgres.table_captured');
    await assertEventsAfterCopies(f, ['1', '2', '3', '4', '5']);
    assert.equal(f.status.warning, undefined);
  },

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

function insertEvents(f: Fixture, ...numbers: number[]): string {
  return numbers.map((n) => `insert into events values (md5('${n}'), '${f.name}', 'a', '${n}');`).join('');
}

/** Tables are copied in order, so any copy of the outbox precedes that of a newer table. */
async function assertEventsAfterCopies(f: Fixture, expected: readonly string[]): Promise<void> {
  await f.sql('create table later (id int primary key); insert into later values (1)');
  await f.until(() =>
    f.logged.some(
      ({ event, fields }) => event === 'postgres.table_copied' && fields.table === 'public.later',
    ),
  );
  await f.sql(insertEvents(f, 9));
  const records = f.follow(`outbox.event.${f.name}`);
  await f.until(() => records.some(({ value }) => text(value) === '9'));
  assert.deepEqual(
    records.map(({ value }) => text(value)),
    [...expected, '9'],
  );
}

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
