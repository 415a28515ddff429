// `npm run bench -- replica`: compares a replica with Debezium's JDBC sink and with PostgreSQL's logical
// replication, from the source's database to the replica's.
//
// Invariants:
// - All systems get the same table and the same changes, and one runs at a time.
// - After each load, the replica's rows equal the source's, or the benchmark fails.
// - The CPU time of the databases excludes the sessions that write the changes and that wait for them.
import assert from 'node:assert/strict';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { waitUntil } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { PostgresServer } from '../../test/harness/postgres-server.ts';
import {
  compilerThreads,
  cpuSeconds,
  memory,
  pin,
  processTree,
  reapedSeconds,
  startThreadMeter,
} from '../../test/harness/process-tree.ts';
import { coresInUse, machine, NOISY_CORES } from '../machine.ts';
import { median, percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, noiseWarning, number, page, table, writeReport } from '../report.ts';
import { SERVER_CORE } from '../systems/system.ts';
import { CREATE_ORDERS, insertOrders, listBacklogs, POSTGRES_CONFIG, updateOrders } from './cdc-load.ts';
import {
  createLogicalReplication,
  type Databases,
  type Replicator,
  startDebezium,
  startMoldau,
} from './replicators.ts';

const FLAGS = {
  systems: flag.choices('the systems', ['moldau', 'debezium', 'postgres']),
  before: flag.text('also measure the worker of this checkout', 'DIR'),
  rounds: flag.integer('the number of rounds after the warm-up', 3),
  rows: flag.integer('the rows of the table', 120_000, 1000),
  singles: flag.integer('the number of single changes in each round', 300, 1),
  'no-warm-up': flag.boolean('omits the round of warm-up'),
  profile: flag.text("the directory for a CPU profile of Moldau's worker", 'DIR'),
  out: OUT_FLAG,
};
const SINGLE_INTERVAL_MS = 100;
const TIMEOUT = { timeoutMs: 600_000, intervalMs: 20 };
const CHECKSUM = 'select count(*), sum(hashtextextended(orders::text, 0)) from orders';
const SECTIONS = {
  rate: 'Rows per second',
  delay: 'Delay of a single change (ms)',
  worker: "Worker's CPU time per row (µs)",
  compiler: "The part of it in the JVM's compilers, which a longer warm-up lowers (µs)",
  total: 'CPU time per row of the worker, the broker and both databases (µs)',
  memory: 'Peak memory (MB)',
};

type Sample = Record<keyof typeof SECTIONS, Record<string, number>>;

interface Contender {
  readonly title: string;
  readonly replicator: Replicator;
  readonly samples: Sample[];
}

/** Returns the path of the report. */
export async function replicaBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- replica [FLAG...]', FLAGS, args);
  const { systems, before, rounds, profile, 'no-warm-up': isCold } = options;
  const thisRun = { name: 'replica', args, machine: machine(dataDir) };
  const noise = await coresInUse();
  await using cleanup = new AsyncDisposableStack();
  const startPostgres = async () => cleanup.use(await PostgresServer.start(18, POSTGRES_CONFIG));
  const databases = { source: await startPostgres(), replica: await startPostgres() };
  const contenders: Contender[] = [];
  const add = (title: string, replicator: Replicator) => contenders.push({ title, replicator, samples: [] });
  const place = (name: string) => ({ ...databases, cleanup, directory: join(dataDir, name) });
  const nodeFlags = profile === undefined ? [] : ['--cpu-prof', `--cpu-prof-dir=${resolve(profile)}`];
  if (systems.includes('moldau')) add('Moldau', await startMoldau(root, place('moldau'), nodeFlags));
  if (before !== undefined) add('Moldau before', await startMoldau(before, place('before')));
  if (systems.includes('debezium')) add('Debezium', await startDebezium(place('debezium')));
  if (systems.includes('postgres')) add('PostgreSQL', createLogicalReplication(databases));
  const postmasters = await Promise.all(Object.values(databases).map(findPostmaster));
  pin([process.pid, ...postmasters.flatMap((pid) => processTree(pid))], SERVER_CORE);
  for (let round = isCold ? 1 : 0; round <= rounds; round++)
    for (const { title, replicator, samples } of round % 2 === 0 ? contenders : contenders.toReversed()) {
      const sample = await measure(replicator, databases, postmasters, options);
      const figures = JSON.stringify(sample, (_, v) => (typeof v === 'number' ? Math.round(v) : v));
      log(`round ${round}/${rounds}, ${title}: ${figures}${noiseWarning(noise)}`);
      if (round > 0) samples.push(sample);
    }
  const body = page(
    `Debezium 3.6.0 and PostgreSQL 18. ${rounds === 1 ? 'One round' : `Medians of ${rounds} rounds`}, ${isCold ? 'without' : 'after one round of'} ` +
      'warm-up. See [the method](../README.md#replicas).',
    noise > NOISY_CORES
      ? `**Other programs used ${number(noise, 1)} cores when this run began.** Its rates and delays are worse ` +
          'than those of an idle machine, and not equally so for each system. CPU times are affected less.'
      : '',
    ...Object.keys(SECTIONS).map((section) => renderSection(section as keyof Sample, contenders)),
  );
  return writeReport(options.out, thisRun, { title: 'Replicas', body });
}

function renderSection(section: keyof Sample, contenders: readonly Contender[]): string {
  const measured = contenders.filter(({ samples }) => Object.keys(samples[0]![section]).length > 0);
  if (measured.length === 0) return '';
  const lines = Object.keys(measured[0]!.samples[0]![section]).map((load) => [
    load,
    ...measured.map(({ samples }) => number(median(samples.map((sample) => sample[section][load]!)), 0)),
  ]);
  return table([SECTIONS[section], ...measured.map(({ title }) => title)], lines);
}

async function findPostmaster(server: PostgresServer): Promise<number> {
  const [row] = await server.sql("select split_part(pg_read_file('postmaster.pid'), e'\\n', 1)::int as pid");
  return row!['pid'] as number;
}

let runs = 0;

/** Copies a new table, drains the backlogs, and then follows single changes. */
async function measure(
  replicator: Replicator,
  { source, replica }: Databases,
  postmasters: readonly number[],
  { rows, singles }: { readonly rows: number; readonly singles: number },
): Promise<Sample> {
  const name = `bench${++runs}`;
  const sample: Sample = { rate: {}, delay: {}, worker: {}, compiler: {}, total: {}, memory: {} };
  for (const server of [source, replica]) await server.createDatabase(name);
  await using writer = await source.connect(name);
  await using reader = await replica.connect(name);
  const ownPids: number[] = [];
  for (const client of [writer, reader])
    ownPids.push((await client.query(`select pg_backend_pid() as pid`)).rows[0].pid);
  await writer.query(`${CREATE_ORDERS}; ${insertOrders(rows)}`);
  await reader.query(CREATE_ORDERS);
  const { pids } = replicator;
  const compilers = compilerThreads(pids === undefined ? [] : [pids.worker]);
  const readCpu = (): { worker: number; total: number } => {
    const backends = postmasters.flatMap((pid) => processTree(pid)).filter((pid) => !ownPids.includes(pid));
    const others = pids === undefined ? [] : [pids.worker, pids.broker];
    const total = cpuSeconds([...backends, ...others]) + reapedSeconds(postmasters);
    return { worker: cpuSeconds(others.slice(0, 1)), total };
  };
  const hasArrived = async (id: number, status: string): Promise<boolean> =>
    (await reader.query('select from orders where id = $1 and status = $2', [id, status])).rowCount === 1;
  /** The last row is cheap to find, but Debezium's sink can write it before others. */
  const awaitRows = async (count: number, status: string): Promise<void> => {
    await waitUntil(() => hasArrived(count, status), TIMEOUT);
    const text = 'select count(*)::int from orders where status = $1';
    await waitUntil(async () => (await reader.query(text, [status])).rows[0].count === count, TIMEOUT);
  };
  /** Returns the rows per second. */
  const time = async (load: string, count: number, work: () => Promise<unknown>): Promise<number> => {
    const readCompilerSeconds = startThreadMeter(compilers);
    const [start, startMs] = [readCpu(), performance.now()];
    await work();
    const [elapsedMs, end] = [performance.now() - startMs, readCpu()];
    sample.total[load] = ((end.total - start.total) * 1e6) / count;
    if (pids !== undefined) sample.worker[load] = ((end.worker - start.worker) * 1e6) / count;
    if (compilers.length > 0) sample.compiler[load] = (readCompilerSeconds() * 1e6) / count;
    const [copied, original] = await Promise.all([reader.query(CHECKSUM), writer.query(CHECKSUM)]);
    assert.deepEqual(copied.rows, original.rows, `The replica differs from its source: ${load}`);
    return (count * 1000) / elapsedMs;
  };
  const findSender = async (): Promise<number | undefined> =>
    (await writer.query('select active_pid from pg_replication_slots where slot_name = $1', [name])).rows[0]
      ?.active_pid ?? undefined;

  const copy = `First copy of ${number(rows, 0)} rows, with the start`;
  sample.rate[copy] = await time(copy, rows, async () => {
    await replicator.start(name);
    await awaitRows(rows, 'paid');
  });
  await writer.query(updateOrders(1, 1, 'streaming'));
  await awaitRows(1, 'streaming');

  for (const [changes, perTransaction] of listBacklogs(rows)) {
    const load = `Backlog of ${number(changes, 0)} updates, ${number(perTransaction, 0)} per transaction`;
    const status = `sent ${perTransaction}`;
    // Unlike a restart of the connectors, this adds nothing to the time.
    const sender = (await findSender())!;
    process.kill(sender, 'SIGSTOP');
    await writer.query(updateOrders(changes, perTransaction, status));
    sample.rate[load] = await time(load, changes, async () => {
      process.kill(sender, 'SIGCONT');
      await awaitRows(changes, status);
    });
  }

  const delays: number[] = [];
  await time(`Single updates, ${1000 / SINGLE_INTERVAL_MS} per second`, singles, async () => {
    const startMs = performance.now();
    let arrived = Promise.resolve();
    for (let index = 0; index < singles; index++) {
      const [id, status] = [1 + (index % rows), `done ${index}`];
      // Even intervals could keep one phase to a system's timer.
      await delay(Math.max(0, startMs + (index + Math.random()) * SINGLE_INTERVAL_MS - performance.now()));
      await writer.query('update orders set status = $2 where id = $1', [id, status]);
      const commitMs = performance.now();
      arrived = arrived.then(async () => {
        await waitUntil(() => hasArrived(id, status), { ...TIMEOUT, intervalMs: 1 });
        delays.push(performance.now() - commitMs);
      });
    }
    await arrived;
  });
  for (const percent of [50, 99]) sample.delay[`p${percent}`] = percentile(delays, percent / 100);
  if (pids !== undefined) sample.memory['Worker'] = memory([pids.worker]).peak / 1e6;

  await replicator.stop(name);
  await waitUntil(async () => (await findSender()) === undefined, TIMEOUT);
  for (const server of [source, replica]) await server.sql(`drop database ${name} with (force)`);
  return sample;
}
