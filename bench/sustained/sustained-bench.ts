// `npm run bench -- sustained`: holds a fixed write rate on one cluster broker, beside a small producer, and
// samples the merge backlog and the cost of each component. No process is pinned to a core.
//
// Ten minutes at 50 MB/s write over 60 GB to the store. A short retention and grace period bound its
// memory, so the run also includes retention and garbage collection.
import assert from 'node:assert';
import { freemem } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { crc32 } from 'node:zlib';
import { openPostgres } from '@moldau/broker/postgres';
import { NodeClock } from '@moldau/runtime/node';
import { freePorts, ProgramProcess, READY_LINE } from '@moldau/runtime/test-support';
import { BrokerProcess } from '../../test/harness/broker-process.ts';
import { flag, type FlagValues } from '../../test/harness/flags.ts';
import {
  cpuSeconds,
  memory,
  processTree,
  reapedSeconds,
  singleThreadSeconds,
} from '../../test/harness/process-tree.ts';
import { checkErrors, createTopics } from '../../test/harness/requests.ts';
import { configFlags } from '../../test/harness/serve-command.ts';
import { BUCKET, Services } from '../../test/harness/services.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { machine } from '../machine.ts';
import { mergeBacklog } from '../merge-backlog.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, writeReport } from '../report.ts';
import { delayRequests, delayRoundTrips, storeCounts } from '../systems/latency-proxy.ts';
import { PacedProducer } from './paced-producer.ts';
import {
  type DatabaseTotals,
  describeInterval,
  isSustained,
  sustainedReport,
  type Totals,
} from './sustained-report.ts';

const FLAGS = {
  rate: flag.number('the write rate, in MB/s', 50),
  partitions: flag.integer('the number of partitions', 200),
  seconds: flag.integer('the duration of the load', 600),
  retention: flag.integer('the retention time in seconds, which must outlast both merge passes', 180),
  out: OUT_FLAG,
};
const STORE_LATENCY = { delayMs: 50, slowOneIn: 100, slowMs: 500, seed: 1 };
const POSTGRES_LATENCY_MS = 2;
const CONFIGS = [
  // The default in a container of 2 GB.
  'moldau.memory.max.bytes=268435456',
  'log.retention.check.interval.ms=20000',
  'moldau.cluster.gc.interval.ms=5000',
  'moldau.cluster.deletion.grace.ms=5000',
];
/** Each batch is as full as with the Java producer's default `batch.size`. */
const BULK_LOAD = { topic: 'bulk', recordsPerBatch: 15, batchesPerRequest: 16 };
const BULK_MB_PER_CONNECTION = 1.5;
const SMALL_LOAD = {
  topic: 'small',
  partitions: 1,
  bytesPerSecond: 22_000,
  recordsPerBatch: 1,
  batchesPerRequest: 1,
  connections: 1,
};
const REFERENCE_INPUT = Buffer.alloc(8e6, 1);
const SAMPLE_MS = 3000;
const SAMPLES_PER_LOG_LINE = 10;
const MIN_FREE_MEMORY_BYTES = 1e9;
/** A shorter run is a smoke test. It skips the warm-up of PostgreSQL, and cannot miss the rate. */
const MIN_SECONDS = 20;
/** The minimum grace period is a minute, whose garbage would take another 9 GB at 50 MB/s. */
const SHORTEN_GRACE = {
  name: 'shorten_grace',
  text: `update moldau.objects set since = since - interval '1 minute' where id in (
    select id from moldau.objects
    where state = 'doomed' and since > now() - interval '1 minute' for update skip locked)`,
};
const DATABASE_TOTALS = {
  name: 'totals',
  text: `select (pg_current_wal_lsn() - '0/0')::bigint as "walBytes",
    pg_snapshot_xmax(pg_current_snapshot())::text::bigint as transactions,
    pg_stat_get_live_tuples('moldau.batches'::regclass) as rows,
    pg_stat_get_tuples_inserted('moldau.batches'::regclass) as "insertedRows"`,
};

/** Returns the path of the report. */
export async function sustainedBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- sustained [FLAG...]', FLAGS, args);
  const isSmokeTest = options.seconds < MIN_SECONDS;
  await using services = await Services.start({ store: false });
  if (!isSmokeTest) await services.warmUpPostgres();
  await using cluster = await startBroker(services, dataDir);
  const samples = await runLoad(cluster, options);
  const result = { ...options, samples };
  if (!isSmokeTest && !isSustained(result)) {
    log(`The broker did not sustain the load. The end of its log:\n${cluster.broker.log}`);
    process.exitCode = 1;
  }
  const run = { name: 'sustained', args, machine: machine(dataDir) };
  return writeReport(options.out, run, {
    title: 'Sustained load',
    body: sustainedReport(result),
    json: samples,
  });
}

type Cluster = Awaited<ReturnType<typeof startBroker>>;

async function startBroker(services: Services, dataDir: string) {
  const store = new ProgramProcess({
    name: 'the store',
    command: [process.execPath, join(import.meta.dirname, 'memory-store.ts')],
    readyPattern: READY_LINE,
    signalAtExit: 'SIGKILL',
  });
  const storeProxy = await delayRequests(Number(await store.ready()), STORE_LATENCY);
  const postgres = await delayRoundTrips(services.primaryPort, POSTGRES_LATENCY_MS);
  const urlOf = (port: number): string => `postgres://postgres@127.0.0.1:${port}/postgres`;
  const endpoint = `http://127.0.0.1:${storeProxy.port}`;
  const httpPort = await freePorts(1);
  const flags = [
    ['--cluster', urlOf(postgres.port)],
    ['--bucket', `s3://${BUCKET}`],
    ['--s3-endpoint', endpoint],
    ['--http', `127.0.0.1:${httpPort}`],
    configFlags(CONFIGS),
  ];
  const broker = new BrokerProcess(join(dataDir, 'broker'), 0, flags.flat(), {
    env: services.credentials,
    logFile: join(dataDir, 'broker.log'),
  });
  await broker.start();
  const database = await openPostgres({ url: urlOf(services.primaryPort), clock: new NodeClock() });
  return {
    services,
    store,
    broker,
    database,
    endpoint,
    httpPort,
    async [Symbol.asyncDispose]() {
      await Promise.all([broker.kill(), database.close(), store.kill(), storeProxy.stop(), postgres.stop()]);
    },
  };
}

async function runLoad(cluster: Cluster, options: FlagValues<typeof FLAGS>): Promise<Totals[]> {
  const { rate, partitions, seconds, retention } = options;
  const { port } = cluster.broker;
  using admin = await WireClient.open(port);
  const configs = { 'retention.ms': String(1000 * retention) };
  checkErrors('CreateTopics', await createTopics(admin, [BULK_LOAD.topic], partitions, configs));
  checkErrors('CreateTopics', await createTopics(admin, [SMALL_LOAD.topic], 1, configs));
  const connections = Math.ceil(rate / BULK_MB_PER_CONNECTION);
  const bulk = new PacedProducer({ ...BULK_LOAD, partitions, connections, bytesPerSecond: rate * 1e6 });
  const small = new PacedProducer(SMALL_LOAD);
  const first = await readTotals(cluster, bulk, small);
  const samples = [first];
  const done = new AbortController();
  const sample = async (): Promise<void> => {
    while (!done.signal.aborted) {
      await delay(Math.min(SAMPLE_MS, 1000 * seconds));
      await cluster.database.query(SHORTEN_GRACE);
      const last = await readTotals(cluster, bulk, small);
      samples.push(last);
      if (samples.length % SAMPLES_PER_LOG_LINE === 1)
        log(describeInterval(samples.slice(-SAMPLES_PER_LOG_LINE - 1), first).join('\t'));
      if (last.seconds - first.seconds >= seconds) return;
      if (freemem() < MIN_FREE_MEMORY_BYTES) return log('The memory is full. Lower --retention.');
    }
  };
  const tasks = [bulk.run(port, done.signal), small.run(port, done.signal), sample()];
  await Promise.all(tasks.map((task) => task.finally(() => done.abort())));
  return samples;
}

async function readTotals(cluster: Cluster, bulk: PacedProducer, small: PacedProducer): Promise<Totals> {
  const { services, broker } = cluster;
  const [backlogBytes, requests, [database]] = await Promise.all([
    mergeBacklog([cluster.httpPort]),
    storeCounts(cluster.endpoint),
    cluster.database.query<DatabaseTotals>(DATABASE_TOTALS),
  ]);
  assert(backlogBytes !== undefined, 'the broker reports no merge backlog');
  const storePid = cluster.store.child.pid!;
  const postgresSeconds = (pid: number): number => cpuSeconds(processTree(pid)) + reapedSeconds([pid]);
  return {
    ...database!,
    seconds: performance.now() / 1000,
    writtenBytes: bulk.acknowledgedBytes,
    backlogBytes,
    requests,
    bulkLatencies: bulk.latencies.splice(0),
    smallLatencies: small.latencies.splice(0),
    residentBytes: memory([broker.pid]).resident,
    storeBytes: memory([storePid]).resident,
    eventLoopSeconds: singleThreadSeconds(broker.pid),
    referenceSecondsPerGb: measureReference(),
    cpuSeconds: {
      broker: cpuSeconds([broker.pid]),
      PostgreSQL: postgresSeconds(services.readPid('primary')),
      standby: postgresSeconds(services.readPid('standby')),
      store: cpuSeconds([storePid]),
      proxies: cpuSeconds(processTree(process.pid, (name) => name.startsWith('latency-proxy'))),
      load: cpuSeconds([process.pid]),
    },
  };
}

function measureReference(): number {
  const start = process.cpuUsage();
  crc32(REFERENCE_INPUT);
  const { user, system } = process.cpuUsage(start);
  return (user + system) / 1e6 / (REFERENCE_INPUT.length / 1e9);
}
