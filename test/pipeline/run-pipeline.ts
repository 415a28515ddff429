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
import { setTimeout as delay } from 'node:timers/promises';
import { connect, json, string, topic, type Kafka } from '@moldau/client';
import type { TestedBroker } from '../crash/tested-broker.ts';
import { root } from '../interop/cache-folder.ts';
import { linesOf } from './archived-lines.ts';
import type { KillableService } from './killable-service.ts';
import { TARGETS } from './targets.ts';

const PARTITIONS = 3;
const BATCH = 2000;
/** Timeout for the remaining clicks to arrive after everything has recovered. */
const ARRIVAL_MS = 240_000;
const clicks = topic('clicks', { key: string(), value: json<{ n: number; page: string }>() });

export interface PipelineOptions {
  readonly broker: TestedBroker;
  /** Keyed by the names in `TARGETS`. */
  readonly services: ReadonlyMap<string, KillableService>;
  readonly clicks: number;
  /** Write the archives as Avro and Parquet instead of JSON. */
  readonly foreign: boolean;
  readonly say: (line: string) => void;
}

/** Runs the pipeline and returns the violations. */
export async function runPipeline(options: PipelineOptions): Promise<readonly string[]> {
  const { broker, services, say } = options;
  const folder = mkdtempSync(join(tmpdir(), 'moldau-pipeline-'));
  const file = join(folder, 'shop.json');
  writeFileSync(file, JSON.stringify({ connectors: connectors(options, folder) }));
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
  const comingBack: Promise<void>[] = [];
  const kills: readonly (readonly [string, () => Promise<void>])[] = [
    ['the worker', killWorker],
    ...[...services].map(([name, service]) => {
      const kill = async (): Promise<void> => {
        await service.kill();
        comingBack.push(service.start());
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
    const begin = performance.now();
    const passed = (): string => `${((performance.now() - begin) / 1000).toFixed(1)} s`;
    let brought = 0;
    for (const [at, [name, kill]] of kills.entries()) {
      const sent = send(kafka, at * part, Math.min(options.clicks, (at + 1) * part));
      // Kill while some of these clicks have been delivered and others have not.
      brought = await moreThan(kafka, [...services.keys()], brought);
      say(`${passed()}: killing ${name}`);
      await Promise.all([kill(), sent]);
    }
    await Promise.all(comingBack);
    say(`${passed()}: all components have recovered`);
    await arrival(kafka, [...services.keys()]);
    say(`${passed()}: ${options.clicks} clicks have arrived`);
    worker.kill('SIGTERM');
    await once(worker, 'exit');
    return await judge(kafka, services, options.clicks);
  } finally {
    worker.kill('SIGKILL');
    rmSync(folder, { recursive: true, force: true });
  }
}

function connectors({ services, foreign }: PipelineOptions, folder: string): object {
  const common = { topics: 'clicks', 'offset.flush.interval.ms': 500, 'errors.retry.delay.max.ms': 2000 };
  const all = [...services].map(([name, { port }]) => {
    const target = TARGETS[name]!;
    const format =
      foreign && target.foreign !== undefined
        ? { 'format.class': target.foreign, columns: ['n:long', 'page'] }
        : {};
    return [name, { ...common, ...target.settings(port, folder), ...format }];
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
  for (let at = from; at < to; at += BATCH) {
    const records = Array.from({ length: Math.min(BATCH, to - at) }, (_, more) => ({
      key: `visitor-${(at + more) % 997}`,
      value: { n: at + more, page: `/books/${(at + more) % 50}` },
    }));
    await producer.sendMany(clicks, records);
  }
}

const PLACES = Array.from({ length: PARTITIONS }, (_, partition) => ({ topic: 'clicks', partition }));

/** Waits until the connectors' total committed offset exceeds `before`, and returns the new total. */
async function moreThan(kafka: Kafka, names: readonly string[], before: number): Promise<number> {
  return await patiently('waiting for progress', async () => {
    const committed = await Promise.all(names.map((name) => progressOf(kafka, name)));
    const sum = committed.reduce((total, { done }) => total + done, 0);
    return { value: sum > before ? sum : undefined, left: `still ${before}` };
  });
}

/** Resolves when all connectors have committed every record. */
async function arrival(kafka: Kafka, names: readonly string[]): Promise<void> {
  await patiently('waiting for all clicks', async () => {
    const committed = await Promise.all(names.map((name) => progressOf(kafka, name)));
    const left = names.flatMap((name, at) => {
      const { all, done } = committed[at]!;
      return done === all ? [] : `${all - done} of ${name}`;
    });
    return { value: left.length === 0 ? true : undefined, left: left.join(', ') };
  });
}

async function progressOf(
  kafka: Kafka,
  name: string,
): Promise<{ readonly done: number; readonly all: number }> {
  await using consumer = kafka.consumer({ group: `connect-${name}`, assign: PLACES });
  const [committed, ends] = await Promise.all([consumer.committed(), consumer.endOffsets()]);
  const sum = (offsets: readonly { readonly offset: number }[]): number =>
    offsets.reduce((total, { offset }) => total + offset, 0);
  return { done: sum(committed), all: sum(ends) };
}

async function patiently<T>(
  what: string,
  look: () => Promise<{ readonly value: T | undefined; readonly left: string }>,
): Promise<T> {
  for (const limit = performance.now() + ARRIVAL_MS; ;) {
    const { value, left } = await look();
    if (value !== undefined) return value;
    if (performance.now() > limit) throw new Error(`${what}: timed out after ${ARRIVAL_MS} ms; ${left}`);
    await delay(200);
  }
}

async function judge(kafka: Kafka, services: PipelineOptions['services'], wanted: number): Promise<string[]> {
  const stored = await readAgain(kafka);
  const numbers = stored.flat().map((line) => (JSON.parse(line) as { n: number }).n);
  const problems = wrongNumbers('the topic', numbers, wanted);
  for (const [name, { port }] of services) {
    const found = await TARGETS[name]!.read(port);
    problems.push(
      ...('numbers' in found
        ? wrongNumbers(name, found.numbers, wanted)
        : wrongFiles(name, await linesOf(found.files), stored)),
    );
  }
  return problems;
}

function wrongNumbers(where: string, found: readonly number[], wanted: number): string[] {
  const sorted = Float64Array.from(found).sort();
  const at = sorted.findIndex((number, place) => number !== place);
  if (at < 0 && sorted.length === wanted) return [];
  return [`${where} has ${sorted.length} clicks, expected ${wanted}; position ${at} holds ${sorted[at]}`];
}

/** Checks that each partition's files, concatenated, equal the topic's records. */
function wrongFiles(
  where: string,
  files: ReadonlyMap<string, readonly string[]>,
  stored: readonly (readonly string[])[],
): string[] {
  return stored.flatMap((records, partition) => {
    const names = [...files.keys()].filter((name) => name.startsWith(`clicks+${partition}+`)).sort();
    const lines = names.flatMap((name) => files.get(name)!);
    const at = records.findIndex((record, offset) => record !== lines[offset]);
    if (at < 0 && lines.length === records.length) return [];
    return `${where} has ${lines.length} lines of partition ${partition}, not ${records.length}; the first difference is at ${at}`;
  });
}

/** Reads the whole topic with a new group. Returns the records by partition. */
async function readAgain(kafka: Kafka): Promise<readonly (readonly string[])[]> {
  await using consumer = kafka.consumer({ group: 'again', topics: ['clicks'], from: 'earliest' });
  const ends = await consumer.endOffsets(PLACES);
  const records = PLACES.map((): string[] => []);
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
