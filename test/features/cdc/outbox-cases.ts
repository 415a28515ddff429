// Events that an application publishes within its own transactions.
import assert from 'node:assert/strict';
import {
  connect,
  json,
  type OutboxConnection,
  queue,
  sendToOutbox,
  string,
  topic,
  toOutboxMessage,
} from '@moldau/client';
import { brief, type CaseTable, type Fixture, UNCOMPRESSED } from './fixture.ts';

const text = (bytes: Uint8Array | null): string | null => bytes && Buffer.from(bytes).toString();

const EMIT = "select pg_logical_emit_message(true, 'moldau.outbox', $1::text)";
const ROUTED_TABLE =
  'create table events (id text primary key, aggregatetype text, aggregateid text, payload text);';
const PARTITIONED_TABLE = `${ROUTED_TABLE.replace(';', ' partition by list (id);')}
  create table other_events partition of events default;`;
const ROUTER = {
  transforms: 'route',
  'transforms.route.type': 'EventRouter',
  'transforms.route.predicate': 'events',
  predicates: 'events',
  'predicates.events.type': 'TopicNameMatches',
  'predicates.events.pattern': '.*events',
};

export const CASES: CaseTable = {
  'the default outbox publishes the records of committed transactions': (f) => checkOutbox(f, undefined),
  'an outbox table publishes the records of committed transactions': (f) => checkOutbox(f, 'public.outbox'),
  'jobs are added, delayed and canceled with their transaction': (f) => checkJobs(f, f.kafka, undefined),

  async 'only a role that was granted it can write to the outbox, without a superuser'(f) {
    const [name, app] = [`${f.name}-orders`, `${f.name}_app`];
    const { 'connection.url': url } = await useOwner(f);
    await f.sql(`create role ${app}; create table t (id int primary key); grant all on t to ${app};
      alter default privileges for role ${f.name} grant all on tables to ${app}, public;
      alter default privileges for role ${f.name} grant all on functions to ${app}`);
    await f.start({ 'connection.url': url, 'outbox.topics': `${name}.*`, 'table.exclude.list': '.*' });
    const client = await f.connect();
    await client.query(`set role ${app}`);
    const message = await toOutboxMessage(name, { value: 'not granted' });
    await assert.rejects(sendToOutbox(client, name, { value: '0' }), /may not write.*GRANT EXECUTE/s);
    await assert.rejects(queue<string>(f.kafka, name).outbox(client).add('0'), /may not write/);
    const insert = 'insert into _moldau_outbox.messages (message) values ($1)';
    await assert.rejects(client.query(insert, [message]), /permission denied/);
    await client.query(EMIT, [message]);
    await f.sql(`set role ${f.name}; grant execute on function _moldau_outbox.send to ${app}`);
    await sendToOutbox(client, name, { value: '1' });
    await assertValues(f, name, ['1']);
    const [rejected] = await f.rejectedEvents(1);
    assert.deepEqual([rejected!.content, /logical message/.test(rejected!.reason)], [message, true]);
  },

  async 'serializable transactions do not conflict through the outbox'(f) {
    const name = `${f.name}-orders`;
    await f.start({ 'outbox.topics': name, 'table.exclude.list': '.*' });
    await f.sql('vacuum analyze _moldau_outbox.messages');
    const clients = [await f.connect(), await f.connect()];
    for (const client of clients) await client.query('begin isolation level serializable');
    for (const value of ['a', 'b']) for (const client of clients) await sendToOutbox(client, name, { value });
    for (const client of clients) await client.query('commit');
    await assertValues(f, name, ['a', 'b', 'a', 'b']);
  },

  async 'a source that can only read prints the statements that create its outbox'(f) {
    const name = `${f.name}-orders`;
    await useOwner(f);
    await f.sql(`create role ${f.name}_cdc login replication password 'a'`);
    const url = Object.assign(new URL(f.postgres.url(f.name)), { username: `${f.name}_cdc`, password: 'a' });
    const config = { 'connection.url': url.href, 'outbox.topics': name, 'table.exclude.list': '.*' };
    const problem = (await f.verify(config)).find((text) => text.includes('no outbox'));
    await f.sql(`set role ${f.name}; ${problem!.split(', run: ')[1]}`);
    assert.deepEqual(await f.verify(config), []);
    await f.start(config);
    await sendToOutbox(await f.connect(), name, { value: '1' });
    await assertValues(f, name, ['1']);
  },

  async "the source neither uses another role's outbox, nor adds a table to another's publication"(f) {
    const config = { 'outbox.topics': 'orders', 'table.exclude.list': '.*' };
    await f.sql('create publication theirs for all tables');
    await f.launch(config);
    await f.waitForFailure(/publication theirs would send the outbox's new table/);
    await f.sql(`drop publication theirs; create role ${f.name};
      create schema _moldau_outbox authorization ${f.name} create table messages (id int primary key, message text)`);
    await f.launch(config);
    await f.waitForFailure(/belongs to the role db\d+, which could publish any event/);
    await f.sql('drop table _moldau_outbox.messages');
    assert.match((await f.verify(config)).join(), /DROP SCHEMA _moldau_outbox CASCADE/);
  },

  async 'an application moves from logical messages to the outbox without losing an event or the order'(f) {
    const name = `${f.name}-orders`;
    const config = { 'outbox.topics': name, 'table.exclude.list': '.*' };
    const withMessages = { ...config, 'message.prefix.include.list': 'moldau.outbox' };
    const client = await f.connect();
    const emit = async (value: string) => await client.query(EMIT, [await toOutboxMessage(name, { value })]);
    // As after an upgrade, the slot has events and is older than the outbox's table.
    await f.start({ 'table.exclude.list': '.*' });
    await f.stop();
    await emit('1');
    await f.start(withMessages);
    await sendToOutbox(client, name, { value: '2' });
    await f.launch(config);
    await f.waitForFailure(/add moldau.outbox to "message.prefix.include.list"/);
    await emit('3');
    await f.start(withMessages);
    await assertValues(f, name, ['1', '2', '3']);
    await f.start({ ...config, 'outbox.allow.change': true });
    await f.start(config);
    await sendToOutbox(client, name, { value: '4' });
    await assertValues(f, name, ['1', '2', '3', '4']);
    assert.equal(f.status.warning, undefined);
  },

  async 'the transactions of Prisma and TypeORM publish their records, and other objects are rejected'(f) {
    const name = `${f.name}-orders`;
    const client = await f.connect();
    const query = async (sql: string, values: string[]) => (await client.query(sql, values)).rows;
    // Prisma's engines are not in the npm registry, so these have only the libraries' signatures.
    const connections: Record<string, OutboxConnection> = {
      Prisma: { $queryRawUnsafe: (sql, ...values) => query(sql, values) },
      TypeORM: { query },
    };
    await assert.rejects(sendToOutbox({} as never, name, { value: '' }), /no method query\(\)/);
    for (const connection of Object.values(connections))
      await assert.rejects(sendToOutbox(connection, name, { value: '' }), /has no outbox/);
    await f.start({ 'outbox.topics': name, 'table.exclude.list': '.*' });
    for (const [value, connection] of Object.entries(connections))
      await sendToOutbox(connection, name, { value });
    const records = f.follow(name);
    await f.until(() => records.length >= 2);
    assert.deepEqual(
      records.map(({ value }) => text(value)),
      ['Prisma', 'TypeORM'],
    );
  },

  async 'jobs pass through an outbox table, from an application that cannot reach the brokers'(f) {
    await using offline = connect({ brokers: ['127.0.0.1:1'] });
    await checkJobs(f, offline, 'public.outbox');
  },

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

  async 'a new outbox table has all its events in the order of the commits, without a superuser'(f) {
    const config = await useOwner(f);
    await f.start(config);
    await f.sql(`set role ${f.name}; ${ROUTED_TABLE} ${insertEvents(f, 1)} delete from events;
      select pg_logical_emit_message(true, 'binary', '\\xff00'::bytea)`);
    await f.sql(
      'alter table events add "It\'s" bool default true, add tags text[], add at timestamptz(3) default now()',
    );
    const slow = await f.connect();
    await slow.query(`begin; ${insertEvents(f, 4)}`);
    const many = Array.from({ length: 1000 }, (_, index) => 10 + index);
    await f.sql(insertEvents(f, 2, ...many));
    await f.until(() => f.status.records > 0);
    await f.start(config);
    await f.sql(insertEvents(f, 3));
    await slow.query(`${insertEvents(f, 5)} commit`);
    await assertEventsAfterSlotCopy(f, [1, 2, ...many, 3, 4, 5]);
  },

  async 'a migration that publishes its new outbox table after some events loses and repeats none'(f) {
    await f.start(ROUTER);
    await f.sql(`${PARTITIONED_TABLE} ${insertEvents(f, 1, 2)}
      alter publication ${f.slot} add table events; ${insertEvents(f, 3)}`);
    await assertEventsAfterSlotCopy(f, [1, 2, 3]);
  },

  async 'the events of a new partition are in order with those of the others'(f) {
    const config = { ...(await useOwner(f)), 'publish.via.partition.root': false };
    await f.sql(`set role ${f.name}; ${PARTITIONED_TABLE}`);
    await f.start(config);
    await f.sql(`set role ${f.name}; create table new_events partition of events for values in (md5('1'), md5('3'));
      ${insertEvents(f, 1, 2, 3)}`);
    await f.start(config);
    await assertEventsAfterSlotCopy(f, [1, 2, 3]);
  },

  async 'without a free slot, the first events of a new outbox table are reported, and not copied'(f) {
    await f.useOwnServer(18, ['max_replication_slots=1']);
    await f.start(ROUTER);
    await f.sql(ROUTED_TABLE + insertEvents(f, 1, 2));
    await f.waitForLog('postgres.events_lost');
    await assertEventsAfterCopies(f, []);
    assert.match(
      f.status.warning!,
      /may be lost if they were written to public\.events before.*slots are in use/,
    );
  },

  async 'a new outbox table that the publication includes has its events once and in order'(f) {
    await f.sql(`create publication ${f.slot} for all tables`);
    await f.start(ROUTER);
    await f.sql(`${ROUTED_TABLE} ${insertEvents(f, 1)} delete from events; ${insertEvents(f, 2, 3, 4, 5)}`);
    await f.waitForLog('postgres.table_captured');
    await assertEventsAfterCopies(f, ['1', '2', '3', '4', '5']);
    assert.equal(f.status.warning, undefined);
  },

  async 'events that their topic rejects are set aside, and the rest of the transaction arrives'(f) {
    const name = `${f.name}-orders`;
    const configs = { 'cleanup.policy': 'compact', 'max.message.bytes': '10000' };
    await f.kafka.admin.topics.create({ topic: name, partitions: 3, configs });
    await f.sql('create table t (id int primary key)');
    await f.start({ 'outbox.topics': name, 'event.processing.failure.handling.mode': 'fail' });
    const client = await f.connect();
    const values = Array.from({ length: 100 }, (_, index) => String(100 + index));
    const large = 'x'.repeat(700_000);
    await client.query('begin; insert into t values (1)');
    for (const value of values) {
      await sendToOutbox(client, name, { value });
      await sendToOutbox(client, name, { key: value, value });
    }
    await sendToOutbox(client, name, { key: 'a', value: large });
    await client.query('insert into t values (2); commit');
    await f.waitForFailure(/cannot be published/);
    await f.start({ ...UNCOMPRESSED, 'outbox.topics': name });
    const rejected = await f.rejectedEvents(values.length + 1);
    assert.deepEqual(
      rejected.map(({ content }) => atob(JSON.parse(content).value)),
      [...values, large],
    );
    const partitions = [0, 1, 2].map((partition) => f.follow(name, partition));
    await f.until(() => partitions.flat().length >= values.length);
    const published = partitions.map((records) => records.map(({ value }) => text(value)!));
    for (const texts of published) assert.deepEqual(texts, texts.toSorted());
    assert.deepEqual(published.flat().toSorted(), values);
    assert.deepEqual((await f.events('t', 2)).map(brief), ['c1', 'c2']);
    assert.match(f.status.warning!, /set aside in the topic db\d+\.rejected/);
  },

  'rows and messages that cannot be published are set aside': (f) => checkRejected(f, {}),
  "rows and messages that cannot be published are set aside under Debezium's name": (f) =>
    checkRejected(f, {
      'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
      'slot.name': f.slot,
    }),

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

async function assertValues(f: Fixture, name: string, expected: readonly string[]): Promise<void> {
  const records = f.follow(name);
  await f.until(() => records.length >= expected.length);
  assert.deepEqual(
    records.map(({ value }) => text(value)),
    expected,
  );
}

function insertEvents(f: Fixture, ...numbers: number[]): string {
  return numbers.map((n) => `insert into events values (md5('${n}'), '${f.name}', 'a', '${n}');`).join('');
}

/** Returns the config of a source whose user owns the database, and is no superuser. */
async function useOwner(f: Fixture): Promise<Record<string, string>> {
  await f.sql(
    `create role ${f.name} login replication password 'a'; alter database ${f.name} owner to ${f.name}`,
  );
  const url = Object.assign(new URL(f.postgres.url(f.name)), { username: f.name, password: 'a' });
  return { ...ROUTER, 'connection.url': url.href };
}

async function assertEventsAfterSlotCopy(f: Fixture, expected: readonly number[]): Promise<void> {
  await f.waitForLog('postgres.table_captured');
  const copies = 'select from pg_replication_slots where temporary and database = current_database()';
  await f.until(async () => (await f.sql(copies)).length === 0);
  await assertEvents(f, expected.map(String));
  assert.equal(f.status.warning, undefined);
}

/** Tables are copied in order, so any copy of the outbox precedes that of a newer table. */
async function assertEventsAfterCopies(f: Fixture, expected: readonly string[]): Promise<void> {
  await f.sql('create table later (id int primary key); insert into later values (1)');
  await f.until(() =>
    f.logged.some(
      ({ event, fields }) => event === 'postgres.table_copied' && fields.table === 'public.later',
    ),
  );
  await assertEvents(f, expected);
}

async function assertEvents(f: Fixture, expected: readonly string[]): Promise<void> {
  await f.sql(insertEvents(f, 9));
  const records = f.follow(`outbox.event.${f.name}`);
  await f.until(() => records.some(({ value }) => text(value) === '9'));
  assert.deepEqual(
    records.map(({ value }) => text(value)),
    [...expected, '9'],
  );
}

async function checkRejected(f: Fixture, config: Record<string, string>): Promise<void> {
  await f.sql(`${ROUTED_TABLE} alter table events add grid int[]`);
  await f.start({ ...ROUTER, ...UNCOMPRESSED, ...config, 'message.prefix.include.list': 'audit' });
  const cases = [
    [
      "insert into events values ('d', 'a', 'a', 'odd', '[2:2][1:1]={{1}}')",
      /Cannot convert.*"payload":"odd"/,
    ],
    ["insert into events values ('a', null, 'a', 'unrouted')", /aggregatetype.*"payload":"unrouted"/],
    ["insert into events values ('b', 'not valid', 'a', 'misrouted')", /INVALID_.*"payload":"misrouted"/s],
    ["insert into events values ('c', 'a', 'a', repeat('x', 70000000))", /row exceeds the limit of 64 MiB/],
    [
      "select pg_logical_emit_message(true, 'audit', repeat('x', 70000000))",
      /message exceeds the limit.*xxx/,
    ],
    ["select pg_logical_emit_message(true, 'audit', repeat('x', 17000000))", /TOO_LARGE.*xxx/s],
  ] as const;
  for (const [index, [statement, expected]] of cases.entries()) {
    await f.sql(insertEvents(f, index) + statement);
    const { reason, content } = (await f.rejectedEvents(index + 1))[index]!;
    assert.match(reason + content.slice(0, 1000), expected);
  }
  await assertEvents(f, Object.keys(cases));
}

async function checkJobs(
  f: Fixture,
  application: Fixture['kafka'],
  table: string | undefined,
): Promise<void> {
  const name = `${f.name}-mails`;
  await f.sql(
    'create table outbox (id bigint generated always as identity primary key, message text not null)',
  );
  const config = {
    'outbox.topics': `${name}.*`,
    'table.exclude.list': '.*',
    'topic.creation.default.partitions': 3,
    ...(table && { 'outbox.table': table }),
  };
  await f.start(config);
  const client = await f.connect();
  const jobs = queue<string>(application, name).outbox(client, table === undefined ? {} : { table });
  await client.query('begin');
  await jobs.add('plain');
  await jobs.add('urgent', { id: 'a', priority: 'high' });
  await jobs.add('duplicate', { id: 'a' });
  await jobs.add('canceled', { id: 'b', delay: 1 });
  await jobs.add('next year', { id: 'c', delay: 365 * 86_400_000 });
  await client.query('commit; begin');
  await jobs.add('rolled back', { id: 'd' });
  await jobs.cancel('a');
  await client.query('rollback');
  await f.start(config);
  await client.query('begin');
  await jobs.cancel('b');
  await jobs.add('replacement', { id: 'b', deliverAt: new Date(0), priority: 'low' });
  await client.query('commit');
  const mails = queue<string>(f.kafka, name);
  await f.until(async () => (await mails.get('b'))?.priority === 'low');
  const ran: string[] = [];
  const stop = new AbortController();
  const run = mails.work((job) => void ran.push(job.value + job.topic.slice(name.length)), {
    signal: stop.signal,
  });
  await Promise.all([mails.wait('a'), mails.wait('b')]);
  await f.until(async () =>
    (await f.kafka.admin.shareGroups.backlog(name, [name])).every(
      ({ waiting, running }) => waiting + running === 0,
    ),
  );
  stop.abort();
  await run;
  assert.deepEqual(ran.sort(), ['plain', 'replacement.low', 'urgent.high']);
  assert.deepEqual([(await mails.get('c'))?.state, await mails.get('d')], ['delayed', undefined]);
  assert.deepEqual(await f.sql('select from outbox'), []);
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
  await assert.rejects(send('before the slot'), table ? /no replication slot/ : /has no outbox/);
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
  const [rejected] = await f.rejectedEvents(1);
  assert.match(rejected!.content, /"topic":"connect-offsets"/);
  assert.deepEqual(await f.sql(`select from ${table ?? '_moldau_outbox.messages'}`), []);
  await f.launch();
  await f.waitForFailure(/has published an outbox/);
  await f.start({ 'outbox.allow.change': true });
}
