// Each supported version of PostgreSQL, with TLS and SCRAM, and with settings that change the text of values.
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sendToOutbox } from '@moldau/client';
import type { RawConfig } from '@moldau/connect';
import { createTestCa } from '@moldau/runtime/test-support';
import { POSTGRES_VERSIONS } from '../../harness/postgres-server.ts';
import { brief, type CaseTable, type Fixture, toEvent } from './fixture.ts';
import { MigratedDatabase } from './migrations/migrated-database.ts';

const UNUSUAL_SETTINGS = [
  "datestyle = 'German'",
  "timezone = 'Asia/Seoul'",
  "bytea_output = 'escape'",
  "intervalstyle = 'iso_8601'",
  "wal_sender_timeout = '5s'",
  "idle_session_timeout = '2s'",
];

const OLDEST_AND_NEWEST = [POSTGRES_VERSIONS[0], POSTGRES_VERSIONS.at(-1)!];

export const CASES: CaseTable = {
  ...versionCases(OLDEST_AND_NEWEST),

  async 'continues without a copy after a pg_upgrade that keeps the slot'(f) {
    const db = await upgrade(f, 17, { 'offset.mismatch.strategy': 'trust_slot' });
    assert.deepEqual([db.listOperations('t'), db.listOperations('migrated')], ['rcdc', 'rr']);
  },

  async 'repairs its tables after a pg_upgrade that drops the slot'(f) {
    await upgrade(f, f.options.short ? POSTGRES_VERSIONS[0] : 16, { 'snapshot.mode': 'when_needed' });
  },

  async 'a server without logical decoding is reported with the remedy'(f) {
    await f.useOwnServer(18, ['wal_level = replica']);
    assert.match((await f.verify()).join(), /wal_level = replica.*ALTER SYSTEM SET wal_level = logical/);
  },
};

export const MORE_CASES = versionCases(POSTGRES_VERSIONS.slice(1, -1));

function versionCases(versions: readonly number[]): CaseTable {
  return Object.fromEntries(
    versions.map((version) => [
      `PostgreSQL ${version} works with TLS and SCRAM`,
      (f: Fixture) => checkVersion(f, version),
    ]),
  );
}

/** Follows "Upgrading PostgreSQL" in the guide. */
async function upgrade(f: Fixture, version: number, once: RawConfig): Promise<MigratedDatabase> {
  const server = await f.useOwnServer(version);
  const db = await MigratedDatabase.create(
    f,
    `create type plan as enum ('free');
    create table t (id int primary key, plan plan default 'free') partition by range (id);
    create table t1 partition of t default; insert into t values (1);
    create table migrated (id int primary key); insert into migrated values (1)`,
  );
  const topic = `${f.name}-events`;
  const config = { 'outbox.topics': topic };
  const write = async (id: number): Promise<void> => {
    await using client = await server.connect(f.name);
    await client.query(`begin; insert into t values (${id})`);
    await sendToOutbox(client, topic, { value: String(id) });
    await client.query('commit');
  };
  await db.start(config);
  await write(2);
  const [end] = await f.sql('select pg_current_wal_lsn() as lsn');
  await f.until(async () => (await f.readSlot(`confirmed_flush_lsn >= '${end!.lsn}'`)) === true);
  await f.stop();
  await server.upgrade(18);
  await db.sql('delete from t where id = 1; alter table migrated add a int default 1');
  await f.launch(config);
  await f.waitForFailure(/pg_upgrade/);
  await db.start({ ...config, ...once });
  await db.start(config);
  await write(3);
  await db.waitUntilEqual('t');
  await db.waitUntilEqual('migrated');
  const events = f.follow(topic);
  await f.until(() => events.length >= 2 && !/in progress/.test(f.status.warning ?? ''));
  assert.deepEqual(
    events.map((record) => toEvent(record).value),
    [2, 3],
  );
  return db;
}

async function checkVersion(f: Fixture, version: number): Promise<void> {
  const server = await f.useOwnServer(version, UNUSUAL_SETTINGS);
  const ca = createTestCa()!;
  const { cert, key } = ca.sign('/CN=localhost');
  const caFile = join(f.options.scratch(), 'ca.pem');
  writeFileSync(caFile, ca.cert);
  server.writeFile('server.crt', cert);
  server.writeFile('server.key', key);
  server.writeFile(
    'pg_hba.conf',
    'host all postgres 127.0.0.1/32 trust\nhostssl all app 127.0.0.1/32 scram-sha-256\n',
  );
  await server.set('ssl', 'on');
  await server.restart();
  await f.sql(`create role app login replication password 's3cret'; grant create on database ${f.name} to app;
    grant create on schema public to app; set role app;
    create table t (id int primary key, at timestamptz, b bytea, i interval, twice int generated always as (id * 2) stored) partition by range (id);
    create table t1 partition of t default; insert into t values (1, '2026-01-02 03:04:05+00', '\\x00ff', '1 day')`);
  const config = {
    'connector.class': 'io.debezium.connector.postgresql.PostgresConnector',
    'connection.url': undefined,
    'database.hostname': 'localhost',
    'database.port': server.port,
    'database.dbname': f.name,
    'database.user': 'app',
    'database.password': 's3cret',
    'database.sslmode': 'verify-full',
    'database.sslrootcert': caFile,
    'publish.via.partition.root': true,
  };
  assert.match((await f.verify({ ...config, 'database.password': 'wrong' })).join(), /denied access/);
  assert.match((await f.verify({ ...config, 'database.sslrootcert': undefined })).join(), /Cannot use TLS/);
  await f.start(config);
  await f.sql(
    "insert into t select 2, at, b, i from t; select pg_logical_emit_message(false, 'note', 'hello')",
  );
  await f.events('message', 1);
  await f.start({ ...config, 'snapshot.request.id': '1' });
  const events = await f.events('t', 4);
  assert.deepEqual(events.map(brief), ['r1', 'c2', 'r1', 'r2']);
  for (const {
    key: { id },
    value,
  } of events)
    assert.deepEqual(value.after, { id, at: '2026-01-02T03:04:05.000000Z', b: 'AP8=', i: 'PT86400S' });
  const [slot] = await f.sql('select to_jsonb(s) as slot from pg_replication_slots s');
  assert.equal(slot!.slot.failover, version >= 17 ? true : undefined);
}
