// What another user of the database, or of the worker, must not achieve through the source.
import assert from 'node:assert/strict';
import { cdcConnectors } from '@moldau/cdc';
import { ConfigError, releaseSources } from '@moldau/connect';
import { brief, type CaseTable, type Fixture } from './fixture.ts';

const emit = (text: string, isTransactional = true): string =>
  `select pg_logical_emit_message(${isTransactional}, 'moldau.outbox', ${text});`;
const warnings = (f: Fixture): string => f.logged.map(({ fields }) => fields.reason).join('\n');
const published = async (f: Fixture): Promise<unknown[]> =>
  (await f.sql('select tablename from pg_publication_tables order by 1')).map(({ tablename }) => tablename);

export const CASES: CaseTable = {
  async "another user's tables neither run code as the source, nor hide or stop the others"(f) {
    const long = '$'.repeat(60);
    await f.sql(`create role ${f.name} login; grant create on schema public to ${f.name};
      create table t (id int primary key); create table "${long}" (id int primary key); create table "x\ny" (id int primary key);
      insert into t values (1); insert into "${long}" values (1);
      set role ${f.name}; create table metadata_snapshot (); create table broker_ids (); reset role;
      create schema theirs authorization ${f.name} create table u (id int primary key)`);
    await f.start({ 'table.exclude.list': 'public.x.*' });
    await f.waitForLog('postgres.table_copied', 2);
    assert.deepEqual(await published(f), [long, 't']);
    assert.match(warnings(f), /as a superuser[^]*Reading theirs.u would let its owner run code/);
  },

  async "a publication FOR ALL TABLES does not send the sinks' offsets"(f) {
    await f.sql(`create schema _moldau create table moldau_offsets (id int primary key);
      create table t (id int primary key); insert into _moldau.moldau_offsets values (1);
      create publication ${f.slot} for all tables`);
    await f.start();
    await f.sql('insert into _moldau.moldau_offsets values (2); insert into t values (1)');
    await f.events('t', 1);
    assert.equal(f.status.records, 1);
  },

  async 'a replaced table that the source may not read, or a slow partition, does not stop the others'(f) {
    await f.sql(`create role ${f.name} login replication password 'a'; create table t (id int primary key);
      create table secret (id int primary key); create table p (id int primary key) partition by list (id);
      create function slow(int) returns bool language plpgsql as
        'begin if current_user = ''${f.name}'' then perform pg_sleep(3600); end if; return true; end';
      create domain checked as int check (public.slow(value)); alter table p add v checked;
      create table p1 partition of p for values in (1, 2); insert into secret values (1); insert into p values (1);
      grant select on t, secret, p to ${f.name};
      create publication p for all tables with (publish_via_partition_root)`);
    const url = Object.assign(new URL(f.postgres.url(f.name)), { username: f.name, password: 'a' });
    await f.start({ 'publication.name': 'p', 'connection.url': url.href });
    await f.sql(`drop table secret; create table secret (id int primary key); insert into secret values (2);
      truncate p1; insert into p values (2); insert into t values (1)`);
    assert.deepEqual((await f.events('t', 1)).map(brief), ['c1']);
  },

  async 'a table whose topic another table has is not added'(f) {
    await f.sql('create table a_b (id int primary key)');
    await f.start({ 'topic.naming.strategy': 'replace' });
    await f.sql('create table "a$b" (id int primary key)');
    await f.start({ 'topic.naming.strategy': 'replace' });
    assert.deepEqual(await published(f), ['a_b']);
  },

  async 'hostile outbox messages are diverted, and the source continues'(f) {
    await f.start({
      'outbox.topics': `${f.name}-orders,_.*,connect.*`,
      'message.prefix.include.list': 'moldau.outbox',
    });
    const to = (topic: string, value = 'null'): string => `'{"topic":"${topic}","value":${value}}'`;
    const hostile = [
      emit(to(`${f.name}-orders`), false),
      emit(to(`${f.name}-orders`, '{"length":4000000000}')),
      emit("repeat('x', 20000000)"),
      emit(`${to(`${f.name}-orders`)} || repeat(' ', 70000000)`),
      ...['connect-configs', '__consumer_offsets', `${f.name}-ORDERS`].map((topic) => emit(to(topic))),
    ];
    await f.sql(`${hostile.join('')} ${emit(to(`${f.name}-orders`, '"MQ=="'))}`);
    const records = f.follow(`${f.name}-orders`);
    await f.until(() => records.length > 0);
    assert.deepEqual([records.length, (await f.rejectedEvents(hostile.length)).length], [1, hostile.length]);
  },

  async 'a change above 64 MiB is skipped unless it is captured, and then sets its table aside'(f) {
    await f.sql(`create table t (id int primary key, v text); create table other (v text);
      create publication p for all tables`);
    const config = { 'publication.name': 'p', 'table.include.list': 'public.t' };
    await f.start(config);
    const huge = "repeat('x', 70000000)";
    await f.sql(`select pg_logical_emit_message(true, ${huge}, ''); insert into other values (${huge});
      insert into t values (1)`);
    assert.deepEqual((await f.events('t', 1)).map(brief), ['c1']);
    await f.sql(`insert into t values (2, ${huge})`);
    await f.waitUntilSetAside(/A change of public.t exceeds the limit of 64 MiB/);
  },

  async 'a snapshot sets a table with a row above 64 MiB aside'(f) {
    await f.sql(
      "create table t (id int primary key, v text); insert into t values (1, repeat('x', 70000000))",
    );
    await f.launch({});
    await f.waitUntilSetAside(
      /exceeds the limit of 64 MiB. If a table has such values, exclude their column/,
    );
  },

  async "a router cannot write to the worker's topics"(f) {
    await f.sql('create table t (id int primary key); insert into t values (1)');
    await f.launch({
      transforms: 'route',
      'transforms.route.type': 'RegexRouter',
      'transforms.route.regex': '.*',
      'transforms.route.replacement': 'connect-configs',
    });
    await f.waitUntilSetAside(/internal topic connect-configs/);
  },

  async 'a signal with a costly pattern is ignored'(f) {
    await f.sql(
      'create table signals (id int primary key, type text, data text); create table t (id int primary key); insert into t values (1)',
    );
    await f.start({ 'signal.data.collection': 'public.signals', 'snapshot.mode': 'no_data' });
    for (const [id, pattern] of [`${'.*'.repeat(30)}!`, '.*\\\\..*'].entries())
      await f.sql(
        `insert into signals values (${id}, 'execute-snapshot', '{"data-collections": ["${pattern}"]}')`,
      );
    await f.waitForLog('postgres.signal_ignored');
    assert.deepEqual((await f.events('t', 1)).map(brief), ['r1']);
  },

  async "a source that has never run does not drop another client's slot"(f) {
    await f.sql(`select pg_create_logical_replication_slot('${f.slot}', 'pgoutput')`);
    await assert.rejects(
      releaseSources({ plugins: cdcConnectors, kafka: f.kafka, connectors: { [f.name]: f.config() } }),
      /has not used the slot/,
    );
  },

  async 'a host cannot be a Unix socket'(f) {
    const config = {
      'connection.url': undefined,
      'database.hostname': '/tmp',
      'database.dbname': 'a',
      'database.user': 'a',
    };
    await assert.rejects(f.verify(config), ConfigError);
  },
};
