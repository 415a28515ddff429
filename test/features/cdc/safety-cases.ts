// The source never harms the database, and never continues silently after a gap.
import assert from 'node:assert/strict';
import { brief, type CaseTable, toEvent } from './fixture.ts';

const TABLE = 'create table t (id int primary key)';

export const CASES: CaseTable = {
  async 'the slot advances while only other databases write'(f) {
    await f.sql(TABLE);
    await f.start();
    const [{ lsn }] = (await f.postgres.sql(
      `create table ${f.name} as select generate_series(1, 50000); select pg_current_wal_lsn() as lsn`,
    )) as [{ lsn: string }];
    await f.until(async () => (await f.readSlot(`confirmed_flush_lsn >= '${lsn}'`)) === true);
    assert.equal(typeof f.status.retainedBytes, 'number');
    await f.start();
    await f.sql('insert into t values (1)');
    assert.deepEqual((await f.events('t', 1)).map(brief), ['c1']);
  },

  async 'a table without a key stays writable, and is captured once it has one'(f) {
    await f.sql(`${TABLE}; create table log (n int); insert into log values (1)`);
    await f.launch({ 'table.include.list': 'public.t,public.log' });
    await f.waitForFailure(/ALTER TABLE public\.log REPLICA IDENTITY FULL/);
    assert.deepEqual(await f.sql('select from pg_publication'), []);
    assert.equal(await f.readSlot('true'), undefined);
    await f.start({ 'publication.autocreate.mode': 'all_tables' });
    assert.match(JSON.stringify(f.logged), /public\.log has no primary key/);
    assert.match(f.status.warning!, /public\.log has no primary key/);
    await f.sql('update log set n = 2; alter table log add primary key (n)');
    assert.deepEqual((await f.events('log', 1)).map(brief), ['r2']);
    assert.equal(f.status.warning, undefined);
  },

  async 'each missing grant is reported with the statement that adds it'(f) {
    const user = `${f.name}_user`;
    await f.sql(`create role ${user} login; create schema sales; create table sales.t (id int primary key);
      insert into sales.t values (1); alter table sales.t enable row level security`);
    const config = { 'connection.url': f.postgres.url(f.name, user), 'table.include.list': 'sales.t' };
    const statements: string[] = [];
    for (let problems = await f.verify(config); problems.length > 0; problems = await f.verify(config)) {
      assert.ok(statements.length < 10, problems.join());
      statements.push(/[Rr]un: (.*?;)(?: On Amazon.*)?$/.exec(problems[0]!)![1]!);
      await f.sql(statements.at(-1)!);
    }
    assert.match(statements.join(), /REPLICATION.*GRANT CREATE.*GRANT SELECT.*BYPASSRLS.*ADD TABLE sales\.t/);
    await f.start(config);
    assert.deepEqual((await f.events('sales.t', 1)).map(brief), ['r1']);
  },

  async 'the source stops before it can act as a synchronous standby'(f) {
    const server = await f.useOwnServer();
    await f.sql(TABLE);
    await f.start();
    await server.set('synchronous_standby_names', '*');
    await f.waitForFailure(/synchronous_standby_names is '\*'/);
    assert.match((await f.verify()).join(), /synchronous standby/);
    await server.set('synchronous_standby_names', 'FIRST 1 (a, "Moldau Connect")');
    assert.match((await f.verify()).join(), /synchronous standby/);
  },

  async 'a missing, advanced or invalidated slot stops a source with trust_offset'(f) {
    const server = await f.useOwnServer(18, ['max_slot_wal_keep_size = 16MB']);
    await f.sql(TABLE);
    const faults: readonly (readonly [RegExp, () => Promise<unknown>])[] = [
      [/does not exist/, () => f.sql(`select pg_drop_replication_slot('${f.slot}')`)],
      [
        /ahead of the stored offset/,
        () =>
          f
            .sql(`select pg_replication_slot_advance('${f.slot}', pg_current_wal_lsn())`)
            .then(() => f.takeOver()),
      ],
      [
        /has invalidated the slot/,
        async () => {
          for (let count = 0; count < 4; count++)
            await server.sql("select pg_logical_emit_message(false, '', ''), pg_switch_wal()");
          await server.sql('checkpoint');
        },
      ],
    ];
    await f.start();
    const records = f.follow(`${f.name}.public.t`);
    for (const [index, [pattern, cause]] of faults.entries()) {
      await f.stopAndRelease();
      await f.sql(`insert into t values (${index})`);
      await cause();
      await f.launch({ 'offset.mismatch.strategy': 'trust_offset' });
      await f.waitForFailure(pattern);
      await f.start({ 'snapshot.mode': 'when_needed' });
      await f.until(() => records.some(({ key }) => Buffer.from(key!).includes(`:${index}}`)));
    }
  },

  async 'a new source needs a limit for its slot, or a slot that the user has created'(f) {
    const server = await f.useOwnServer(18, ['max_slot_wal_keep_size = -1']);
    await f.sql(`${TABLE}; insert into t values (1)`);
    await f.launch();
    await f.waitForFailure(/does not limit the WAL/);
    await f.stop();
    assert.deepEqual(
      await f.sql('select from pg_publication union all select from pg_replication_slots'),
      [],
    );
    const [problem] = await f.verify();
    const [limit, reload, ...create] = problem!.match(/(?:ALTER|SELECT|CREATE) [^;]+;/g)!;

    await server.set('idle_replication_slot_timeout', '1d');
    await f.until(async () => (await f.verify()).length === 0);
    await server.set('idle_replication_slot_timeout', '0');
    await f.until(async () => (await f.verify()).length === 1);
    await f.sql(`alter database ${f.name} set neon.logical_replication_max_snap_files = 300`);
    assert.deepEqual(await f.verify(), []);
    await f.sql(`alter database ${f.name} reset all`);
    await server.sql('create role azure_pg_admin');
    assert.deepEqual(await f.verify(), []);
    await server.sql('drop role azure_pg_admin');

    for (const statement of create) await f.sql(statement);
    await f.start();
    await f.events('t', 1);
    await f.sql('insert into t values (2)');
    assert.deepEqual((await f.events('t', 2)).map(brief), ['r1', 'c2']);
    await f.start();
    await f.until(() => /does not limit the WAL/.test(f.status.warning ?? ''));
    assert.equal(f.status.state, 'running');
    for (const statement of [limit, reload!]) await f.sql(statement);
    await f.until(() => f.status.warning === undefined);
  },

  async 'a slot that exceeds its limit is replaced, and the table is repaired, without a config'(f) {
    const server = await f.useOwnServer(18, ['max_slot_wal_keep_size = 16MB']);
    await f.sql(`${TABLE}; insert into t values (1), (2)`);
    await f.start();
    const records = f.follow(`${f.name}.public.t`);
    const hasRows = (ids: string): boolean => {
      const latest = new Map(records.map(toEvent).map(({ key, value }) => [key.id, value?.after]));
      return [...latest.keys()].filter((id) => latest.get(id)).join() === ids;
    };
    const exceedLimit = async (): Promise<void> => {
      await server.sql(
        "select pg_logical_emit_message(false, '', ''), pg_switch_wal() from generate_series(1, 4)",
      );
      await server.sql('checkpoint');
    };
    await f.stopAndRelease();
    await f.sql('delete from t where id = 1; insert into t values (3)');
    await exceedLimit();
    assert.equal(await f.readSlot('wal_status'), 'lost');
    await f.start();
    await f.until(() => hasRows('2,3'));

    // An open transaction keeps the slot of a running source from advancing.
    const open = await f.connect();
    await open.query('begin; delete from t where id = 2; insert into t values (4)');
    await exceedLimit();
    await open.query('commit');
    await f.waitForLog('postgres.creating_slot', 2);
    await f.until(() => hasRows('3,4'));
    await f.sql('insert into t values (5)');
    await f.until(() => hasRows('3,4,5'));
  },

  async 'a dropped publication stops the source'(f) {
    await f.sql(TABLE);
    await f.start();
    await f.sql(`drop publication ${f.slot}; insert into t values (1)`);
    await f.waitForFailure(/publication .* does not exist/);
  },

  async 'a table that was removed from the publication for a while is copied again'(f) {
    await f.sql(`${TABLE}; insert into t values (0)`);
    await f.start();
    await f.stop();
    await f.sql(`alter publication ${f.slot} drop table t`);
    await f.sql('delete from t; insert into t values (1)');
    await f.start();
    assert.deepEqual((await f.events('t', 4)).map(brief), ['r0', 'd0', '-0', 'r1']);
  },

  async 'PostgreSQL shuts down promptly, and the source continues after its restart'(f) {
    const server = await f.useOwnServer(18, ["wal_sender_timeout = '10min'"]);
    await f.sql(TABLE);
    await f.start();
    await f.sql('insert into t values (1)');
    await server.sql('create table other as select 1');
    await server.restart();
    await f.sql('insert into t values (2)');
    assert.deepEqual((await f.events('t', 2)).map(brief), ['c1', 'c2']);
  },

  async 'a failover that loses published changes stops the source'(f) {
    const primary = await f.useOwnServer(17);
    await f.sql(TABLE);
    const standby = f.cleanup.use(await primary.startStandby());
    const url = `postgres://postgres@127.0.0.1:${primary.port},127.0.0.1:${standby.port}/${f.name}`;
    await f.start({ 'connection.url': url });
    await f.until(async () => {
      await primary.sql('select pg_log_standby_snapshot()');
      return (
        (await standby.sql('select from pg_replication_slots where synced and not temporary')).length > 0
      );
    });
    await primary.set('synchronized_standby_slots', '');
    await standby.stop();
    await f.sql('insert into t values (1)');
    await f.events('t', 1);
    await f.stop();
    await primary.kill();
    await standby.restart();
    await standby.sql('select pg_promote()');
    // The new history soon has the LSN of the lost change too.
    await standby.sql('insert into t select generate_series(2, 5000)', f.name);
    await f.launch({ 'connection.url': url });
    await f.waitForFailure(/changes that the database has lost/);
  },
};
