// `moldau cdc`, and the source on a worker.
import assert from 'node:assert/strict';
import { CLEAN_EXIT, freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { runCommand } from '../../harness/run-command.ts';
import { CLI } from '../../harness/serve-command.ts';
import { brief, type CaseTable, type Fixture } from './fixture.ts';

export const CASES: CaseTable = {
  async '`moldau cdc` checks, copies, follows, copies again and drops its slot'(f) {
    await f.sql(
      'create table "Orders" (id int primary key); insert into "Orders" values (1); create table other (id int primary key)',
    );
    const args = [CLI, 'cdc', f.postgres.url(f.name), '--brokers', f.broker.brokers.join()];
    await assert.rejects(
      runCommand(process.execPath, [...args, '--tables', 'missing']),
      /status 1.*No table matches public\.missing/s,
    );
    for (const [flags, count] of [
      [[], 2],
      [['--copy', 'Orders'], 5],
    ] as const) {
      const cdc = new ProgramProcess({
        name: 'cdc',
        command: [process.execPath, ...args, '--tables', 'Orders', ...flags],
        readyPattern: /^Copied \d rows? of public\.Orders/,
      });
      f.cleanup.defer(() => cdc.kill());
      await cdc.ready();
      await f.sql(`insert into "Orders" values (${count})`);
      await f.events('Orders', count);
      assert.equal(await cdc.terminate(), CLEAN_EXIT);
    }
    assert.deepEqual((await f.events('Orders', 5)).map(brief), ['r1', 'c2', 'r1', 'r2', 'c5']);
    assert.deepEqual(await f.sql('select tablename from pg_publication_tables'), [{ tablename: 'Orders' }]);
    await runCommand(process.execPath, [...args, '--drop', '--yes']);
    assert.deepEqual(await findLeftovers(f), []);
  },

  async '`moldau cdc` asks for the tables, and lists the columns that their events then have'(f) {
    await f.sql(`create table users (id int primary key, email text, password_hash text, pin text,
        twice int generated always as (id * 2) stored);
      create table "Cards" (id int primary key, number text); create table log (n int);
      insert into users values (1, 'a', 'h', 'p'); insert into "Cards" values (1, 'n')`);
    const args = [CLI, 'cdc', f.postgres.url(f.name), '--brokers', f.broker.brokers.join()];
    await assert.rejects(
      runCommand(process.execPath, args),
      /Name them in --tables.*pass --tables '\*\.\*'/s,
    );
    const onlyKeyless = [...args, '--check', '--config', 'table.exclude.list=public.users,public.Cards'];
    await assert.rejects(runCommand(process.execPath, onlyKeyless), /public\.log .*key/);
    assert.deepEqual(await findLeftovers(f), []);
    const listColumns = async (readyPattern: RegExp, ...flags: string[]): Promise<string[]> => {
      let output = '';
      const command = [process.execPath, ...args, '--tables', '*.*', ...flags];
      const cdc = new ProgramProcess({
        name: 'cdc',
        command,
        readyPattern,
        onOutput: (text) => (output += text),
      });
      f.cleanup.defer(() => cdc.kill());
      await cdc.ready();
      await cdc.terminate();
      assert.match(output, /^Will publish nothing or only a part of a table: .*public\.log /m);
      return output.match(/(?<=^Will publish )public.*/gm) ?? [];
    };
    assert.deepEqual(await listColumns(/^The database is ready/, '--check'), [
      'public.Cards: id, number',
      'public.users: id, email, password_hash, pin',
    ]);
    assert.deepEqual(await findLeftovers(f), []);

    const [{ version } = {}] = await f.sql("select current_setting('server_version_num')::int as version");
    // A publication can have a column list from PostgreSQL 15.
    if (version < 150_000) return;
    await f.sql(`create publication ${f.slot} for table "Cards" (id)`);
    const filters = ['column.exclude.list=.*hash,public.users.id', 'column.mask.with.2.chars=.*pin'];
    assert.deepEqual(await listColumns(/^Following/, '--config', ...filters), [
      'public.Cards: id',
      'public.users: id (in the key), email, pin (masked)',
    ]);
    const [[card], [user]] = [await f.events('Cards', 1), await f.events('users', 1)];
    assert.deepEqual(
      [card!.value.after, user!.key, user!.value.after],
      [{ id: 1 }, { id: 1 }, { email: 'a', pin: '**' }],
    );
  },

  async 'a worker validates the source, reports its retained WAL, and offers to drop its slot'(f) {
    await f.sql('create table t (id int primary key); insert into t values (1); create table log (n int)');
    const url = `http://127.0.0.1:${await freePort()}`;
    const worker = startWorker(url, f.broker.brokers.join());
    f.cleanup.defer(() => worker.kill());
    const call = (method: string, path: string, body?: object): Promise<string> =>
      fetch(url + path, {
        method,
        headers: { 'content-type': 'application/json' },
        body: body === undefined ? null : JSON.stringify(body),
      })
        .then((response) => response.text())
        .catch(() => '');
    await f.until(async () => (await call('GET', '/connectors')) === '[]');
    const invalid = f.config({ name: 'shop', 'table.include.list': 'public.log' });
    assert.match(
      await call('PUT', '/connector-plugins/postgres-source/config/validate?verify=true', invalid),
      /REPLICA IDENTITY FULL/,
    );
    const remove = (...flags: string[]) =>
      runCommand(process.execPath, [CLI, 'connect', 'delete', 'shop', '--worker', url, '--yes', ...flags]);
    for (const flag of ['--keep-slot', '--drop-slot']) {
      await call('PUT', '/connectors/shop/config', f.config());
      await f.until(async () =>
        /moldau_connect_source_retained_bytes\{.*\} [1-9]/.test(await call('GET', '/metrics')),
      );
      await f.events('t', 1);
      await f.until(async () =>
        /"slot":"moldau_.*"public.t","state":"streaming"/.test(await call('GET', '/connectors/shop/status')),
      );
      await assert.rejects(remove(), new RegExp(`replication slot ${f.slot}.*--drop-slot`, 's'));
      await remove(flag);
      assert.equal((await findLeftovers(f)).length, flag === '--keep-slot' ? 2 : 0);
    }
    await call('PUT', '/connectors/shop/config', f.config());
    assert.deepEqual((await f.events('t', 2)).map(brief), ['r1', 'r1']);
  },
};

export function startWorker(url: string, brokers: string, logFile?: string): ProgramProcess {
  const command = [
    process.execPath,
    CLI,
    'connect',
    'serve',
    '--listen',
    new URL(url).host,
    '--brokers',
    brokers,
    // A group's members then show on which worker they run.
    '--client-id',
    new URL(url).host,
  ];
  return new ProgramProcess({ name: 'the worker', command, logFile, signalAtExit: 'SIGKILL' });
}

function findLeftovers(f: Fixture): Promise<unknown[]> {
  return f.sql(
    'select from pg_publication union all select from pg_replication_slots where database = current_database()',
  );
}
