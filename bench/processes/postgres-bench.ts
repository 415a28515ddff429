// `npm run bench -- postgres`: measures what many broker processes cost one PostgreSQL server.
// docs/operations/scaling.md turns the results into a model.
//
// Every load is light and paced, so that dozens of processes fit on two cores. The server has no standby.
import { setTimeout as delay } from 'node:timers/promises';
import { openPostgres } from '@moldau/broker/postgres';
import { connect } from '@moldau/client';
import { buildBatch } from '@moldau/protocol/records';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { flag } from '../../test/harness/flags.ts';
import { checkErrors, produceBatch } from '../../test/harness/requests.ts';
import { Services } from '../../test/harness/services.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { OUT_FLAG, readOptions, rejectOptions } from '../options.ts';
import { memory } from '../../test/harness/process-tree.ts';
import { type Cells, log, number, page, table, today, writeReport } from '../report.ts';
import { Host } from './host.ts';

const FLAGS = {
  processes: flag.text('the sizes of the cluster; each process needs 110 MB (default: 2,8,24)', 'N,...'),
  seconds: flag.integer('the length of each measurement', 3),
  out: OUT_FLAG,
};

const COMMITS_PER_SECOND = 20;
const CHANGES_PER_SECOND = 10;
const WARMUP_MS = 1000;
/** The total rate of the load with large commits. It is low enough for all of it to go through PostgreSQL. */
const BULK_BYTES_PER_SECOND = 8e6;
const COUNTERS = {
  name: '',
  text: `
    select (select sum(calls) from public.pg_stat_statements(false))::float8 as statements,
      txid_snapshot_xmax(txid_current_snapshot())::float8 as writes,
      (pg_current_wal_lsn() - '0/0')::float8 as "walBytes",
      (select count(*) from pg_stat_activity where datname like 'host%')::float8 as connections`,
};

type Counters = Record<'statements' | 'writes' | 'walBytes' | 'connections', number>;

/** Returns the path of the report. */
export async function postgresBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- postgres [FLAG...]', FLAGS, args);
  const sizes = (options.processes ?? '2,8,24').split(',').map(Number);
  if (!sizes.every((size) => Number.isInteger(size) && size > 0))
    rejectOptions(`--processes ${options.processes}: expected positive integers`);
  const loadRows: Cells[] = [];
  const hostRows: Cells[] = [];
  await using services = await Services.start({ standby: false });
  await services.query(`alter system set max_connections = ${Math.max(...sizes) * 8 + 20}`);
  await services.query(`alter system set shared_preload_libraries = 'pg_stat_statements'`);
  await services.postgres('stop');
  await services.postgres('start');
  await services.query('create extension pg_stat_statements schema public');
  const url = `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`;
  const database = await openPostgres({ url, clock: new NodeClock() });
  const readCounters = async (): Promise<Counters> => (await database.query<Counters>(COUNTERS))[0]!;
  for (const processes of sizes) {
    const startMs = performance.now();
    const host = await Host.start(services, dataDir, processes, '0,1');
    const startup = (performance.now() - startMs) / 1000;
    const sizesMb = [memory([host.pid]).resident, memory(host.brokerPids).resident / processes].map((bytes) =>
      number(bytes / 2 ** 20, 0),
    );
    loadRows.push(...(await measureLoads(host, options.seconds * 1000, readCounters)));
    const times = [startup, await host.stop()].map((seconds) => number(seconds, 1));
    hostRows.push([processes, ...times, ...sizesMb]);
    log(hostRows.at(-1)!.join(' | '));
  }
  await database.close();
  const rates = ['Operations/s', 'Connections', 'Statements/s', 'Write transactions/s', 'WAL, KB/s'];
  const md = page(
    `# Many processes on one PostgreSQL (${today()})`,
    'Everything shares two cores. The brokers run from a checkout, and PostgreSQL has no standby.',
    table(['Processes', 'Load', ...rates, 'PostgreSQL CPU, ms/s', 'Broker CPU, ms/s'], loadRows),
    table(['Processes', 'Startup, s', 'Shutdown, s', 'Supervisor, MB', 'Each process, MB'], hostRows),
  );
  return writeReport(options.out, `${today()}-postgres`, { md });
}

/** Calls `action` at a fixed rate, or less often if it is slow. Returns the number of calls. */
async function pace(perSecond: number, durationMs: number, action: (i: number) => Promise<unknown>) {
  const startMs = performance.now();
  let calls = 0;
  for (; (calls * 1000) / perSecond < durationMs && performance.now() < startMs + durationMs; calls++) {
    await Promise.all([action(calls), delay(startMs + ((calls + 1) * 1000) / perSecond - performance.now())]);
  }
  return calls;
}

/** Sends one record at a time to each process, so that each request is one commit. Returns their number. */
async function commit(leaders: Map<number, number[]>, bytes: number, durationMs: number): Promise<number> {
  const records = buildBatch({ records: [{ timestamp: Date.now(), value: new NodeRandom().bytes(bytes) }] });
  const counts = [...leaders].map(async ([port, [index]], i) => {
    using client = await WireClient.open(port);
    // Spread the processes' commits over the interval.
    await delay((i / leaders.size) * (1000 / COMMITS_PER_SECOND));
    return await pace(COMMITS_PER_SECOND, durationMs, async () => {
      checkErrors('Produce', await produceBatch(client, 't', [index!], records));
    });
  });
  return (await Promise.all(counts)).reduce((sum, count) => sum + count, 0);
}

/** Returns one table row for each load. */
async function measureLoads(host: Host, durationMs: number, readCounters: () => Promise<Counters>) {
  const processes = host.brokerPids.length;
  const leaders = await host.createTopic('t', processes);
  await using kafka = connect({ brokers: [`127.0.0.1:${host.port}`] });
  const change = (i: number) =>
    kafka.admin.configs.alter({ type: 'topic', name: 't', set: { 'retention.ms': String(1e9 + i) } });
  const bulkBytes = Math.round(BULK_BYTES_PER_SECOND / COMMITS_PER_SECOND / processes);
  const loads: Record<string, () => Promise<number>> = {
    idle: () => delay(durationMs, 0),
    'metadata changes': () => pace(CHANGES_PER_SECOND, durationMs, change),
    'commits of 1 KB': () => commit(leaders, 1000, durationMs),
    [`commits of ${Math.round(bulkBytes / 1000)} KB`]: () => commit(leaders, bulkBytes, durationMs),
  };
  // The other processes learn of the topic, and then prepare their statements.
  await delay(WARMUP_MS);
  await commit(leaders, 1000, WARMUP_MS);
  const rows: Cells[] = [];
  for (const [name, load] of Object.entries(loads)) {
    const before = await readCounters();
    const { result, seconds, cores } = await host.measure(load);
    const after = await readCounters();
    const rate = (counter: keyof Counters): number => (after[counter] - before[counter]) / seconds;
    const cells = [result / seconds, after.connections, rate('statements'), rate('writes')];
    const costs = [rate('walBytes') / 1000, cores.postgres * 1000, cores.brokers * 1000];
    const numbers = [...cells.map((cell) => number(cell, 0)), ...costs.map((cost) => number(cost, 1))];
    rows.push([processes, name, ...numbers]);
    log(rows.at(-1)!.join(' | '));
  }
  return rows;
}
