// The cases of the stream processing benchmark that measure only @moldau/streams: the latency of live input,
// the delay of final windows, the memory for a backlog, and the cost of a record in a large aggregate. Each
// returns a section of the report.
//
// Invariant: a case fails if its results are wrong.
import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { days, type Kafka, seconds } from '@moldau/client';
import { createLogger } from '@moldau/client/logger';
import { waitUntil } from '@moldau/runtime/test-support';
import { streams, testDriver } from '@moldau/streams';
import { SPARSE_TRAFFIC, SparseTopic } from '@moldau/streams/test-support';
import { number, table } from '../report.ts';
import type { Applications } from './applications.ts';
import { fill } from './fill.ts';
import { CLICKS_PER_VISIT, jsonTopic, toVisit } from './workloads.ts';

export interface Setup {
  readonly kafka: Kafka;
  readonly broker: string;
  readonly dataDir: string;
  readonly applications: Applications;
}

/** A record of the live input. `sentAt` is a `performance.now()` of this process. */
interface Order {
  readonly product: string;
  readonly sentAt: number;
}

const PARTITIONS = 4;
const LIVE_PROGRAMS = ['copy', 'repartition and table join', 'repartition and stream join'] as const;
const LIVE = { records: 600, warmUpRecords: 100, intervalMs: 10, timeoutMs: 120_000 };
const BACKLOG_DAYS = [1, 10, 30];
const MEMBER_COUNTS = [10, 10_000];
const MEMBERS = { rounds: 4, recordsPerRound: 10_000 };

/** Measures the time from `send()` to a `read_committed` consumer of the output. */
export async function measureLatency(setup: Setup): Promise<string> {
  const rows: string[][] = [];
  let baselineMs: number | undefined;
  for (const program of LIVE_PROGRAMS) {
    const latencies = (await runLive(setup, program)).slice(LIVE.warmUpRecords).sort((a, b) => a - b);
    const quantile = (fraction: number): number => latencies[Math.floor(fraction * latencies.length)]!;
    baselineMs ??= quantile(0.5);
    const cells = [quantile(0.5), quantile(0.99), quantile(0.5) - baselineMs];
    rows.push([program, ...cells.map((ms) => number(ms, 0))]);
  }
  const columns = ['Program', 'p50 (ms)', 'p99 (ms)', 'Added p50 (ms)'];
  return `## Latency of live input\n\n${table(columns, rows)}`;
}

/** Measures the delay of final windows with the default options. All topics run concurrently. */
export async function measureSparseTopics({ kafka, dataDir }: Setup, durationMs: number): Promise<string> {
  const rows = Object.entries(SPARSE_TRAFFIC).map(async ([name, traffic], index) => {
    const id = `sparse-${index}`;
    const sparse = new SparseTopic(kafka, id);
    await sparse.create();
    let warnings = 0;
    const logger = createLogger((level) => void (level === 'warn' && warnings++));
    await using app = streams(kafka, { id, stateDirectory: join(dataDir, id), logger });
    sparse.define(app);
    await app.start();
    await sparse.send(traffic, durationMs, setTimeout);
    await waitUntil(() => sparse.isComplete, { timeoutMs: LIVE.timeoutMs });
    const delays = sparse.delays();
    const cells = [delays[Math.floor(delays.length / 2)]!, delays.at(-1)!].map((ms) => number(ms / 1000, 1));
    return [name, `${delays.length}`, ...cells, `${warnings}`];
  });
  const columns = ['Traffic', 'Results', 'Median delay (s)', 'Maximum (s)', 'Warnings'];
  return `## Final windows of sparse topics\n\n${table(columns, await Promise.all(rows))}`;
}

/** Processes backlogs of several lengths, each in a new process. */
export async function measureBacklogs(setup: Setup, dailyClicks: number): Promise<string> {
  const { kafka, broker, dataDir, applications } = setup;
  const rows: string[][] = [];
  for (const length of BACKLOG_DAYS) {
    const id = `backlog-${length}`;
    const clicks = `${id}-clicks`;
    const records = length * dailyClicks;
    await fill(kafka, clicks, records, (index) => toVisit(index, days(1) / dailyClicks), PARTITIONS);
    const stateDirectory = join(dataDir, id);
    const peaks = await applications.processBacklog({ broker, id, stateDirectory, clicks, records });
    await kafka.admin.topics.delete(clicks, { purge: true });
    const openSessions = records / CLICKS_PER_VISIT - peaks.sessions;
    assert(peaks.late === 0 && openSessions < dailyClicks / CLICKS_PER_VISIT / 4, JSON.stringify(peaks));
    const counts = [length, records, peaks.entries, peaks.heapBytes / 1e6, peaks.residentBytes / 1e6];
    rows.push([...counts.map((each) => number(each, 0)), number((1e6 * peaks.cpuSeconds) / records, 1)]);
  }
  const columns = ['Days', 'Clicks', 'Peak entries', 'Peak heap (MB)', 'Peak RSS (MB)', 'CPU µs/record'];
  return `## Backlogs\n\n${table(columns, rows)}`;
}

/** Measures the CPU time of a record in the test driver, for an aggregate with few and with many members. */
export async function measureMembers(): Promise<string> {
  const rows: string[][] = [];
  for (const operator of ['countDistinct', 'top'] as const) {
    // The first run includes the compilation of the operator.
    await measureAggregate(operator, MEMBER_COUNTS[0]!);
    const costs: number[] = [];
    for (const members of MEMBER_COUNTS) costs.push(await measureAggregate(operator, members));
    rows.push([operator, ...costs.map((cost) => number(cost, 1)), number(costs.at(-1)! / costs[0]!, 2)]);
  }
  const columns = MEMBER_COUNTS.map((members) => `CPU µs/record, ${number(members, 0)} members`);
  return `## Distinct counts and top lists\n\n${table(['Operator', ...columns, 'Ratio'], rows)}`;
}

/** Returns the latency of each record in ms, in the order of arrival. */
async function runLive(
  { kafka, dataDir }: Setup,
  program: (typeof LIVE_PROGRAMS)[number],
): Promise<number[]> {
  const id = program.replaceAll(' ', '-');
  const orders = jsonTopic<Order>(`${id}-orders`);
  const prices = jsonTopic<number>(`${id}-prices`);
  const output = jsonTopic<Order>(id);
  await kafka.admin.topics.apply(
    [orders, prices, output].map(({ name }) => ({ topic: name, partitions: PARTITIONS })),
  );
  await using app = streams(kafka, { id, stateDirectory: join(dataDir, id) });
  const input = app.stream(orders);
  if (program === 'copy') input.to(output);
  else {
    const byProduct = input.selectKey(({ product }) => product);
    const options = { name: 'priced', within: seconds(10), grace: 0 };
    if (program === 'repartition and table join')
      byProduct.join(app.table(prices), (order) => order).to(output);
    else byProduct.joinStream(app.stream(prices), (order) => order, options).to(output);
  }
  await app.start();

  const latencies: number[] = [];
  const done = new AbortController();
  const consumer = kafka.consumer({ group: `${id}-reader`, topics: [output], from: 'earliest' });
  const run = consumer.run({
    signal: done.signal,
    handler: ({ value }) => void latencies.push(performance.now() - value.sentAt),
  });
  await waitUntil(() => consumer.assignment.length > 0, { timeoutMs: LIVE.timeoutMs });
  await using producer = kafka.producer();
  for (let index = 0; index < LIVE.records; index++) {
    const product = `product-${index}`;
    await producer.send(prices, { key: product, value: index });
    await producer.send(orders, { key: `order-${index}`, value: { product, sentAt: performance.now() } });
    await setTimeout(LIVE.intervalMs);
  }
  await waitUntil(() => latencies.length === LIVE.records, { timeoutMs: LIVE.timeoutMs });
  done.abort();
  await run;
  return latencies;
}

/** Returns the CPU time of a record in the fastest round, in µs. */
async function measureAggregate(operator: 'countDistinct' | 'top', members: number): Promise<number> {
  const visits = jsonTopic<string>('visits');
  const driver = testDriver({ partitions: 1 });
  const daily = driver
    .stream(visits)
    .groupByKey()
    .window({ size: days(1), grace: 0, emit: 'final' });
  const sizes =
    operator === 'top'
      ? daily
          .top((visitor) => visitor, { name: 'result', limit: 10 })
          .toStream()
          .mapValues(({ length }) => length)
      : daily.countDistinct((visitor) => visitor, { name: 'result' }).toStream();
  const results: number[] = [];
  sizes.peek((size) => results.push(size));
  const records = Array.from({ length: MEMBERS.recordsPerRound }, (_, index) => ({
    key: 'site',
    value: `visitor-${index % members}`,
  }));
  let fastest = Infinity;
  for (let round = 0; round < MEMBERS.rounds; round++) {
    const startUsage = process.threadCpuUsage();
    await driver.send(visits, ...records);
    const { user, system } = process.threadCpuUsage(startUsage);
    fastest = Math.min(fastest, (user + system) / records.length);
  }
  await driver.send(visits, { key: 'site', value: '', timestamp: days(1) });
  assert.deepEqual(results, [operator === 'top' ? 10 : members]);
  return fastest;
}
