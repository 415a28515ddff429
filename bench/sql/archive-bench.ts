// `npm run bench -- archive`: measures writing and merging an archive beside the Parquet export, and
// `archive()` beside `read_parquet()` on the same files.
//
// Invariant: every result is checked, and a query's cost includes its startup.
import { join } from 'node:path';
import { ArchiveTable, DAY_MS } from '@moldau/archive-format/archive-table';
import { planMerges } from '@moldau/archive-format/plan-merges';
import { connect } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { openStoreFromUrl } from '@moldau/connect/store';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { cpuSeconds, memory } from '../../test/harness/process-tree.ts';
import { CLI } from '../../test/harness/serve-command.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { startChild } from '../child.ts';
import { START_TIMEOUT_MS, waitForCommit, waitForWorker, workerCommand } from '../connectors/pipeline.ts';
import { machine } from '../machine.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { page, table, writeReport } from '../report.ts';
import { startServer } from '../systems/system.ts';
import {
  type Cost,
  describeCost,
  groupBy,
  measureInTurn,
  PARTITIONS,
  produceClicks,
  runQuery,
} from './sql-bench.ts';

const FLAGS = {
  records: flag.integer('the clicks in the topic', 3_000_000),
  rounds: flag.integer('the runs of each sink and query', 3),
  out: OUT_FLAG,
};
/** The heap of the built-in worker with its smallest default, a limit of 320 MiB. */
const WORKER_HEAP = ['--max-old-space-size=160', '--max-semi-space-size=7'];
const COMMIT_MS = 5000;
const WAIT = { timeoutMs: 1_800_000, intervalMs: 500 };
const [TEXT, INTEGER] = [{ type: 'string' }, { type: 'integer' }];
const SCHEMA = {
  type: 'object',
  properties: { id: INTEGER, visitor: TEXT, page: TEXT, country: TEXT, referrer: TEXT, ms: INTEGER },
};

/** Runs the benchmark and returns the path of its report. */
export async function archiveBench(args: readonly string[], dataDir: string): Promise<string> {
  const { records, rounds, out } = readOptions('npm run bench -- archive [FLAG...]', FLAGS, args);
  await using stack = new AsyncDisposableStack();
  const http = `127.0.0.1:${await freePort()}`;
  const serve = [process.execPath, CLI, 'serve', '--http', http, '--data', join(dataDir, 'broker')];
  const broker = await startServer('Moldau', {
    command: (port) => [...serve, '--listen', `127.0.0.1:${port}`],
    cwd: root,
    timeoutMs: START_TIMEOUT_MS,
  });
  stack.defer(() => broker.stop());
  const kafka = stack.use(connect({ brokers: [broker.address] }));
  const { admin } = kafka;
  await admin.topics.create({ topic: 'clicks', partitions: PARTITIONS });
  const registry = new RegistryClient({ url: `http://${http}/schema-registry` });
  await registry.register('clicks-value', { schemaType: 'JSON', schema: JSON.stringify(SCHEMA) });
  const client = stack.use(await WireClient.open(broker.port));
  const totals = await produceClicks(
    client,
    'clicks',
    records,
    (Math.floor(Date.now() / DAY_MS) - 2) * DAY_MS,
  );

  let sinks = 0;
  async function runSink(config: object, finish?: () => Promise<void>): Promise<Cost> {
    const name = `sink-${sinks++}`;
    const connectors = { [name]: { topics: 'clicks', 'offset.flush.interval.ms': COMMIT_MS, ...config } };
    const command = workerCommand(root, broker.address, connectors, await freePort());
    const child = startChild(command.toSpliced(1, 0, ...WORKER_HEAP));
    try {
      await waitForWorker(child);
      await waitForCommit(kafka, `connect-${name}`, records, child);
      const seconds = (performance.now() - child.spawnedAt) / 1000;
      await finish?.();
      return { seconds, cpuSeconds: cpuSeconds([child.pid]), peakBytes: memory([child.pid]).peak };
    } finally {
      await child.stop();
    }
  }
  let url = '';
  let paths: string[] = [];
  const writes = await measureInTurn(rounds, {
    '`files` with Parquet': () =>
      runSink({
        'connector.class': 'files',
        'format.class': 'parquet',
        directory: join(dataDir, `files-${sinks}`),
        'rotate.schedule.interval.ms': COMMIT_MS,
      }),
    '`archive` with merging': () => {
      url = join(dataDir, `archive-${sinks}`);
      const config = { 'connector.class': 'archive', url, 'commit.interval.ms': COMMIT_MS };
      return runSink(config, async () => void (paths = await waitForMerges(url)));
    },
  });

  const ends = Array.from({ length: PARTITIONS }, (_, partition) => ({
    topic: 'clicks',
    partition,
    at: 'latest' as const,
  }));
  for (const [partition, { offset }] of (await admin.offsets.list(ends)).orThrow().entries())
    await admin.topics.deleteRecords({ topic: 'clicks', partition, before: offset });
  const query = (from: string) => () =>
    runQuery([process.execPath, CLI, 'sql', '-b', broker.address, '-o', 'json', groupBy(from)], totals);
  const reads = await measureInTurn(rounds, {
    '`read_parquet()`': query(`read_parquet([${paths.map((path) => `'${path}'`).join()}])`),
    '`archive()`': query(`archive(clicks, '${url}')`),
  });
  const body = page(
    `Rounds: ${rounds}. Times are medians, and memory is the maximum. See [the method](../README.md#archive).`,
    compare('Sink', writes),
    compare('Query', reads),
  );
  const run = { name: 'archive', args, machine: machine(dataDir) };
  return writeReport(out, run, { title: `An archive of ${records.toLocaleString('en')} clicks`, body });
}

/** Returns the paths of the data files. */
async function waitForMerges(url: string): Promise<string[]> {
  const deps = { clock: new NodeClock(), random: new NodeRandom(), logger: createLogger(() => {}) };
  const { store } = openStoreFromUrl(url, deps);
  const listFiles = async () => await (await ArchiveTable.load(store, 'clicks'))!.listFiles();
  await waitUntil(async () => planMerges(await listFiles(), true).length === 0, WAIT);
  return (await listFiles()).map(({ path }) => join(url, 'clicks', path));
}

function compare(heading: string, costs: ReadonlyMap<string, Cost>): string {
  const [peer] = costs.values();
  return table(
    [heading, 'Time', 'CPU time', 'Peak memory', 'Relative CPU time'],
    Array.from(costs, ([name, cost]) => [
      name,
      ...describeCost(cost),
      (cost.cpuSeconds / peer!.cpuSeconds).toFixed(2),
    ]),
  );
}
