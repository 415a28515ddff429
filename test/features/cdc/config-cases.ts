// Column filters, and the configs that public Debezium connectors have.
import assert from 'node:assert/strict';
import { type CaseTable, type Fixture, WITH_SCHEMAS } from './fixture.ts';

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
};
