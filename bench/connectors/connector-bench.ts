// `npm run bench -- connect`: measures Moldau's worker writing a topic to files and to a search engine, and
// Kafka Connect's worker writing it to a file, on the same broker in the same run.
//
// The broker is pinned to one core and the topic is filled once. Each worker then runs on the other core
// until it has committed the whole topic.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { freePort, waitUntil } from '@moldau/runtime/test-support';
import { ConnectRestClient, writeWorkerProperties } from '../../test/compatibility/kafka-connect/worker.ts';
import { JavaPrograms } from '../../test/robustness/crash/java-programs.ts';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { KillableService } from '../../test/harness/killable-service.ts';
import { type Child, startChild } from '../child.ts';
import { JVM_OPTIONS } from '../load/java.ts';
import { checkDataDir, coresInUse, type Machine, machine } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { cpuSeconds, memory, processTree } from '../../test/harness/process-tree.ts';
import { log, noiseWarning, number, page, table, today, writeReport } from '../report.ts';
import { withNewServer } from '../scenarios/scenario.ts';
import { installedCommand, moldau } from '../systems/moldau.ts';
import { onLoadCore } from '../systems/system.ts';

/** A worker under comparison: how to start it, detect that it is ready, and start its connector. */
interface Worker {
  /** The worker's name in the report. */
  readonly name: string;
  readonly command: readonly string[];
  /** The consumer group that reads the topic. */
  readonly group: string;
  /** Resolves when the worker is ready. */
  readonly started: (child: Child) => Promise<void>;
  /** Starts the connector, unless it starts automatically. */
  readonly begin: () => Promise<void>;
}

const START_TIMEOUT_MS = 120_000;
/** The commit interval of both workers. */
const COMMIT_MS = 1000;
const KAFKA_JVM = ['-Xms256M', ...JVM_OPTIONS, '-Djava.awt.headless=true'];

const FLAGS = {
  records: flag.integer('the records in the topic, each 150 bytes of JSON', 2_000_000, 1000),
  rounds: flag.integer('the number of rounds, whose median is reported', 3),
  only: flag.choices('the workers', ['files', 'file-of-kafka-connect', 'search']),
  out: OUT_FLAG,
};

const PARTITIONS = 3;
const BATCH_SIZE = 10_000;
const RUN_TIMEOUT_MS = 600_000;

interface WorkerMetrics {
  readonly startMs: number;
  readonly recordsPerSecond: number;
  readonly cpuPerMillion: number;
  readonly peakMegabytes: number;
}

/** Runs the benchmark and returns the path of its report. */
export async function connectorBench(args: readonly string[], dataDir: string): Promise<string> {
  const { records, rounds, only, out } = readOptions('npm run bench -- connect [FLAG...]', FLAGS, args);
  mkdirSync(dataDir, { recursive: true });
  checkDataDir(dataDir);
  const host = machine(dataDir);
  const command = await installedCommand();
  const search = only.includes('search') ? await KillableService.start('opensearch') : undefined;
  const found = new Map<string, WorkerMetrics[]>();
  try {
    for (let round = 1; round <= rounds; round++)
      await withNewServer(moldau(root), dataDir, async ({ address }) => {
        await using kafka = connect({ brokers: [address] });
        await fill(kafka, records);
        const setup = { address, command, directory: join(dataDir, 'workers'), round };
        const workers: Worker[] = [];
        if (only.includes('files')) {
          const archive = { directory: join(dataDir, 'archive'), 'rotate.interval.ms': COMMIT_MS };
          workers.push(moldauWorker('files', setup, archive));
        }
        if (only.includes('file-of-kafka-connect')) workers.push(await kafkaConnect(setup));
        if (search !== undefined) {
          const url = `http://127.0.0.1:${search.port}`;
          const index = { 'connection.url': url, 'key.ignore': true, index: `clicks-${round}` };
          workers.push(moldauWorker('search', setup, index));
        }
        for (const worker of workers) {
          const cores = await coresInUse();
          const metrics = await measure(worker, kafka, records);
          found.set(worker.name, [...(found.get(worker.name) ?? []), metrics]);
          log(`round ${round}/${rounds}, ${worker.name}: ${line(metrics).join(', ')}${noiseWarning(cores)}`);
        }
      });
  } finally {
    await search?.stop();
  }
  return write(found, records, rounds, host, out);
}

const COLUMNS = ['records/s', 'CPU s per million', 'peak memory, MB', 'startup, ms'];

function line(metrics: WorkerMetrics): readonly string[] {
  const { recordsPerSecond, cpuPerMillion, peakMegabytes, startMs } = metrics;
  return [
    number(recordsPerSecond, 0),
    cpuPerMillion.toFixed(1),
    peakMegabytes.toFixed(0),
    startMs.toFixed(0),
  ];
}

function write(
  found: ReadonlyMap<string, readonly WorkerMetrics[]>,
  records: number,
  rounds: number,
  { cores, cpu, memoryGb, node }: Machine,
  out: string | undefined,
): string {
  const rows = [...found].map(([name, all]) => {
    const medianFor = (key: keyof WorkerMetrics): number => median(all.map((metrics) => metrics[key]));
    const medians = {
      startMs: medianFor('startMs'),
      recordsPerSecond: medianFor('recordsPerSecond'),
      cpuPerMillion: medianFor('cpuPerMillion'),
      peakMegabytes: medianFor('peakMegabytes'),
    };
    return [name, ...line(medians)];
  });
  const md = page(
    `# ${today()} connectors`,
    `${number(records, 0)} records of JSON in ${PARTITIONS} partitions of a Moldau broker; medians of ${rounds}. ` +
      `${cores} cores of ${cpu}, ${memoryGb} GB, Node ${node}.`,
    table(['', ...COLUMNS], rows),
  );
  return writeReport(out, `${today()}-connectors`, { md });
}

interface WorkerSetup {
  readonly address: string;
  /** Path of the installed `moldau` command. */
  readonly command: string;
  readonly directory: string;
  readonly round: number;
}

/** `moldau connect run` with one connector. */
function moldauWorker(kind: string, setup: WorkerSetup, config: object): Worker {
  const name = `${kind}-${setup.round}`;
  const file = join(setup.directory, `${name}.json`);
  mkdirSync(setup.directory, { recursive: true });
  const common = { 'connector.class': kind, topics: 'clicks', 'offset.flush.interval.ms': COMMIT_MS };
  writeFileSync(file, JSON.stringify({ connectors: { [name]: { ...common, ...config } } }));
  return {
    name: `Moldau, ${kind}`,
    command: [process.execPath, setup.command, 'connect', 'run', file, '--brokers', setup.address],
    group: `connect-${name}`,
    started: (child) => until(() => child.tail().includes('Running'), child),
    begin: () => Promise.resolve(),
  };
}

/** Kafka Connect's worker with FileStreamSink. */
async function kafkaConnect({ address, directory, round }: WorkerSetup): Promise<Worker> {
  const programs = await JavaPrograms.install('java-connect', join(root, 'test/compatibility/kafka-connect'));
  const port = await freePort();
  const rest = new ConnectRestClient(port);
  const workerDirectory = join(directory, `kafka-${round}`);
  const file = writeWorkerProperties({
    bootstrap: address,
    group: 'workers',
    port,
    directory: workerDirectory,
    exactlyOnce: false,
  });
  const config = {
    'connector.class': 'org.apache.kafka.connect.file.FileStreamSinkConnector',
    topics: 'clicks',
    file: join(workerDirectory, 'sink.txt'),
    'tasks.max': '1',
  };
  return {
    name: 'Kafka Connect, FileStreamSink',
    command: programs.command(
      'org.apache.kafka.connect.cli.ConnectDistributed',
      [file],
      'warn',
      '2g',
      KAFKA_JVM,
    ),
    group: 'connect-file',
    started: () =>
      rest
        .retry('the worker', START_TIMEOUT_MS, async () => ({ value: await rest.call('GET', '/connectors') }))
        .then(() => {}),
    begin: async () =>
      void (await rest.callWithRetry('PUT', '/connectors/file/config', config, START_TIMEOUT_MS)),
  };
}

async function until(done: () => boolean, child: Child): Promise<void> {
  await waitUntil(done, {
    timeoutMs: START_TIMEOUT_MS,
    intervalMs: 5,
    message: () => `the worker did not start: ${child.tail()}`,
  });
}

async function fill(kafka: Kafka, records: number): Promise<void> {
  await kafka.admin.topics.create({ topic: 'clicks', partitions: PARTITIONS });
  const producer = kafka.producer();
  for (let at = 0; at < records; at += BATCH_SIZE) {
    const batch = Array.from({ length: Math.min(BATCH_SIZE, records - at) }, (_, index) => ({
      value: Buffer.from(JSON.stringify(click(at + index))),
    }));
    await producer.sendMany('clicks', batch);
  }
}

function click(n: number): object {
  const at = new Date(1_797_768_000_000 + n).toISOString();
  return {
    n,
    at,
    page: `/books/${n % 500}`,
    visitor: `v-${(n * 7919) % 100_003}`,
    source: 'newsletter',
    amount: n % 90,
  };
}

/** Waits until the worker's group has committed the whole topic. */
async function committed(kafka: Kafka, group: string, records: number, worker: Child): Promise<void> {
  const assign = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'clicks', partition }));
  await using consumer = kafka.consumer({ group, assign });
  await waitUntil(
    async () =>
      (await consumer.committed()).reduce((sum, { offset }) => sum + Math.max(0, offset), 0) >= records,
    {
      timeoutMs: RUN_TIMEOUT_MS,
      intervalMs: 100,
      message: () => `${group} did not reach the end of the topic: ${worker.tail()}`,
    },
  );
}

async function measure(worker: Worker, kafka: Kafka, records: number): Promise<WorkerMetrics> {
  const child = startChild(onLoadCore(...worker.command), { cwd: root });
  try {
    await worker.started(child);
    const startMs = performance.now() - child.spawnedAt;
    const before = cpuSeconds(processTree(child.pid));
    const begin = performance.now();
    await worker.begin();
    await committed(kafka, worker.group, records, child);
    const seconds = (performance.now() - begin) / 1000;
    const pids = processTree(child.pid);
    return {
      startMs,
      recordsPerSecond: records / seconds,
      cpuPerMillion: ((cpuSeconds(pids) - before) / records) * 1e6,
      peakMegabytes: memory(pids).peak / 1e6,
    };
  } finally {
    await child.stop();
  }
}
