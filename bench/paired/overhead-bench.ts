// Measures what the HTTP listener and the metrics cost, against a checkout that has neither: startup time,
// idle memory and CPU time per GB. Each result comes from pairs of measurements of the two checkouts.
//
// CPU time is reported next to wall-clock time, because it is the more reliable figure on a busy machine.
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@moldau/client';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { type LibrdkafkaLoad, librdkafkaLoad } from '../load/librdkafka.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions, rejectOptions } from '../options.ts';
import { memory, threadSeconds } from '../../test/harness/process-tree.ts';
import { log, number, page, table, today, writeReport } from '../report.ts';
import { withDataDir, withServer } from '../scenarios/scenario.ts';
import { httpUrl, moldau } from '../systems/moldau.ts';
import type { Server, System } from '../systems/system.ts';
import { inTurns, pairedRatio } from './paired-ratio.ts';

const FLAGS = {
  before: flag.text('a checkout without metrics, such as commit d9b2359e (required)', 'DIR'),
  rounds: flag.integer('the starts of both brokers for the load; a round takes two minutes', 3),
  out: OUT_FLAG,
};

const STARTS_PER_ROUND = 5;
/** Long enough for the garbage collection that follows startup. */
const IDLE_MS = 25_000;
/** Five minutes of scrapes at an interval of 15 seconds. */
const SCRAPES = 20;
const WARMUP_BURSTS = 3;
const BURSTS_PER_ROUND = 10;
const RECORD_BYTES = 1024;

/** Small batches are the worst case, because metrics are counted per request and per batch. */
const SHAPES = [
  { title: 'batches of 1 MB', topic: 'large', records: 50_000, configs: [] },
  {
    title: 'batches of 16 KB',
    topic: 'small',
    records: 20_000,
    configs: ['batch.size=16384', 'max.in.flight=5'],
  },
];

/** Runs the benchmark and returns the path of its report. */
export async function overheadBench(args: readonly string[], dataDir: string): Promise<string> {
  const { before: checkout, rounds, out } = readOptions('npm run bench -- overhead FLAG...', FLAGS, args);
  if (checkout === undefined) rejectOptions('--before DIR is required');
  const systems = { now: moldau(root), before: moldau(resolve(checkout)) };
  const load = await librdkafkaLoad();
  const results = new Results();
  for (let round = 1; round <= rounds; round++) {
    log(`round ${round}/${rounds}`);
    await withDataDir(dataDir, async () => {
      await measureStartup(systems, dataDir, results);
      await withServer(systems.now, join(dataDir, 'now'), (now) =>
        withServer(systems.before, join(dataDir, 'before'), async (before) => {
          await measureIdle({ now, before }, results);
          await measureLoad({ now, before }, load, results);
        }),
      );
    });
  }
  const name = `${today()}-overhead`;
  return writeReport(out, name, { md: renderReport(name, results) });
}

type Side = 'now' | 'before';
type Pair = Readonly<Record<Side, number>>;

/** The pairs of each row of the report. */
class Results extends Map<string, Pair[]> {
  add(row: string, pair: Pair): void {
    this.set(row, [...(this.get(row) ?? []), pair]);
  }
}

async function measureStartup(
  systems: Record<Side, System>,
  dataDir: string,
  results: Results,
): Promise<void> {
  for (let turn = 0; turn <= STARTS_PER_ROUND; turn++) {
    const { now, before } = await inTurns(turn, ['now', 'before'], (side) =>
      withServer(systems[side], join(dataDir, side), async (server) => ({
        wallMs: server.startMs,
        cpuMs: threadSeconds(server.pids()) * 1000,
      })),
    );
    // The first start creates the data directory and fills the compile cache.
    if (turn === 0) continue;
    results.add('startup, ms', { now: now.wallMs, before: before.wallMs });
    results.add('startup, CPU ms', { now: now.cpuMs, before: before.cpuMs });
  }
}

async function measureIdle({ now, before }: Record<Side, Server>, results: Results): Promise<void> {
  const megabytes = (server: Server): number => memory(server.pids()).resident / 1e6;
  await sleep(IDLE_MS);
  results.add('idle memory, MB', { now: megabytes(now), before: megabytes(before) });
  const url = httpUrl(now);
  const scrapeMs: number[] = [];
  while (scrapeMs.length < SCRAPES) {
    const startSeconds = threadSeconds(now.pids());
    const response = await fetch(`${url}/metrics`);
    const body = await response.text();
    if (!response.ok) throw new Error(`the scrape failed with HTTP ${response.status}: ${body}`);
    scrapeMs.push((threadSeconds(now.pids()) - startSeconds) * 1000);
  }
  results.add('one scrape, CPU ms', { now: median(scrapeMs), before: 0 });
  await sleep(IDLE_MS);
  results.add(`idle memory after ${SCRAPES} scrapes, MB`, { now: megabytes(now), before: megabytes(before) });
}

async function measureLoad(
  servers: Record<Side, Server>,
  load: LibrdkafkaLoad,
  results: Results,
): Promise<void> {
  for (const { title, topic, records, configs } of SHAPES) {
    for (const { address } of Object.values(servers)) {
      await using kafka = connect({ brokers: [address] });
      await kafka.admin.topics.create({ topic, partitions: 1 });
    }
    for (let turn = 0; turn < WARMUP_BURSTS + BURSTS_PER_ROUND; turn++) {
      const pair = await inTurns(turn, ['now', 'before'], async (side) => {
        const { address } = servers[side];
        const pids = servers[side].pids();
        const startSeconds = threadSeconds(pids);
        await load.produce(address, topic, RECORD_BYTES, records, configs);
        await load.consume(address, topic, records);
        return (threadSeconds(pids) - startSeconds) / ((records * RECORD_BYTES) / 1e9);
      });
      if (turn >= WARMUP_BURSTS) results.add(`produce and consume, ${title}, CPU s per GB`, pair);
    }
  }
}

function renderReport(name: string, results: Results): string {
  const lines = Array.from(results, ([row, pairs]) => {
    const value = (side: Side): string => number(median(pairs.map((pair) => pair[side])), 2);
    const isRelative = row.endsWith('per GB');
    const change = pairedRatio(
      pairs.map(({ now, before }) => (isRelative ? (now / before - 1) * 100 : now - before)),
    );
    const interval = `${change.lower.toFixed(1)} to ${change.upper.toFixed(1)}`;
    const difference = `${change.median.toFixed(1)}${isRelative ? ' %' : ''} (${interval})`;
    return [row, value('now'), value('before'), difference, pairs.length];
  });
  return page(
    `# ${name}`,
    'Values are medians. A difference is the median over the pairs, with its 95% confidence interval. With\n' +
      'fewer than six pairs, the interval is their range.',
    table(['measurement', 'now', 'before', 'difference', 'pairs'], lines),
  );
}
