// `npm run bench -- replicated`: the time until a record is acknowledged at 1,000 records/s, for a cluster
// without a bucket, three Kafka brokers and three NATS nodes. The systems run one after the other, each on
// one core and one disk.
import { join } from 'node:path';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { createTopic } from '../load/create-topic.ts';
import { type LibrdkafkaLoad, librdkafkaLoad, type Pace } from '../load/librdkafka.ts';
import { coresInUse, machine } from '../machine.ts';
import { percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { type Cells, log, number, page, table, writeReport } from '../report.ts';
import { findKafka, kafkaCluster } from '../systems/kafka.ts';
import { moldauCluster } from '../systems/moldau.ts';
import { measureNats, NATS_VERSION } from '../systems/nats.ts';
import { withDataDir, withNewServer } from '../systems/with-server.ts';

const FLAGS = {
  systems: flag.choices('the systems', ['moldau', 'kafka', 'nats'] as const),
  scale: flag.number('multiplies the durations and the size of the burst', 1),
  out: OUT_FLAG,
};
const RECORD_BYTES = 1024;
const SECONDS = 30;
const WARMUP_SECONDS = { moldau: 10, kafka: 60, nats: 10 };
/** As for an idempotent producer. */
const MAX_IN_FLIGHT = 5;
const BURST_BYTES = 800e6;
/** One for each broker. */
const BURST_TOPICS = ['burst-0', 'burst-1', 'burst-2'];

interface Run {
  readonly dir: string;
  readonly scale: number;
  readonly pace: Pace;
}

type Result = readonly [title: string, latency: { readonly p50: number; readonly p99: number }];

/** Returns the path of the report. */
export async function replicatedBench(args: readonly string[], dataDir: string): Promise<string> {
  const { systems, scale, out } = readOptions('npm run bench -- replicated [FLAG...]', FLAGS, args);
  const rows: Cells[] = [];
  for (const system of systems) {
    const pace = {
      perSecond: 1000,
      recordSize: RECORD_BYTES,
      warmupSeconds: Math.floor(scale * WARMUP_SECONDS[system]),
      seconds: Math.ceil(scale * SECONDS),
    };
    const otherCores = await coresInUse();
    const measure = { moldau: runMoldau, kafka: runKafka, nats: runNats }[system];
    for (const [title, { p50, p99 }] of await measure({ dir: join(dataDir, system), scale, pace })) {
      rows.push([title, number(p50, 1), number(p99, 1), number(otherCores, 1)]);
      log(rows.at(-1)!.join('\t'));
    }
  }
  const body = page(
    `The time until the acknowledgement, for 1,000 records of 1 KB per second over ${Math.ceil(scale * SECONDS)} s.`,
    table(['System', 'p50, ms', 'p99, ms', 'Cores that other programs used before'], rows),
  );
  const run = { name: 'replicated', args, machine: machine(dataDir) };
  return writeReport(out, run, { title: 'The latency of replicated writes', body });
}

async function runMoldau({ dir, scale, pace }: Run): Promise<Result[]> {
  const load = await librdkafkaLoad();
  const system = moldauCluster(root, { loopback: true, bucket: false, warmUpPostgres: scale >= 1 });
  return withNewServer(system, dir, async ({ address }) => {
    for (const topic of ['latency', ...BURST_TOPICS]) await createTopic(address, topic, 1);
    const steady = await measureLatency(load, address, pace);
    const records = Math.ceil((scale * BURST_BYTES) / RECORD_BYTES / BURST_TOPICS.length);
    const startMs = performance.now();
    await Promise.all(BURST_TOPICS.map((topic) => load.produce(address, topic, RECORD_BYTES, records)));
    const rate = (scale * BURST_BYTES) / 1000 / (performance.now() - startMs);
    return [
      ['Moldau, three brokers, PostgreSQL with a synchronous standby, no bucket', steady],
      [
        `The same, right after a burst of ${number((scale * BURST_BYTES) / 1e6, 0)} MB at ${number(rate, 0)} MB/s`,
        await measureLatency(load, address, { ...pace, warmupSeconds: 0 }),
      ],
    ];
  });
}

async function runKafka({ dir, pace }: Run): Promise<Result[]> {
  const load = await librdkafkaLoad();
  const system = kafkaCluster(await findKafka(root));
  return withNewServer(system, dir, async ({ address }) => {
    await createTopic(address, 'latency', 1);
    return [[system.title, await measureLatency(load, address, pace)]];
  });
}

async function runNats({ dir, pace }: Run): Promise<Result[]> {
  const latencies = await withDataDir(dir, () => measureNats(dir, pace));
  const title = `NATS ${NATS_VERSION}, three nodes, three replicas, \`sync_interval: always\``;
  return [[title, { p50: percentile(latencies, 0.5), p99: percentile(latencies, 0.99) }]];
}

async function measureLatency(load: LibrdkafkaLoad, address: string, pace: Pace): Promise<Result[1]> {
  return (await load.latency(address, 'latency', { ...pace, maxInFlight: MAX_IN_FLIGHT })).acknowledged;
}
