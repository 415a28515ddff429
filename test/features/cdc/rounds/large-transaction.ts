// A transaction that is far larger than the worker's memory reaches a replica, and appears at once. The
// built-in worker runs the source and the sink, with the least memory that it gets by default.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { PostgresServer } from '../../../harness/postgres-server.ts';
import { memory, processTree } from '../../../harness/process-tree.ts';
import { type Fixture, QUERY_WAIT } from '../fixture.ts';
import { Reports } from './reports.ts';

const WORKER_MIB = 320;
const ROW_BYTES = 4000;
const SCHEMA = `create table t (id int primary key, body text); alter table t alter body set storage plain;
  create table total (id int primary key, rows int)`;
const CHECKSUM = 'select count(*), sum(hashtext(body)::bigint # id) from t';

export async function checkLargeTransaction(f: Fixture, bytes: number): Promise<string> {
  const rows = Math.ceil(bytes / ROW_BYTES);
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--connect-memory', String(WORKER_MIB)];
  const broker = f.cleanup.use(await f.startBroker(join(f.options.scratch(), 'data'), flags));
  await f.useOwnServer();
  const replica = f.cleanup.use(await PostgresServer.start(18, ['wal_level = replica']));
  await replica.sql(SCHEMA);
  await f.sql(`${SCHEMA}; insert into total values (1, 0)`);
  const sink = {
    'connector.class': 'debezium-postgres',
    'connection.url': replica.url(),
    topics: `${f.name}.public.t,${f.name}.public.total`,
    'collection.name.format': '${source.table}',
    'insert.mode': 'upsert',
  };
  for (const [name, config] of Object.entries({ source: f.config(), sink })) {
    const request = { method: 'PUT', headers: { 'content-type': 'application/json' } };
    await eventually(async () => {
      const url = `http://${http}/connect/connectors/${name}/config`;
      const response = await fetch(url, { ...request, body: JSON.stringify(config) });
      assert.ok(response.ok, await response.text());
    }, QUERY_WAIT);
  }
  let seen: number | null = null;
  await using reports = new Reports({
    server: replica,
    database: 'postgres',
    // A scan would read all uncommitted rows.
    query: `select (select rows from total), (select count(*)::int from t where id in (1, ${rows})) as ends`,
    pauseMs: 100,
    check(row) {
      assert.equal(row.ends, row.rows === rows ? 2 : 0);
      seen = row.rows;
    },
  });
  await reports.until(() => seen === 0);
  const worker = findWorker(broker.pid);
  assert.ok(worker !== undefined, 'the broker has no worker');

  // The bodies repeat too rarely for a batch to compress them.
  await f.sql(`update total set rows = ${rows};
    with bodies as materialized (select n, string_agg(md5(n || ' ' || part), '') as body
      from generate_series(0, 999) n, generate_series(1, ${ROW_BYTES / 32}) part group by n)
    insert into t select id, body from generate_series(1, ${rows}) id join bodies on n = id % 1000`);
  const startMs = performance.now();
  await reports.until(
    () => {
      assert.equal(findWorker(broker.pid), worker, `the worker has ended: ${broker.log}`);
      return seen === rows;
    },
    () => `the worker has transferred ${readTransferredMegabytes(worker)} MB`,
  );
  const seconds = Math.round((performance.now() - startMs) / 1000);
  const peakMib = Math.round(memory([worker]).peak / 2 ** 20);
  await reports.stop();
  assert.deepEqual(await replica.sql(CHECKSUM), await f.sql(CHECKSUM));
  assert.ok(peakMib <= WORKER_MIB, `the worker's peak RSS was ${peakMib} MiB`);
  return `${(rows * ROW_BYTES) / 1e9} GB in ${seconds} s, with a peak RSS of ${peakMib} MiB`;
}

function findWorker(brokerPid: number): number | undefined {
  return processTree(brokerPid, (name) => name === 'moldau-connect')[0];
}

/** In steps of 100, so that an idle worker shows no progress. */
function readTransferredMegabytes(pid: number): number {
  const [, bytes] = /rchar: (\d+)/.exec(readFileSync(`/proc/${pid}/io`, 'utf8'))!;
  return Math.floor(Number(bytes) / 1e8) * 100;
}
