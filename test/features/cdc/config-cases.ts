// Column filters, and the configs that public Debezium connectors have.
import assert from 'node:assert/strict';
import { brief, type CaseTable, type Fixture, WITH_SCHEMAS } from './fixture.ts';

const DEBEZIUM = 'io.debezium.connector.postgresql.PostgresConnector';
const debezium = (f: Fixture) => ({ 'connector.class': DEBEZIUM, 'slot.name': f.slot });

export const CASES: CaseTable = {
  async 'a column filter that matches nothing publishes nothing'(f) {
    await f.sql("create table t (id int primary key, password text); insert into t values (1, 'secret')");
    const config = { 'column.exclude.list': 't.password' };
    assert.match((await f.verify(config)).join(), /No column matches t.password/);
    await f.launch(config);
    await f.waitForFailure(/No column matches t.password/);
    assert.deepEqual([f.status.records, await f.readSlot('true')], [0, undefined]);
  },

  async 'an excluded column stays excluded after renames, also while the source is stopped'(f) {
    await f.sql(`create table t (id int primary key, old int, password text, note text);
      alter table t drop old; insert into t values (1, 'secret', 'a')`);
    const config = { 'column.exclude.list': 'public.t.password' };
    await f.start(config);
    await f.sql("alter table t rename password to hash; insert into t values (2, 'secret', 'a')");
    await f.events('t', 2);
    assert.match(f.status.warning!, /omits public.t.hash/);
    await f.stopAndRelease();
    await f.sql(`alter table t rename hash to between_names; insert into t values (3, 'secret', 'a');
      alter table t rename between_names to digest; insert into t values (4, 'secret', 'a');
      alter table t rename to u; insert into u values (5, 'secret', 'a')`);
    await f.start(config);
    await f.waitForLog('postgres.table_copied');
    for (const { value } of [...(await f.events('t', 4)), ...(await f.events('u', 5))])
      assert.deepEqual(Object.keys(value.after), ['id', 'note']);
  },

  async "a table's column filter applies to its partitions"(f) {
    await f.sql(`create table t (id int primary key, password text) partition by range (id);
      create table p partition of t default; insert into t values (1, 'secret')`);
    await f.start({ ...debezium(f), 'column.exclude.list': 'public.t.password' });
    assert.deepEqual((await f.events('p', 1))[0]!.value.after, { id: 1 });
  },

  async 'masks apply to snapshots, old rows and renamed columns, and a new mask copies the table'(f) {
    await f.sql(`create table t (id int primary key, pin int, email varchar(8), note jsonb);
      alter table t replica identity full; insert into t values (1, 1234, 'hello', '[1234]')`);
    assert.match((await f.verify({ 'column.mask.with.3.chars': 'pin' })).join(), /No column matches pin/);
    const config = {
      'column.truncate.to.2.chars': 'public.t.(pin|email|note)',
      'column.mask.with.3.chars': 'public.t.pin',
      'column.mask.hash.SHA-256.with.salt.salt': 'public.t.email',
    };
    await f.start();
    await f.start(config);
    const masked = { id: 1, pin: '***', email: 'af5843a0', note: '[1' };
    assert.deepEqual((await f.events('t', 2))[1]!.value.after, masked);
    await f.sql('alter table t rename pin to code; update t set code = null, email = null');
    const { before, after } = (await f.events('t', 3))[2]!.value;
    assert.deepEqual(
      [before.code, before.email, after.code, after.email],
      ['***', masked.email, '***', null],
    );
  },

  async 'ExtractNewRecordState without options deletes the rows of a replica'(f) {
    const table = 'create table t (id int primary key)';
    await f.sql(table);
    const unwrap = { transforms: 'a', 'transforms.a.type': 'io.debezium.transforms.ExtractNewRecordState' };
    await f.start({ ...debezium(f), ...WITH_SCHEMAS, ...unwrap });
    await f.sql('insert into t values (1); delete from t; insert into t values (2)');
    const rows = (await f.events('t', 3)).map(({ value }) => value?.payload ?? null);
    assert.deepEqual(rows, [{ id: 1 }, null, { id: 2 }]);
    await (await f.replicate(table, ['t'], { 'collection.name.format': 't' })).waitUntilEqual();
  },

  async 'a config with former names and with modes that round runs'(f) {
    await f.sql(`create table t (id int primary key, at timestamp, clock time, period interval);
      insert into t values (1, '1969-12-31 23:59:59.999999', '00:00:01.0019', '-1 year -1 month 1 day')`);
    await f.start({
      ...debezium(f),
      'database.server.name': 'former',
      'plugin.name': 'decoderbufs',
      'time.precision.mode': 'connect',
    });
    const { after } = (await f.events('t', 1))[0]!.value;
    assert.deepEqual(after, {
      id: 1,
      at: '1969-12-31T23:59:59.999Z',
      clock: '00:00:01.001',
      period: `PT${(1 - 13 * 30.4375) * 86_400}S`,
    });
    assert.match(JSON.stringify(f.logged), /database.server.name.{1,2} has no effect/);
  },

  async 'a delete has no key until the replica identity includes message.key.columns'(f) {
    await f.sql('create table t (id int primary key, tenant int not null default 1)');
    await f.start({ ...debezium(f), 'message.key.columns': 'public.t:tenant' });
    await f.sql(
      'insert into t values (1, 7), (2, 8); update t set id = 3 where id = 1; delete from t where id = 3',
    );
    await f.events('t', 4);
    await f.sql(/Run: (.*?;)/.exec(f.status.warning!)![1]!);
    await f.sql('delete from t');
    assert.deepEqual((await f.events('t', 6)).map(brief), ['c7', 'c8', 'u7', 'd', 'd8', '-8']);
    assert.equal(f.status.warning, undefined);
  },

  async 'a table without a key is captured if it is append-only, or with the suggested index'(f) {
    await f.sql(`create table log (line text); create table t (a int, b int not null, c int not null);
      create unique index on t (a); create unique index on t (b) where b > 0; create unique index on t (c)`);
    const writer = await f.connect();
    await writer.query('insert into t values (1, 2, 3); update t set a = 2');
    await f.until(async () => {
      await writer.query('select');
      return (await f.sql('select from pg_stat_user_tables where n_tup_upd > 0')).length > 0;
    });
    const named = { ...debezium(f), 'table.include.list': 'public.log,public.t' };
    await f.launch({ ...named, 'table.include.list': 'public.log' });
    await f.waitForFailure(/public.log has no primary key.*"append.only.tables"/);
    await f.sql("update log set line = ''");
    const config = { ...named, 'append.only.tables': '.*' };
    const problems = (await f.verify(config)).join('\n');
    assert.match(problems, /^The table public.t .* REPLICA IDENTITY USING INDEX t_c_idx;$/);
    await f.sql(/run: (.*)/.exec(problems)![1]!);
    await f.start(config);
    await f.sql("insert into log values ('a'); update t set a = 3");
    assert.deepEqual((await f.events('log', 1)).map(brief), ['c']);
    assert.deepEqual((await f.events('t', 2)).map(brief), ['r3', 'u3']);
  },

  async "with Debezium's class name and a router, a table is set aside without losing its deletes"(f) {
    await f.sql(`create table t (id int primary key, a int[]); insert into t values (1), (2);
      create table other (id int primary key)`);
    const config = {
      ...debezium(f),
      'tombstones.on.delete': false,
      transforms: 'a',
      'transforms.a.type': 'org.apache.kafka.connect.transforms.RegexRouter',
      'transforms.a.regex': '(.*)',
      'transforms.a.replacement': '$1_routed',
    };
    await f.start(config);
    await f.sql(`insert into t values (3, '{{1}}'); delete from t where id = 1;
      update t set id = 4 where id = 2; insert into other values (1)`);
    await f.events('other_routed', 1);
    await f.waitUntilSetAside(/public\.t is set aside/);
    await f.start({ ...config, 'text.columns': 'public.t.a' });
    assert.deepEqual((await f.events('t_routed', 6)).map(brief), ['r1', 'r2', 'd1', 'd2', 'r3', 'r4']);
  },

  async 'a table is set aside if its routed topic rejects it, or if its topic is denied'(f) {
    const authorizer = [
      'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
      'allow.everyone.if.no.acl.found=true',
    ];
    await f.useBroker(
      await f.startBroker(
        f.options.scratch(),
        authorizer.flatMap((line) => ['--set', line]),
      ),
    );
    const topic = { resourceType: 'topic', resourceName: `${f.name}.public.denied` } as const;
    await f.kafka.admin.acls.create({
      ...topic,
      principal: 'User:*',
      host: '*',
      operation: 'all',
      permission: 'deny',
    });
    for (const name of ['denied', 'large', 'other'])
      await f.sql(`create table ${name} (id int primary key, v text)`);
    const config = { ...debezium(f), 'topic.creation.default.partitions': 1 };
    await f.start(config);
    await f.sql('insert into denied values (1); insert into other values (1)');
    await f.events('other', 1);
    await f.waitUntilSetAside(/public\.denied is set aside/);
    await f.start({
      ...config,
      'table.exclude.list': 'public.denied',
      transforms: 'a',
      'transforms.a.type': 'org.apache.kafka.connect.transforms.RegexRouter',
      'transforms.a.regex': '.*',
      'transforms.a.replacement': `${f.name}.public.all`,
    });
    await f.sql("insert into large values (1, repeat('x', 2000000)); insert into other values (2)");
    assert.deepEqual((await f.events('all', 1)).map(brief), ['c2']);
    await f.waitUntilSetAside(/public\.large is set aside/);
  },

  async 'skip.messages.without.change omits an update of an excluded column'(f) {
    await f.sql('create table t (id int primary key, n int, seen int); alter table t replica identity full');
    await f.start({ 'skip.messages.without.change': true, 'column.exclude.list': 'public.t.seen' });
    await f.sql('insert into t values (1, 1, 1); update t set seen = 2; update t set n = 2; delete from t');
    assert.deepEqual((await f.events('t', 4)).map(brief), ['c1', 'u1', 'd1', '-1']);
  },

  async 'ByLogicalTableRouter merges tables into a topic of a topic.creation group'(f) {
    await f.sql('create table t1 (id int primary key); create table t2 (id int primary key)');
    await f.start({
      ...debezium(f),
      ...WITH_SCHEMAS,
      transforms: 'a',
      'transforms.a.type': 'io.debezium.transforms.ByLogicalTableRouter',
      'transforms.a.topic.regex': '(.*)\\d',
      'transforms.a.topic.replacement': '$1',
      'topic.creation.default.partitions': 3,
      'topic.creation.groups': 'merged',
      'topic.creation.merged.include': '.*\\.t',
      'topic.creation.merged.partitions': 1,
    });
    await f.sql('insert into t1 values (1); insert into t2 values (1); delete from t1');
    const events = await f.events('t', 4);
    const topic = `${f.name}.public.t`;
    assert.deepEqual(
      events.map(({ key }) => key.payload),
      [1, 2, 1, 1].map((shard) => ({ id: 1, __dbz__physicalTableIdentifier: `${topic}${shard}` })),
    );
    const { key, value } = events[1]!;
    assert.deepEqual(
      [key.schema.name, value.schema.name, value.schema.fields[1].name],
      ['Key', 'Envelope', 'Value'].map((name) => `${topic}.${name}`),
    );
    assert.equal((await f.kafka.admin.topics.describe(topic)).partitions.length, 1);
  },
};
