// `npm run bench -- connect`: measures each connector of pipeline.ts alone, and a peer of each sink, on the
// same broker in the same run.
//
// The broker is pinned to one core and the topic is filled once. Each worker then runs on the other core
// until it has committed the whole topic.
import { join, resolve } from 'node:path';
import { connect, type Kafka } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { ConnectRestClient, writeWorkerProperties } from '../../test/compatibility/kafka-connect/worker.ts';
import { JavaPrograms } from '../../test/robustness/crash/java-programs.ts';
import { flag } from '../../test/harness/flags.ts';
import { installNpmPackages, root } from '../../test/harness/install-cache.ts';
import { KillableService } from '../../test/harness/killable-service.ts';
import { type Child, startChild } from '../child.ts';
import { JVM_OPTIONS } from '../load/java.ts';
import { coresInUse, machine } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { cpuSeconds, memory, processTree } from '../../test/harness/process-tree.ts';
import { log, noiseWarning, number, page, table, writeReport } from '../report.ts';
import { withNewServer } from '../systems/with-server.ts';
import { moldau } from '../systems/moldau.ts';
import { onLoadCore } from '../systems/system.ts';
import {
  click,
  connectorConfigs,
  PARTITIONS,
  postClicks,
  START_TIMEOUT_MS,
  TOPIC,
  waitForCommit,
  waitForWorker,
  workerCommand,
} from './pipeline.ts';

/** A worker under comparison: how to start it, detect that it is ready, and start its connector. */
interface Worker {
  /** The worker's name in the report. */
  readonly name: string;
  readonly command: readonly string[];
  /** Resolves when the worker is ready. */
  readonly started: (child: Child) => Promise<void>;
  /** Resolves when the worker has processed all records. */
  readonly work: (child: Child) => Promise<void>;
}

const KAFKA_JVM = ['-Xms256M', ...JVM_OPTIONS, '-Djava.awt.headless=true'];

const KINDS = ['files', 'search', 'http'] as const;
const FLAGS = {
  records: flag.integer('the records in the topic, each 150 bytes of JSON', 2_000_000, 1000),
  rounds: flag.integer('the number of rounds, whose median is reported', 3),
  only: flag.choices('the workers', [...KINDS, 'file-of-kafka-connect', 'search-of-kafkajs']),
  before: flag.text('also measure the connectors of this checkout', 'DIR'),
  out: OUT_FLAG,
};

const BATCH_SIZE = 10_000;

interface WorkerMetrics {
  readonly startMs: number;
  readonly recordsPerSecond: number;
  readonly cpuPerMillion: number;
  readonly peakMegabytes: number;
}

/** Runs the benchmark and returns the path of its report. */
export async function connectorBench(args: readonly string[], dataDir: string): Promise<string> {
  const { records, rounds, only, before, out } = readOptions(
    'npm run bench -- connect [FLAG...]',
    FLAGS,
    args,
  );
  const run = { name: 'connect', args, machine: machine(dataDir) };
  const usesSearch = only.some((name) => name.startsWith('search'));
  const search = usesSearch ? await KillableService.start('opensearch', { jvmFlags: '' }) : undefined;
  const checkouts = Object.entries({ now: root, ...(before !== undefined && { before: resolve(before) }) });
  const found = new Map<string, WorkerMetrics[]>();
  try {
    for (let round = 1; round <= rounds; round++)
      await withNewServer(moldau(root), dataDir, async ({ address }) => {
        await using kafka = connect({ brokers: [address] });
        await fill(kafka, records);
        const directory = join(dataDir, 'workers');
        const setup = { address, kafka, records, directory, round, searchPort: search?.port };
        const workers: Worker[] = [];
        if (only.includes('file-of-kafka-connect')) workers.push(await kafkaConnect(setup));
        if (only.includes('search-of-kafkajs')) workers.push(await kafkaJsIndexer(setup));
        // The source comes last, because it adds records to the topic.
        for (const kind of KINDS.filter((name) => only.includes(name)))
          for (const checkout of round % 2 === 0 ? checkouts : checkouts.toReversed())
            workers.push(await moldauWorker(kind, checkout, setup));
        for (const worker of workers) {
          const cores = await coresInUse();
          const metrics = await measure(worker, records);
          found.set(worker.name, [...(found.get(worker.name) ?? []), metrics]);
          log(`round ${round}/${rounds}, ${worker.name}: ${line(metrics).join(', ')}${noiseWarning(cores)}`);
        }
      });
  } finally {
    await search?.stop();
  }
  return writeReport(out, run, { title: 'Connectors', body: render(found, records, rounds) });
}

const COLUMNS = ['records/s', 'CPU µs per record', 'peak memory, MB', 'startup, ms'];

function line(metrics: WorkerMetrics): readonly string[] {
  const { recordsPerSecond, cpuPerMillion, peakMegabytes, startMs } = metrics;
  return [
    number(recordsPerSecond, 0),
    cpuPerMillion.toFixed(1),
    peakMegabytes.toFixed(0),
    startMs.toFixed(0),
  ];
}

function render(
  found: ReadonlyMap<string, readonly WorkerMetrics[]>,
  records: number,
  rounds: number,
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
  return page(
    `${number(records, 0)} records of JSON in ${PARTITIONS} partitions of a Moldau broker; medians of ${rounds}.`,
    table(['', ...COLUMNS], rows),
  );
}

interface WorkerSetup {
  readonly address: string;
  readonly kafka: Kafka;
  readonly records: number;
  readonly searchPort: number | undefined;
  readonly directory: string;
  readonly round: number;
}

async function moldauWorker(
  kind: (typeof KINDS)[number],
  [side, checkout]: readonly [string, string],
  { address, kafka, records, directory, round, searchPort }: WorkerSetup,
): Promise<Worker> {
  const name = `${kind}-${side}-${round}`;
  const port = await freePort();
  const configs = connectorConfigs({ searchPort, index: name, directory: join(directory, name) });
  return {
    name: `Moldau${side === 'before' ? ' before the change' : ''}, ${kind}`,
    command: workerCommand(checkout, address, { [name]: configs[kind] }, port),
    started: waitForWorker,
    work: (child) =>
      kind === 'http' ? postClicks(port, records) : waitForCommit(kafka, `connect-${name}`, records, child),
  };
}

async function kafkaJsIndexer({ address, kafka, records, round, searchPort }: WorkerSetup): Promise<Worker> {
  const clients = join(root, 'bench/clients');
  await installNpmPackages('bench-clients', clients);
  const [name, url] = [`kafkajs-${round}`, `http://127.0.0.1:${searchPort}`];
  return {
    name: "KafkaJS with OpenSearch's bulk helper",
    command: [process.execPath, join(clients, 'kafkajs-indexer.ts'), address, TOPIC, url, name],
    started: waitForWorker,
    work: (child) => waitForCommit(kafka, name, records, child),
  };
}

/** Kafka Connect's worker with FileStreamSink. */
async function kafkaConnect({ address, kafka, records, directory, round }: WorkerSetup): Promise<Worker> {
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
    topics: TOPIC,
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
    started: () =>
      rest
        .retry('the worker', START_TIMEOUT_MS, async () => ({ value: await rest.call('GET', '/connectors') }))
        .then(() => {}),
    async work(child) {
      await rest.callWithRetry('PUT', '/connectors/file/config', config, START_TIMEOUT_MS);
      await waitForCommit(kafka, 'connect-file', records, child);
    },
  };
}

async function fill(kafka: Kafka, records: number): Promise<void> {
  await kafka.admin.topics.create({ topic: TOPIC, partitions: PARTITIONS });
  const producer = kafka.producer();
  for (let at = 0; at < records; at += BATCH_SIZE) {
    const batch = Array.from({ length: Math.min(BATCH_SIZE, records - at) }, (_, index) => ({
      value: Buffer.from(JSON.stringify(click(at + index))),
    }));
    await producer.sendMany(TOPIC, batch);
  }
}

async function measure(worker: Worker, records: number): Promise<WorkerMetrics> {
  const child = startChild(onLoadCore(...worker.command), { cwd: root });
  try {
    await worker.started(child);
    const startMs = performance.now() - child.spawnedAt;
    const before = cpuSeconds(processTree(child.pid));
    const begin = performance.now();
    await worker.work(child);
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
