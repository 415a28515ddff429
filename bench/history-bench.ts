// `npm run bench -- history`: compares the cluster engine's statements on a short and a long history. Both
// databases are in one PostgreSQL server, and run each operation in turns.
import { readFileSync } from 'node:fs';
import { LongHistory } from '@moldau/broker/test-support/storage';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { clusterStatus } from '@moldau/storage-tools/status';
import { flag } from '../test/harness/flags.ts';
import { Services } from '../test/harness/services.ts';
import { coresInUse, machine } from './machine.ts';
import { median } from './measurement.ts';
import { OUT_FLAG, readOptions } from './options.ts';
import { type Cells, log, noiseWarning, number, page, table, writeReport } from './report.ts';

const FLAGS = {
  short: flag.integer('the objects of the short history', 10_000),
  long: flag.integer('the objects of the long history', 10_000_000),
  partitions: flag.integer('the number of partitions', 20, 4),
  rounds: flag.integer('the number of rounds, whose median is reported', 21),
  out: OUT_FLAG,
};

const TABLE_SIZES = {
  name: '',
  text: `
    select relname as name, reltuples::bigint as rows, pg_total_relation_size(oid) as bytes from pg_class
    where oid = any ('{batches, objects, time_index}'::regclass[]) order by 1`,
};

const MEASURES = ['buffers', 'cpuMs', 'ms'] as const;
type Costs = Awaited<ReturnType<LongHistory['measure']>>;

/** Runs the benchmark and returns the path of its report. */
export async function historyBench(args: readonly string[], dataDir: string): Promise<string> {
  const { short, long, partitions, rounds, out } = readOptions(
    'npm run bench -- history [FLAG...]',
    FLAGS,
    args,
  );
  await using stack = new AsyncDisposableStack();
  const services = await Services.start({ store: false, standby: false });
  stack.defer(() => services.stop());
  const runtime = { clock: new NodeClock(), random: new NodeRandom() };
  const histories: LongHistory[] = [];
  for (const [name, objects] of Object.entries({ short, long })) {
    log(`loading ${objects} objects`);
    await services.query(`create database ${name}`);
    const url = `postgres://postgres@127.0.0.1:${services.primaryPort}/${name}`;
    const history = stack.use(await LongHistory.load(url, objects, partitions));
    history.operations['cluster status'] = () => clusterStatus(history.database, runtime);
    history.database.readCpuMs = (pid) => parseInt(readFileSync(`/proc/${pid}/schedstat`, 'utf8'), 10) / 1e6;
    histories.push(history);
  }
  await services.query('checkpoint');
  const noise = noiseWarning(await coresInUse());
  const samples = Object.keys(histories[0]!.operations).map((name) => ({
    name,
    sides: [[], []] as Costs[][],
  }));
  for (let round = 0; round < rounds; round++)
    for (const { name, sides } of samples)
      for (const side of [round % 2, 1 - (round % 2)])
        sides[side]!.push(await histories[side]!.measure(name));
  const sizes = await histories[1]!.database.query<{ name: string; rows: number; bytes: number }>(
    TABLE_SIZES,
  );
  const body = page(
    `${number(short, 0)} and ${number(long, 0)} objects in ${partitions} partitions. Medians of ${rounds} rounds${noise}. ` +
      "Times are the sum of the statements' round trips, without their commits. " +
      '`cpuMs` is the CPU time of PostgreSQL during them.',
    table(
      [
        'Operation',
        'Statements',
        ...MEASURES.flatMap((name) => [`${name}, short`, `${name}, long`, 'Ratio']),
      ],
      samples.map(({ name, sides }) => [
        name,
        median(sides[1]!.map(({ length }) => length)),
        ...compare(sides),
      ]),
    ),
    'The sizes include freshly built indexes. A real row of `batches` also has 20 bytes per 256 KB of records.',
    table(
      ['Table', 'Rows', 'Bytes per row'],
      sizes.map(({ name, rows, bytes }) => [name, number(rows, 0), number(bytes / rows, 0)]),
    ),
  );
  const run = { name: 'history', args, machine: machine(dataDir) };
  return writeReport(out, run, { title: 'A long history', body, json: samples });
}

function compare(sides: readonly (readonly Costs[])[]): Cells {
  return MEASURES.flatMap((measure) => {
    const total = (costs: Costs): number => costs.reduce((sum, cost) => sum + cost[measure], 0);
    const [short = 0, long = 0] = sides.map((rounds) => median(rounds.map(total)));
    const digits = measure === 'buffers' ? 0 : 2;
    return [number(short, digits), number(long, digits), number(long / short, 2)];
  });
}
