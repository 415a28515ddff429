// Kills the worker, the broker and PostgreSQL in turn under pgbench load with DDL, and promotes a standby.
// Our sink replays the topics into another server, whose tables must become identical.
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { cdcConnectors } from '@moldau/cdc';
import { connect } from '@moldau/client';
import { startConnectors } from '@moldau/connect';
import { eventually, freePort, ProgramProcess } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../harness/broker-process.ts';
import { PostgresServer } from '../../harness/postgres-server.ts';
import { runCommand } from '../../harness/run-command.ts';
import { CLI } from '../../harness/serve-command.ts';
import { stimulusDelay } from '../../harness/stimulus-delay.ts';
import { startWorker } from './command-cases.ts';
import { assertSameRows, type CaseTable, dump, type Fixture, sinkConfig, WITH_SCHEMAS } from './fixture.ts';

const SCHEMA = `
  create type kind as enum ('b', 'ä');
  create table "주문" (kind kind, "번호" int, day date, at timestamptz, primary key (kind, "번호")) partition by list (kind);
  create table b partition of "주문" for values in ('b');
  create table a (at timestamptz, day date, "번호" int not null, kind kind not null);
  alter table "주문" attach partition a for values in ('ä');
  create table bulk (id int primary key);`;
const HISTORY_KEY = 'alter table pgbench_history add id bigserial primary key';
const TABLES = ['pgbench_accounts', 'pgbench_branches', 'pgbench_tellers', 'pgbench_history', '주문', 'bulk'];
const LONG = { timeoutMs: 400_000, intervalMs: 1000 };

export const CASES: CaseTable = {
  'the tables are identical, and each change appears once, after kills and a failover': checkFaults,

  async 'a transaction of up to 5 million rows passes in a heap of 256 MB'(f) {
    const rows = f.options.short ? 110_000 : 5_000_000;
    const broker = await startBroker(f);
    await f.useOwnServer();
    await f.sql('create table t (id int primary key, note text)');
    const command = [
      process.execPath,
      '--max-old-space-size=256',
      CLI,
      'cdc',
      f.postgres.url(f.name),
      '--tables',
      't',
      '--brokers',
      broker.bootstrap,
    ];
    const cdc = new ProgramProcess({ name: 'cdc', command, readyPattern: /^Following/ });
    f.cleanup.defer(() => cdc.kill());
    await cdc.ready();
    await f.sql(`insert into t select i, md5(i::text) from generate_series(1, ${rows}) i`);
    await using kafka = connect({ brokers: [broker.bootstrap] });
    void cdc.exited.then(() => kafka.close());
    let count = 0;
    for await (const { key } of kafka.consumer({
      assign: [{ topic: `${f.name}.public.t`, partition: 0 }],
      from: 'earliest',
    })) {
      assert.equal(Buffer.from(key!).toString(), `{"id":${++count}}`);
      if (count === rows) break;
    }
    assert.equal(count, rows, cdc.log);
    return `${rows} rows`;
  },
};

async function startBroker(f: Fixture): Promise<BrokerProcess> {
  const broker = new BrokerProcess(f.options.scratch(), await freePort(), ['--http', 'off']);
  f.cleanup.use(broker);
  await broker.start();
  return broker;
}

async function checkFaults(f: Fixture): Promise<string> {
  const [broker, primary, target] = await Promise.all([
    startBroker(f),
    f.useOwnServer(),
    PostgresServer.start(),
  ]);
  f.cleanup.use(target);
  await target.sql(`create database ${f.name}`);
  for (const [server, steps] of [
    [primary, 'tgp'],
    [target, 'tp'],
  ] as const) {
    await runCommand(server.program('pgbench'), ['-i', '-q', '-I', steps, server.url(f.name)]);
    await server.sql(`${SCHEMA} ${HISTORY_KEY}`, f.name);
  }
  if (f.options.short) await f.sql('delete from pgbench_accounts where aid > 5000');
  const standby = f.cleanup.use(await primary.startStandby());
  const servers = `postgres://postgres@127.0.0.1:${primary.port},127.0.0.1:${standby.port}/${f.name}`;
  const [url, log] = [`http://127.0.0.1:${await freePort()}`, join(f.options.scratch(), 'worker.log')];
  let worker = startWorker(url, broker.bootstrap, log);
  f.cleanup.defer(() => worker.kill());
  const body = JSON.stringify(f.config({ 'connection.url': servers, ...WITH_SCHEMAS }));
  await eventually(async () => {
    const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body };
    assert.ok((await fetch(`${url}/connectors/shop/config`, request)).ok);
  }, LONG);
  await using kafka = connect({ brokers: [broker.bootstrap] });
  const topics = TABLES.map((table) => `${f.name}.public.${table === '주문' ? '_uc8fc_ubb38' : table}`);
  const countRecords = async (topic: string): Promise<number> =>
    (await kafka.admin.offsets.list({ topic, partition: 0, at: 'latest' }, { isolation: 'read_committed' }))
      .offset;
  const waitForGrowth = async (topic: string): Promise<void> => {
    const before = await eventually(() => countRecords(topic), LONG);
    await eventually(
      async () => assert.ok((await countRecords(topic)) > before, `${topic} does not grow; see ${log}`),
      { ...LONG, intervalMs: 100 },
    );
  };
  const killWorker = async (): Promise<void> => {
    await worker.kill();
    worker = startWorker(url, broker.bootstrap, log);
  };
  const stopLoad = startLoad(f);
  // The first kill interrupts the snapshot.
  await waitForGrowth(topics[0]!);
  await killWorker();
  // More than 100,000 rows take several Kafka transactions. The part `stream` also interrupts such a COPY.
  const copiedRows = f.options.short ? 5000 : 130_000;
  const copy = async (): Promise<void> => {
    const [{ next }] = (await f.sql('select coalesce(max(id), 0) + 1 as next from bulk')) as [
      { next: number },
    ];
    await f.sql(`copy bulk from program 'seq ${next} ${next + copiedRows}'`);
    await waitForGrowth(topics[5]!);
    await killWorker();
  };
  const faults = [
    () => broker.kill().then(() => broker.start()),
    () => f.postgres.kill().then(() => f.postgres.restart()),
    copy,
    killWorker,
  ];
  const runFaults = async (count: number): Promise<void> => {
    for (let index = 0; index < count; index++) {
      await waitForGrowth(topics[3]!);
      await faults[index % faults.length]!();
    }
    await waitForGrowth(topics[3]!);
  };
  await runFaults(f.options.short ? 3 : 8);
  await eventually(
    async () =>
      assert.equal(
        (await standby.sql('select from pg_replication_slots where synced and not temporary')).length,
        1,
      ),
    LONG,
  );
  await primary.kill();
  await standby.sql('select pg_promote()');
  f.postgres = standby;
  await runFaults(f.options.short ? 0 : 2);
  await stopLoad();

  const sink = sinkConfig(target.url(f.name), topics, { 'schema.evolution': 'full' });
  await using running = await startConnectors({ plugins: cdcConnectors, kafka, connectors: { copy: sink } });
  for (const table of TABLES) {
    const original = await dump(standby, f.name, table);
    const subject = (): string => `${table} ${running.status.connectors[0]!.reason ?? ''}`;
    await eventually(
      async () => assertSameRows(await dump(target, f.name, table), original, subject()),
      LONG,
    );
  }
  // A row of these tables is inserted once and never updated.
  let inserts = 0;
  for (const index of [3, 5]) {
    const missing = new Set(
      (await f.sql(`select id::int from ${TABLES[index]}`)).map(({ id }) => id as number),
    );
    const created = new Set<number>();
    for await (const { value } of kafka.consumer({
      assign: [{ topic: topics[index]!, partition: 0 }],
      from: 'earliest',
    })) {
      const text = Buffer.from(value!).toString();
      const { op, after } = JSON.parse(text.slice(text.indexOf('"payload":') + '"payload":'.length, -1));
      assert.ok(
        op === 'r' || (!created.has(after.id) && missing.has(after.id)),
        `${TABLES[index]} ${after.id} appears twice`,
      );
      if (op === 'c') created.add(after.id);
      missing.delete(after.id);
      if (missing.size === 0) break;
    }
    inserts += created.size;
  }
  return `${inserts} inserts appeared once`;
}

/**
 * Runs pgbench and DDL against the current primary, across its restarts. Returns a function that stops it.
 */
function startLoad(f: Fixture): () => Promise<unknown> {
  const stopping = new AbortController();
  const repeat = async (work: (round: number) => Promise<unknown>): Promise<void> => {
    for (let round = 0; !stopping.signal.aborted; round++)
      await work(round)
        .catch(() => {})
        .then(() => stimulusDelay(200));
  };
  const pgbench = repeat(() => {
    const child = spawn(
      f.postgres.program('pgbench'),
      ['-n', '-c', '2', '-R', f.options.short ? '20' : '100', '-T', '3', f.postgres.url(f.name)],
      { stdio: 'ignore' },
    );
    return new Promise((resolve) => child.once('close', resolve));
  });
  const others = repeat(async (round) => {
    const [kind, day] = [
      round % 2 === 0 ? 'b' : 'ä',
      ['1500-02-28', 'infinity', '0044-03-15 BC', '-infinity'][round % 4],
    ];
    await f.sql(`insert into "주문" values ('${kind}', ${round}, '${day}', '${day}');
      update "주문" set kind = 'b' where "번호" = ${round - 3}; delete from "주문" where "번호" = ${round - 5} and "번호" % 3 = 0`);
    if (round % 25 === 0)
      await f.sql(
        `alter table pgbench_tellers add c${round} int; update pgbench_tellers set c${round} = tid`,
      );
  });
  const stop = (): Promise<unknown> => (stopping.abort(), Promise.all([pgbench, others]));
  f.cleanup.defer(async () => void (await stop()));
  return stop;
}
