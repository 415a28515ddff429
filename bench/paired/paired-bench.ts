// Measures the effect of a change to within a few percent, even if the machine's speed varies by tens of
// percent. Both brokers run at the same time and receive alternating short bursts, so that machine load
// affects both halves of a pair.
//
//   start both --> per load: warm up, then  now before | before now | now before ... --> stop
//
// This is repeated for several rounds, because V8 compiles slightly differently in each process.
import { join, resolve } from 'node:path';
import { connect } from '@moldau/client';
import { flag, type FlagValues } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { run } from '../child.ts';
import { type LibrdkafkaLoad, librdkafkaLoad } from '../load/librdkafka.ts';
import { machine } from '../machine.ts';
import { median, type Metric, METRICS } from '../measurement.ts';
import { OUT_FLAG, readOptions, rejectOptions } from '../options.ts';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import { log, number, page, table, writeReport } from '../report.ts';
import { withDataDir, withServer } from '../systems/with-server.ts';
import { moldau } from '../systems/moldau.ts';
import type { Server } from '../systems/system.ts';
import { inTurns, pairedRatio } from './paired-ratio.ts';

interface Burst {
  readonly row: string;
  readonly topic: string;
  readonly metric: Metric;
  run(load: LibrdkafkaLoad, address: string, scale: number): Promise<number>;
}

/** Mimics the default requests of the Java producer. */
const JAVA_PRODUCER_CONFIGS = ['batch.size=16384', 'max.in.flight=5'];
/** Number of discarded bursts. The consume bursts read the records that these wrote. */
const countWarmupBursts = (scale: number): number => Math.ceil(4 * Math.min(1, scale));

const SHAPES = [
  { title: '1 KB, batches of 1 MB', bytes: 1_024, records: 100_000, configs: [] },
  { title: '100 B, batches of 16 KB', bytes: 100, records: 200_000, configs: JAVA_PRODUCER_CONFIGS },
  { title: '1 KB, batches of 16 KB', bytes: 1_024, records: 20_000, configs: JAVA_PRODUCER_CONFIGS },
  { title: '10 KB, batches of 16 KB', bytes: 10_240, records: 2_000, configs: JAVA_PRODUCER_CONFIGS },
];
const PACE = { perSecond: 1_000, recordSize: 1_024, warmupSeconds: 0, seconds: 1 };

/** Loads of about one second each. They use librdkafka, because a JVM would need that long to start. */
const BURSTS: readonly Burst[] = [
  ...SHAPES.flatMap(({ title, bytes, records, configs }, index): Burst[] => {
    const topic = `shape-${index}`;
    const metric = 'recordsPerSecond';
    return [
      {
        row: `${title}: produce`,
        topic,
        metric,
        run: (load, address, scale) =>
          load.produce(address, topic, bytes, Math.ceil(records * scale), configs),
      },
      {
        row: `${title}: consume`,
        topic,
        metric,
        run: (load, address, scale) =>
          load.consume(address, topic, countWarmupBursts(scale) * Math.ceil(records * scale)),
      },
    ];
  }),
  {
    row: '1,000 records/s of 1 KB',
    topic: 'paced',
    metric: 'endToEndP50',
    run: async (load, address) => (await load.latency(address, 'paced', PACE)).endToEnd.p50,
  },
];

const FLAGS = {
  before: flag.text('the checkout to compare with (required)', 'DIR'),
  rounds: flag.integer('the starts of both brokers; a round takes four minutes', 3),
  pairs: flag.integer('the pairs of bursts for each load in a round', 12),
  scale: flag.number('multiplies the sizes of the bursts', 1),
  out: OUT_FLAG,
};

const SYNC_TIMEOUT_MS = 120_000;

interface Both<T> {
  readonly now: T;
  readonly before: T;
}

type Measured = Readonly<Record<'value' | 'cpu', number>>;

/** Runs the benchmark and returns the path of its report. */
export async function pairedBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- paired FLAG...', FLAGS, args);
  const { before: checkout, rounds, out } = options;
  if (checkout === undefined) rejectOptions('--before DIR is required');
  const load = await librdkafkaLoad();
  const dir = join(dataDir, 'round');
  const found = new Map(BURSTS.map((burst) => [burst, [] as Both<Measured>[]]));
  for (let round = 1; round <= rounds; round++) {
    log(`round ${round}/${rounds}`);
    await withDataDir(dir, () =>
      withServer(moldau(root), join(dir, 'now'), (now) =>
        withServer(moldau(resolve(checkout)), join(dir, 'before'), async (before) => {
          for (const server of [now, before]) await createTopics(server);
          for (const [burst, pairs] of found)
            pairs.push(...(await runPairs(burst, load, { now, before }, round, options)));
        }),
      ),
    );
  }
  const body = renderReport(options, found);
  return writeReport(
    out,
    { name: 'paired', args, machine: machine(dataDir) },
    { title: 'Two checkouts', body },
  );
}

async function createTopics({ address }: Server): Promise<void> {
  await using kafka = connect({ brokers: [address] });
  for (const topic of new Set(BURSTS.map((burst) => burst.topic)))
    await kafka.admin.topics.create({ topic, partitions: 1 });
}

async function runPairs(
  burst: Burst,
  load: LibrdkafkaLoad,
  servers: Both<Server>,
  round: number,
  { pairs: count, scale }: FlagValues<typeof FLAGS>,
): Promise<Both<Measured>[]> {
  const measure = async (server: Server): Promise<Measured> => {
    // Flush the previous burst's data, so that it is not written during this one.
    await run(['sync'], { timeoutMs: SYNC_TIMEOUT_MS });
    const pids = server.pids();
    const used = threadSeconds(pids);
    const value = await burst.run(load, server.address, scale);
    return { value, cpu: threadSeconds(pids) - used };
  };
  const pairs: Both<Measured>[] = [];
  while (pairs.length < countWarmupBursts(scale) + count)
    pairs.push(await inTurns(pairs.length + round, ['now', 'before'], (side) => measure(servers[side])));
  return pairs.slice(-count);
}

function renderReport(
  { rounds, pairs: count }: FlagValues<typeof FLAGS>,
  found: ReadonlyMap<Burst, readonly Both<Measured>[]>,
): string {
  const lines = Array.from(found, ([{ row, metric }, pairs]) => {
    const { title, unit, digits } = METRICS[metric];
    const value = (side: keyof Both<unknown>) =>
      number(median(pairs.map((pair) => pair[side].value)), digits);
    const ratio = (key: keyof Measured) => {
      const all = pairedRatio(pairs.map(({ now, before }) => now[key] / before[key]));
      return `${number(all.median, 2)} (${number(all.lower, 2)} to ${number(all.upper, 2)})`;
    };
    return [row, `${title}, ${unit}`, value('now'), value('before'), ratio('value'), ratio('cpu')];
  });
  return page(
    `${rounds * count} pairs of bursts per row, over ${rounds} starts of both brokers. Ratios are ` +
      'medians of the pairs, with their 95% confidence interval.',
    table(['workload', 'metric', 'now', 'before', 'now / before', 'server CPU, now / before'], lines),
  );
}
