// `npm run bench -- bucketless`: holds a fixed write rate on one cluster broker without a bucket, and samples
// the size of the database, its WAL and the broker's memory. It then replays old records.
//
// The broker and autovacuum have their default configs. No process is pinned to a core.
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { batchLastOffset, batchPositions } from '@moldau/protocol/records';
import { BrokerProcess } from '../../test/harness/broker-process.ts';
import { flag, type FlagValues } from '../../test/harness/flags.ts';
import { cpuSeconds, memory, processTree, reapedSeconds } from '../../test/harness/process-tree.ts';
import { checkErrors, createTopics, fetchPartition } from '../../test/harness/requests.ts';
import { Services } from '../../test/harness/services.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { machine } from '../machine.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { type Cells, log, number, page, table, writeReport } from '../report.ts';
import { PacedProducer } from '../sustained/paced-producer.ts';

const FLAGS = {
  rate: flag.number('the write rate, in MB/s', 10),
  partitions: flag.integer('the number of partitions', 48),
  seconds: flag.integer('the duration of the load', 3600),
  retention: flag.integer('the retention time in seconds', 600),
  'max-wal-gb': flag.integer("PostgreSQL's max_wal_size", 16),
  out: OUT_FLAG,
};
const LOAD = { topic: 'bulk', recordsPerBatch: 15, batchesPerRequest: 16, connections: 8 };
const SAMPLE_MS = 10_000;
const INTERVALS = 12;
const FETCH_BYTES = 1024 * 1024;
const HEADER = [
  'Until, s',
  'MB/s',
  'Records, GB',
  'Database, GB',
  'WAL per byte',
  'RSS, MB',
  'Broker',
  'PostgreSQL',
];
const TOTALS = `select pg_current_wal_lsn() - '0/0', pg_database_size(current_database()),
  (select sum(total_bytes - removed_bytes) from partitions join partition_ends on partition_id = id)`;

type Options = FlagValues<typeof FLAGS>;
type Sample = Awaited<ReturnType<typeof takeSample>>;

/** Returns the path of the report. */
export async function bucketlessBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- bucketless [FLAG...]', FLAGS, args);
  await using services = await Services.start({ store: false, standby: false });
  await services.query(`alter system set max_wal_size = '${options['max-wal-gb']}GB'`);
  await services.query('select pg_reload_conf()');
  const flags = ['--cluster', `postgres://postgres@127.0.0.1:${services.primaryPort}/postgres`];
  const broker = new BrokerProcess(join(dataDir, 'broker'), 0, flags, {
    logFile: join(dataDir, 'broker.log'),
  });
  await broker.start();
  try {
    const samples = await runLoad(services, broker, options);
    const replayRate = await replay(services, broker);
    const [[version] = []] = await services.query('show server_version_num');
    const body = page(
      `${options.rate} MB/s to ${options.partitions} partitions of one broker, with ${options.retention} s of retention. ` +
        `PostgreSQL ${version!.slice(0, 2)} with data checksums and \`max_wal_size = ${options['max-wal-gb']}GB\`.`,
      table(
        ['Result', 'Value'],
        [
          ...summarize(samples, options),
          ['Peak RSS of the broker, including the replay, MB', number(memory([broker.pid]).peak / 1e6, 0)],
          ['Replay, one partition after the other, MB/s', number(replayRate / 1e6, 0)],
        ],
      ),
      'Sizes are the largest of each interval. The last two columns are CPU time, in cores.',
      table(
        HEADER,
        intervals(samples).map((interval) => describeInterval(interval, samples[0]!)),
      ),
    );
    const run = { name: 'bucketless', args, machine: machine(dataDir) };
    return writeReport(options.out, run, { title: 'A cluster without a bucket', body, json: samples });
  } finally {
    await broker.kill();
  }
}

async function runLoad(services: Services, broker: BrokerProcess, options: Options): Promise<Sample[]> {
  const { rate, partitions, seconds, retention } = options;
  using admin = await WireClient.open(broker.port);
  const configs = { 'retention.ms': String(1000 * retention) };
  checkErrors('CreateTopics', await createTopics(admin, [LOAD.topic], partitions, configs));
  const producer = new PacedProducer({ ...LOAD, partitions, bytesPerSecond: rate * 1e6 });
  const samples = [await takeSample(services, broker, producer)];
  const done = new AbortController();
  const sample = async (): Promise<void> => {
    while (samples.at(-1)!.seconds - samples[0]!.seconds < seconds && !done.signal.aborted) {
      await delay(Math.min(SAMPLE_MS, 1000 * seconds));
      samples.push(await takeSample(services, broker, producer));
      log(describeInterval(samples.slice(-2), samples[0]!).join('\t'));
    }
  };
  const tasks = [producer.run(broker.port, done.signal), sample()];
  await Promise.all(tasks.map((task) => task.finally(() => done.abort())));
  return samples;
}

async function takeSample(services: Services, broker: BrokerProcess, producer: PacedProducer) {
  const [walBytes, databaseBytes, recordBytes] = (await services.query(TOTALS))[0]!.map(Number);
  const postgres = services.readPid('primary');
  producer.latencies.length = 0;
  return {
    seconds: performance.now() / 1000,
    writtenBytes: producer.acknowledgedBytes,
    walBytes: walBytes!,
    databaseBytes: databaseBytes!,
    recordBytes: recordBytes!,
    residentBytes: memory([broker.pid]).resident,
    brokerSeconds: cpuSeconds([broker.pid]),
    postgresSeconds: cpuSeconds(processTree(postgres)) + reapedSeconds([postgres]),
  };
}

/** Reads the newer half of each partition, which retention cannot delete meanwhile. Returns bytes/s. */
async function replay(services: Services, broker: BrokerProcess): Promise<number> {
  const ranges = await services.query(
    'select partition, start_offset, next_offset from partitions join partition_ends on partition_id = id',
  );
  using client = await WireClient.open(broker.port);
  const startMs = performance.now();
  let bytes = 0;
  for (const [partition, start, end] of ranges.map((row) => row.map(Number))) {
    for (let offset = Math.floor((start! + end!) / 2); offset < end!;) {
      const fetched = await fetchPartition(client, LOAD.topic, partition!, offset, FETCH_BYTES);
      checkErrors('Fetch', [fetched]);
      const records = fetched.records as Uint8Array;
      for (const at of batchPositions(records)) offset = batchLastOffset(records, at) + 1;
      bytes += records.length;
    }
  }
  return (1000 * bytes) / (performance.now() - startMs);
}

function summarize(samples: readonly Sample[], { rate, retention }: Options): Cells[] {
  const retainedBytes = rate * 1e6 * retention;
  const secondHalf = samples.slice((samples.length - 1) >> 1);
  return [
    ['Rate, MB/s', number(ratio(samples, 'writtenBytes', 'seconds') / 1e6, 1)],
    ['Largest database / (rate × retention)', number(largest(samples, 'databaseBytes') / retainedBytes, 2)],
    ['WAL per byte, in the second half', number(ratio(secondHalf, 'walBytes', 'writtenBytes'), 2)],
  ];
}

/** Splits the samples into intervals, each of which starts with the last sample of the previous one. */
function intervals(samples: readonly Sample[]): Sample[][] {
  const size = Math.ceil((samples.length - 1) / INTERVALS);
  const count = Math.ceil((samples.length - 1) / size);
  return Array.from({ length: count }, (_, i) => samples.slice(i * size, (i + 1) * size + 1));
}

function describeInterval(samples: readonly Sample[], first: Sample): Cells {
  return [
    number(samples.at(-1)!.seconds - first.seconds, 0),
    number(ratio(samples, 'writtenBytes', 'seconds') / 1e6, 1),
    number(largest(samples, 'recordBytes') / 1e9, 2),
    number(largest(samples, 'databaseBytes') / 1e9, 2),
    number(ratio(samples, 'walBytes', 'writtenBytes'), 2),
    number(largest(samples, 'residentBytes') / 1e6, 0),
    number(ratio(samples, 'brokerSeconds', 'seconds'), 2),
    number(ratio(samples, 'postgresSeconds', 'seconds'), 2),
  ];
}

/** Divides the growth of one counter by that of another. */
function ratio(samples: readonly Sample[], dividend: keyof Sample, divisor: keyof Sample): number {
  const growth = (key: keyof Sample): number => samples.at(-1)![key] - samples[0]![key];
  return growth(dividend) / growth(divisor);
}

const largest = (samples: readonly Sample[], key: keyof Sample): number =>
  Math.max(...samples.map((sample) => sample[key]));
