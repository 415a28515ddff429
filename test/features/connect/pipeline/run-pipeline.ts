// Produces clicks to a topic while one worker delivers them to all destinations. The worker, the broker and
// each destination are killed during the run.
//
//     producer ──> topic clicks ──> worker (moldau connect run) ──┬──> index, table: each click once
//                        │                                        └──> files: each offset once, in order
//                        └──> a second group, afterwards: each click once
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect, json, type Kafka, string, topic } from '@moldau/client';
import { waitUntil } from '@moldau/runtime/test-support';
import type { BrokerUnderTest } from '../../../harness/broker-under-test.ts';
import { installPythonEnvironment, root } from '../../../harness/install-cache.ts';
import type { KillableService } from '../../../harness/killable-service.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { TARGETS } from './targets.ts';

const pythonDirectory = join(import.meta.dirname, 'python');

const PARTITIONS = 3;
const BATCH_SIZE = 2000;
/** Timeout for the remaining clicks to arrive after everything has recovered. */
const DELIVERY_TIMEOUT_MS = 240_000;
const clicks = topic('clicks', { key: string(), value: json<{ n: number; page: string }>() });

export interface PipelineOptions {
  readonly broker: BrokerUnderTest;
  /** Keyed by the names in `TARGETS`. */
  readonly services: ReadonlyMap<string, KillableService>;
  readonly clicks: number;
  /** Write the archives as Avro and Parquet instead of JSON. */
  readonly binaryFormats: boolean;
  readonly print: (line: string) => void;
}

/** Runs the pipeline and returns the violations. */
export async function runPipeline(options: PipelineOptions): Promise<readonly string[]> {
  const { broker, services, print } = options;
  const directory = mkdtempSync(join(tmpdir(), 'moldau-pipeline-'));
  const file = join(directory, 'shop.json');
  writeFileSync(file, JSON.stringify({ connectors: connectors(options, directory) }));
  await using kafka = connect({ brokers: [broker.bootstrap], requestTimeout: 120_000 });
  await kafka.admin.topics.create({ topic: 'clicks', partitions: PARTITIONS });
  let worker = startWorker(file, broker.bootstrap);
  // Kill the worker however this process exits.
  process.once('exit', () => worker.kill('SIGKILL'));
  const killWorker = (): Promise<void> => {
    worker.kill('SIGKILL');
    worker = startWorker(file, broker.bootstrap);
    return Promise.resolve();
  };
  const restarts: Promise<void>[] = [];
  const kills: readonly (readonly [string, () => Promise<void>])[] = [
    ['the worker', killWorker],
    ...[...services].map(([name, service]) => {
      const kill = async (): Promise<void> => {
        await service.kill();
        restarts.push(service.start());
      };
      return [name, kill] as const;
    }),
    [
      'the broker',
      async () => {
        await broker.process?.kill();
        await broker.process?.start();
      },
    ],
    ['the worker', killWorker],
  ];
  try {
    const part = Math.ceil(options.clicks / kills.length);
    const startedAt = performance.now();
    const elapsed = (): string => `${((performance.now() - startedAt) / 1000).toFixed(1)} s`;
    let delivered = 0;
    for (const [at, [name, kill]] of kills.entries()) {
      const sent = send(kafka, at * part, Math.min(options.clicks, (at + 1) * part));
      // Kill while some of these clicks have been delivered and others have not.
      delivered = await waitForProgress(kafka, [...services.keys()], delivered);
      print(`${elapsed()}: killing ${name}`);
      await Promise.all([kill(), sent]);
    }
    await Promise.all(restarts);
    print(`${elapsed()}: all components have recovered`);
    await waitForDelivery(kafka, [...services.keys()]);
    print(`${elapsed()}: ${options.clicks} clicks have arrived`);
    worker.kill('SIGTERM');
    await once(worker, 'exit');
    return await findViolations(kafka, services, options.clicks);
  } finally {
    worker.kill('SIGKILL');
    rmSync(directory, { recursive: true, force: true });
  }
}

function connectors({ services, binaryFormats }: PipelineOptions, directory: string): object {
  const common = { topics: 'clicks', 'offset.flush.interval.ms': 500, 'errors.retry.delay.max.ms': 2000 };
  const all = [...services].map(([name, { port }]) => {
    const target = TARGETS[name]!;
    const format =
      binaryFormats && target.binaryFormat !== undefined
        ? { 'format.class': target.binaryFormat, columns: ['n:long', 'page'] }
        : {};
    return [name, { ...common, ...target.config(port, directory), ...format }];
  });
  return Object.fromEntries(all) as object;
}

function startWorker(file: string, bootstrap: string): ChildProcess {
  const program = join(root, 'packages', 'cli', 'src', 'main.ts');
  const args = [program, 'connect', 'run', file, '--brokers', bootstrap];
  return spawn(process.execPath, args, { stdio: ['ignore', 'ignore', 'inherit'] });
}

async function send(kafka: Kafka, from: number, to: number): Promise<void> {
  await using producer = kafka.producer({ deliveryTimeout: 240_000 });
  for (let at = from; at < to; at += BATCH_SIZE) {
    const records = Array.from({ length: Math.min(BATCH_SIZE, to - at) }, (_, index) => ({
      key: `visitor-${(at + index) % 997}`,
      value: { n: at + index, page: `/books/${(at + index) % 50}` },
    }));
    await producer.sendMany(clicks, records);
  }
}

const TOPIC_PARTITIONS = Array.from({ length: PARTITIONS }, (_, partition) => ({
  topic: 'clicks',
  partition,
}));

/** Waits until the connectors' total committed offset exceeds `before`, and returns the new total. */
async function waitForProgress(kafka: Kafka, names: readonly string[], before: number): Promise<number> {
  return await waitUntil(
    async () => {
      const committed = await Promise.all(names.map((name) => getProgress(kafka, name)));
      const sum = committed.reduce((total, { done }) => total + done, 0);
      return sum > before && sum;
    },
    {
      timeoutMs: DELIVERY_TIMEOUT_MS,
      intervalMs: 200,
      message: () => `no progress beyond ${before} after ${DELIVERY_TIMEOUT_MS} ms`,
    },
  );
}

/** Resolves when all connectors have committed every record. */
async function waitForDelivery(kafka: Kafka, names: readonly string[]): Promise<void> {
  let remaining: string[] = [];
  await waitUntil(
    async () => {
      const committed = await Promise.all(names.map((name) => getProgress(kafka, name)));
      remaining = names.flatMap((name, at) => {
        const { all, done } = committed[at]!;
        return done === all ? [] : `${all - done} of ${name}`;
      });
      return remaining.length === 0;
    },
    {
      timeoutMs: DELIVERY_TIMEOUT_MS,
      intervalMs: 200,
      message: () => `clicks not delivered after ${DELIVERY_TIMEOUT_MS} ms: ${remaining.join(', ')}`,
    },
  );
}

async function getProgress(
  kafka: Kafka,
  name: string,
): Promise<{ readonly done: number; readonly all: number }> {
  await using consumer = kafka.consumer({ group: `connect-${name}`, assign: TOPIC_PARTITIONS });
  const [committed, ends] = await Promise.all([consumer.committed(), consumer.endOffsets()]);
  const sum = (offsets: readonly { readonly offset: number }[]): number =>
    offsets.reduce((total, { offset }) => total + offset, 0);
  return { done: sum(committed), all: sum(ends) };
}

async function findViolations(
  kafka: Kafka,
  services: PipelineOptions['services'],
  expected: number,
): Promise<string[]> {
  const stored = await readTopic(kafka);
  const numbers = stored.flat().map((line) => (JSON.parse(line) as { n: number }).n);
  const problems = checkNumbers('the topic', numbers, expected);
  for (const [name, { port }] of services) {
    const found = await TARGETS[name]!.read(port);
    problems.push(
      ...('numbers' in found
        ? checkNumbers(name, found.numbers, expected)
        : checkFiles(name, await readArchivedLines(found.files), stored)),
    );
  }
  return problems;
}

function checkNumbers(destination: string, found: readonly number[], expected: number): string[] {
  const sorted = Float64Array.from(found).sort();
  const at = sorted.findIndex((number, position) => number !== position);
  if (at < 0 && sorted.length === expected) return [];
  return [
    `${destination} has ${sorted.length} clicks, expected ${expected}; position ${at} holds ${sorted[at]}`,
  ];
}

/** Checks that each partition's files, concatenated, equal the topic's records. */
function checkFiles(
  destination: string,
  files: ReadonlyMap<string, readonly string[]>,
  stored: readonly (readonly string[])[],
): string[] {
  return stored.flatMap((records, partition) => {
    const names = [...files.keys()].filter((name) => name.startsWith(`clicks+${partition}+`)).sort();
    const lines = names.flatMap((name) => files.get(name)!);
    const at = records.findIndex((record, offset) => record !== lines[offset]);
    if (at < 0 && lines.length === records.length) return [];
    return `${destination} has ${lines.length} lines of partition ${partition}, not ${records.length}; the first difference is at ${at}`;
  });
}

/** Reads the whole topic with a new group. Returns the records by partition. */
async function readTopic(kafka: Kafka): Promise<readonly (readonly string[])[]> {
  await using consumer = kafka.consumer({ group: 'again', topics: ['clicks'], from: 'earliest' });
  const ends = await consumer.endOffsets(TOPIC_PARTITIONS);
  const records = TOPIC_PARTITIONS.map((): string[] => []);
  let missing = ends.reduce((sum, { offset }) => sum + offset, 0);
  for await (const { partition, offset, value } of consumer) {
    const read = records[partition]!;
    if (offset !== read.length)
      throw new Error(`clicks-${partition}: offset ${offset} follows ${read.length - 1}`);
    read.push(Buffer.from(value!).toString());
    if (--missing === 0) break;
  }
  return records;
}

/** Reads archived files as JSON lines. Parquet and Avro files are read with Python's libraries. */
async function readArchivedLines(
  files: ReadonlyMap<string, Uint8Array>,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const [first = ''] = files.keys();
  if (first.endsWith('.jsonl'))
    return new Map(
      [...files].map(([name, bytes]) => [name, Buffer.from(bytes).toString().trimEnd().split('\n')]),
    );
  const python = await installPythonEnvironment(
    'pipeline-readers',
    join(pythonDirectory, 'requirements.txt'),
  );
  const directory = mkdtempSync(join(tmpdir(), 'moldau-archived-'));
  try {
    for (const [name, bytes] of files) writeFileSync(join(directory, name), bytes);
    const lines = new Map<string, string[]>();
    for (const line of (await runCommand(python, [join(pythonDirectory, 'read_files.py'), directory]))
      .trimEnd()
      .split('\n')) {
      const [name = '', record = ''] = line.split('\t');
      const existing = lines.get(name);
      if (existing === undefined) lines.set(name, [record]);
      else existing.push(record);
    }
    return lines;
  } finally {
    rmSync(directory, { recursive: true });
  }
}
