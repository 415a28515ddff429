// Measures `moldau sql` on a topic of JSON clicks, beside the console's search and kcat piped into DuckDB.
//
// Invariants:
// - Every result is checked.
// - A command's cost includes its startup and all its processes, but not the broker. The console is already
//   running and warm, which favors it.
// - Memory is the sum of the peaks of the processes, so shared pages count once for each.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { buildBatch } from '@moldau/protocol/records';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { CLI } from '../../test/harness/serve-command.ts';
import { debianCommand } from '../../test/harness/missing-tool.ts';
import { cpuSeconds, memory, processTree, reapedSeconds } from '../../test/harness/process-tree.ts';
import { checkErrors, createTopics, produceBatch } from '../../test/harness/requests.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { startChild } from '../child.ts';
import { machine } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, page, table, writeReport } from '../report.ts';
import { moldau } from '../systems/moldau.ts';

export interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakBytes: number;
}

/** The result of groupBy, by page. */
type Totals = Map<string, { readonly views: number; readonly ms: number }>;

export const PARTITIONS = 6;
const RECORDS_PER_BATCH = 500;
const RECENT_RECORDS = 3000;
const SAMPLE_INTERVAL_MS = 50;
const DAY_MS = 86_400_000;
const COUNTRIES = ['KR', 'US', 'DE', 'BR', 'IN'];
export const groupBy = (from: string): string =>
  `select page, count(*) as views, sum(ms) as ms from ${from} group by all`;

/** Runs the benchmark and returns the path of its report. */
export async function sqlBench(args: readonly string[], dataDir: string): Promise<string> {
  const { records, rounds, out } = readOptions(
    'npm run bench -- sql [FLAG...]',
    {
      records: flag.integer('the clicks in the large topic', 10_000_000),
      rounds: flag.integer('the runs of each query; at most 5 for the last minute', 3),
      out: OUT_FLAG,
    },
    args,
  );
  await debianCommand('kcat');
  const server = await moldau(root).start(dataDir);
  try {
    const { address } = server;
    const sql = (from: string): string[] => [
      process.execPath,
      CLI,
      'sql',
      '-b',
      address,
      '-o',
      'json',
      groupBy(from),
    ];
    using client = await WireClient.open(server.port);
    checkErrors('CreateTopics', await createTopics(client, ['clicks', 'small'], PARTITIONS));
    const totals = await produceClicks(client, 'clicks', records, Date.now() - DAY_MS);
    const scans = await measureInTurn(rounds, {
      '`moldau sql`': () => runQuery(sql('clicks'), totals),
      "The console's search": () => searchInConsole(address, records),
      '`kcat` piped into DuckDB': () => runQuery(kcatPipeline(address), totals),
    });
    const lastMinute = async (topic: string): Promise<() => Promise<Cost>> => {
      const recent = await produceClicks(client, topic, RECENT_RECORDS, Date.now());
      return () => runQuery(sql(`${topic} where _time > now() - interval 1 minute`), recent);
    };
    // More rounds would outlast the minute.
    const recent = await measureInTurn(Math.min(rounds, 5), {
      'The large topic': await lastMinute('clicks'),
      'A topic with only these clicks': await lastMinute('small'),
    });
    const title = `SQL over ${records.toLocaleString('en')} clicks`;
    const body = report(records, rounds, scans, recent);
    return writeReport(out, { name: 'sql', args, machine: machine(dataDir) }, { title, body });
  } finally {
    await server.stop();
  }
}

export async function produceClicks(
  client: WireClient,
  topic: string,
  count: number,
  startMs: number,
): Promise<Totals> {
  const totals: Totals = new Map();
  for (let from = 0; from < count; from += RECORDS_PER_BATCH) {
    const records = Array.from({ length: Math.min(RECORDS_PER_BATCH, count - from) }, (_, index) => {
      const id = from + index;
      const click = {
        id,
        visitor: `visitor-${(id * 7919) % 100_003}`,
        page: `/products/${(id * 31) % 997}`,
        country: COUNTRIES[id % COUNTRIES.length],
        referrer: `https://search.example.com/?q=${id % 5003}`,
        ms: id % 1009,
      };
      const { views = 0, ms = 0 } = totals.get(click.page) ?? {};
      totals.set(click.page, { views: views + 1, ms: ms + click.ms });
      const timestamp = startMs + Math.floor(id / 100);
      return { timestamp, key: Buffer.from(click.visitor), value: Buffer.from(JSON.stringify(click)) };
    });
    const partition = (from / RECORDS_PER_BATCH) % PARTITIONS;
    checkErrors('Produce', await produceBatch(client, topic, [partition], buildBatch({ records })));
  }
  return totals;
}

/** Returns the median times and the highest memory of each load. */
export async function measureInTurn(
  rounds: number,
  loads: Readonly<Record<string, () => Promise<Cost>>>,
): Promise<Map<string, Cost>> {
  const runs = Object.entries(loads).map(([name, load]) => ({ name, load, costs: [] as Cost[] }));
  for (let round = 0; round < rounds; round++)
    for (const { name, load, costs } of round % 2 === 0 ? runs : runs.toReversed()) {
      costs.push(await load());
      log(`${name}: ${describeCost(costs.at(-1)!).join(', ')}`);
    }
  return new Map(
    runs.map(({ name, costs }) => [
      name,
      {
        seconds: median(costs.map((cost) => cost.seconds)),
        cpuSeconds: median(costs.map((cost) => cost.cpuSeconds)),
        peakBytes: Math.max(...costs.map((cost) => cost.peakBytes)),
      },
    ]),
  );
}

function kcatPipeline(address: string): string[] {
  const script = 'kcat -C -q -e -b "$0" -t clicks | "$@"';
  const duckDb = [process.execPath, join(import.meta.dirname, 'duckdb-stdin.ts'), groupBy('clicks')];
  return ['bash', '-o', 'pipefail', '-c', script, address, ...duckDb];
}

export async function runQuery(command: readonly string[], expected: Totals): Promise<Cost> {
  const lines: string[] = [];
  const reapedBefore = reapedSeconds([process.pid]);
  const child = startChild(command, { onLine: (line) => lines.push(line) });
  const peaks = new Map<number, number>();
  const times = new Map<number, number>();
  using _sampler = setInterval(() => {
    for (const pid of processTree(child.pid)) {
      peaks.set(pid, Math.max(peaks.get(pid) ?? 0, memory([pid]).peak));
      times.set(pid, Math.max(times.get(pid) ?? 0, cpuSeconds([pid])));
    }
  }, SAMPLE_INTERVAL_MS);
  const { code } = await child.exited;
  const seconds = (performance.now() - child.spawnedAt) / 1000;
  assert.equal(code, 0, child.tail());
  const rows = lines.map((line) => JSON.parse(line) as { page: string; views: unknown; ms: unknown });
  assert.deepEqual(
    new Map(rows.map((row) => [row.page, { views: Number(row.views), ms: Number(row.ms) }])),
    expected,
  );
  // The kernel's total lacks a process that its parent has not waited for.
  const reaped = reapedSeconds([process.pid]) - reapedBefore;
  return { seconds, cpuSeconds: Math.max(reaped, sum(times.values())), peakBytes: sum(peaks.values()) };
}

/** The search cannot group, so it looks for the one click that has the highest id. */
async function searchInConsole(address: string, records: number): Promise<Cost> {
  const listen = `127.0.0.1:${await freePort()}`;
  const child = startChild([process.execPath, CLI, 'console', '-b', address, '--http', listen]);
  const search = async (filter: string) => {
    const query = new URLSearchParams({ from: 'earliest', filter }).toString();
    const body = await (await fetch(`http://${listen}/api/v1/topics/clicks/records/search?${query}`)).text();
    const events = Array.from(body.matchAll(/^data: (.*)$/gm), ([, data]) => JSON.parse(data!));
    return {
      matches: events.flatMap((event) => event.records ?? []).length,
      scanned: events.findLast((event) => 'scanned' in event)?.scanned,
    };
  };
  try {
    await eventually(() => search('json.id>=0'));
    const [startMs, cpuBefore] = [performance.now(), cpuSeconds([child.pid])];
    assert.deepEqual(await search(`json.id>=${records - 1}`), { matches: 1, scanned: records });
    return {
      seconds: (performance.now() - startMs) / 1000,
      cpuSeconds: cpuSeconds([child.pid]) - cpuBefore,
      peakBytes: memory([child.pid]).peak,
    };
  } finally {
    await child.stop();
  }
}

function report(
  records: number,
  rounds: number,
  scans: Map<string, Cost>,
  recent: Map<string, Cost>,
): string {
  const [, search] = scans.values();
  const headings = ['Time', 'CPU time', 'Peak memory'];
  return page(
    `Rounds: ${rounds}. Times are medians, and memory is the maximum. See [the method](../README.md#sql).`,
    '## GROUP BY over the whole topic',
    table(
      ['Program', ...headings, 'CPU time per record', 'Relative to the search'],
      Array.from(scans, ([name, cost]) => [
        name,
        ...describeCost(cost),
        `${((cost.cpuSeconds * 1e6) / records).toFixed(2)} µs`,
        (cost.cpuSeconds / search!.cpuSeconds).toFixed(2),
      ]),
    ),
    `## GROUP BY over the ${RECENT_RECORDS.toLocaleString('en')} clicks of the last minute`,
    table(
      ['Topic', ...headings],
      Array.from(recent, ([name, cost]) => [name, ...describeCost(cost)]),
    ),
  );
}

export function describeCost(cost: Cost): string[] {
  return [
    `${cost.seconds.toFixed(2)} s`,
    `${cost.cpuSeconds.toFixed(2)} s`,
    `${Math.round(cost.peakBytes / 2 ** 20)} MB`,
  ];
}

function sum(values: Iterable<number>): number {
  return [...values].reduce((total, value) => total + value, 0);
}
