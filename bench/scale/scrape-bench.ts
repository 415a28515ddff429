// Measures the cost of a Prometheus scrape with 50,000 partitions and 15,000 groups, and its effect on the
// latency of produce requests.
//
//   populate --> check a scrape --> idle scrapes --> produce: without | with | with | without ...
//
// Each produce phase lasts one scrape interval, and a phase "with" contains one scrape.
import { setTimeout as sleep } from 'node:timers/promises';
import { WireClient } from '../../test/harness/wire-client.ts';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import type { Server } from '../systems/system.ts';
import {
  createStallReader,
  percentiles,
  produceFor,
  residentMemory,
  runOnOneBroker,
  scrape,
  STALL_PROBE_FLAGS,
  summarize,
} from './one-broker.ts';
import { createTopics, FULL_POPULATION, populate, totalLag } from './populate.ts';

const SCRAPE_INTERVAL_MS = 15_000;
const IDLE_SCRAPES = 7;
/** Lets the checkpoint of the population finish, and warms up the produce path. */
const WARMUP_MS = 10_000;

/** Runs the benchmark and returns the path of its report. */
export function scrapeBench(args: readonly string[], dataDir: string): Promise<string> {
  const { topics, partitionsPerTopic, groups } = FULL_POPULATION;
  return runOnOneBroker(args, dataDir, {
    name: 'scrape',
    roundsHelp: 'the produce phases with a scrape, and without one; a round takes 30 seconds',
    title: `Scrapes with ${topics * partitionsPerTopic} partitions and ${groups} groups`,
    nodeFlags: STALL_PROBE_FLAGS,
    measure: (server, url, rounds) => measure(server, `${url}/metrics`, rounds),
  });
}

async function measure(server: Server, url: string, rounds: number): Promise<(readonly string[])[]> {
  await populate(server.port);
  using client = await WireClient.open(server.port);
  await createTopics(client, ['latency'], 1);
  await produceFor(client, WARMUP_MS);
  const memoryBefore = residentMemory(server);
  const series = await checkScrape(url);
  const scrapes = { wallMs: [] as number[], cpuMs: [] as number[], stallMs: [] as number[] };
  const readStall = createStallReader(server);
  for (let i = 0; i < IDLE_SCRAPES; i++) {
    await readStall();
    const cpuSeconds = threadSeconds(server.pids());
    scrapes.wallMs.push(await scrape(url));
    scrapes.cpuMs.push((threadSeconds(server.pids()) - cpuSeconds) * 1000);
    scrapes.stallMs.push(await readStall());
  }
  const latencies = { without: [] as number[][], with: [] as number[][] };
  const loadedMs: number[] = [];
  for (let round = 0; round < rounds; round++) {
    for (const phase of round % 2 === 0 ? (['without', 'with'] as const) : (['with', 'without'] as const)) {
      const scraping = phase === 'with' && sleep(1000).then(async () => loadedMs.push(await scrape(url)));
      latencies[phase].push((await Promise.all([produceFor(client, SCRAPE_INTERVAL_MS), scraping]))[0]);
    }
  }
  return [
    ['Series, and per-partition series omitted', series],
    ['Scrape of an idle broker: median (maximum)', summarize(scrapes.wallMs)],
    ['CPU time of a scrape, all threads', summarize(scrapes.cpuMs)],
    ['Longest event-loop stall of a scrape, in CPU time', summarize(scrapes.stallMs)],
    ['Scrape during 1,000 produce requests per second', summarize(loadedMs)],
    ['Produce p50, p99 and p99.9 without scrapes', percentiles(latencies.without.flat())],
    ['Produce p50, p99 and p99.9 with a scrape every 15 s', percentiles(latencies.with.flat())],
    ['Resident memory before the first scrape, and at the end', `${memoryBefore}, ${residentMemory(server)}`],
  ];
}

/** Verifies that the totals of every topic and group are present and right. Returns the series counts. */
async function checkScrape(url: string): Promise<string> {
  const lines = (await (await fetch(url)).text()).split('\n');
  const values = (prefix: string): number[] =>
    lines.filter((line) => line.startsWith(prefix)).map((line) => Number(line.slice(line.lastIndexOf(' '))));
  const { topics, groups } = FULL_POPULATION;
  const lags = values('kafka_consumergroup_lag_sum{');
  const checks = [
    ['topics', values('kafka_topic_partitions{topic="topic-').length, topics],
    ['groups with members', values('kafka_consumergroup_members{').length, groups],
    ['groups with lag', lags.length, groups],
    ['groups with lag in seconds', values('moldau_consumergroup_lag_seconds{').length, groups],
    ['total lag', lags.reduce((sum, lag) => sum + lag, 0), totalLag(FULL_POPULATION)],
  ] as const;
  for (const [what, actual, expected] of checks)
    if (actual !== expected)
      throw new Error(`the scrape reports ${what}: ${actual}, but expected ${expected}`);
  const omitted = values('moldau_metrics_truncated_series{').reduce((sum, count) => sum + count, 0);
  return `${values('moldau_metrics_series ')[0]}, ${omitted}`;
}
