// `npm run bench -- client`: compares Moldau's client with the other Kafka clients for Node.js, on the same
// broker in the same run.
//
//   for each round, broker (Kafka, Moldau), size (100 B, 1 KB, 10 KB) and load (one "cell"):
//       one discarded warm-up run, then each library, in rotating order
//
// The broker is pinned to one core and the library's process to another. All libraries consume the same
// records.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { startChild } from '../child.ts';
import { JavaLoad } from '../load/java.ts';
import { checkDataDir, coresInUse, machine } from '../machine.ts';
import { UsageError } from '../options.ts';
import { cpuSeconds } from '../process-tree.ts';
import { withDataDir, withServer } from '../scenarios/scenario.ts';
import { findKafka, kafka } from '../systems/kafka.ts';
import { moldau } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import { type CellResult, clientReport, type ClientRun, type ClientSample } from './client-report.ts';
import { BEGIN } from './driver.ts';
import { runOrder } from './run-order.ts';
import type { LoadName, WorkerResult } from './worker.ts';
import { prepareWorkspace } from './workspace.ts';

export const CLIENT_USAGE = `npm run bench -- client [OPTION...]
  --libraries NAME,...  any of moldau, kafkajs, platformatic, confluent
  --systems NAME,...    brokers: any of kafka, moldau
  --loads NAME,...      any of batches, pipelined, awaited, consume
  --sizes BYTES,...     any of 100, 1024, 10240
  --rounds N            number of rounds (4, so that each library runs first once)
  --scale F             multiply the workload sizes by this factor (1)
  --name NAME           file name after the date (clients)
  --out DIR             output directory (bench/results)
  --note FILE           Markdown notes to include in the report`;

const root = resolve(import.meta.dirname, '..', '..');
const LIBRARIES = ['moldau', 'kafkajs', 'platformatic', 'confluent'] as const;
type Library = (typeof LIBRARIES)[number];
const LOADS: readonly LoadName[] = ['batches', 'pipelined', 'awaited', 'consume'];
const PARTITIONS = 6;
const WORKER_TIMEOUT_MS = 240_000;

/** Records per load and size, enough to keep an average library busy for several seconds. */
const AMOUNTS: Readonly<Record<LoadName, Readonly<Record<number, number>>>> = {
  batches: { 100: 2_000_000, 1024: 1_000_000, 10240: 100_000 },
  pipelined: { 100: 400_000, 1024: 300_000, 10240: 60_000 },
  awaited: { 100: 15_000, 1024: 15_000, 10240: 10_000 },
  consume: { 100: 4_000_000, 1024: 2_000_000, 10240: 200_000 },
};
/** KafkaJS and @platformatic/kafka send one request per call, so they get a smaller pipelined load. */
const LIBRARIES_WITHOUT_LINGER: readonly Library[] = ['kafkajs', 'platformatic'];
/** Size of the warm-up before the measured records, as a fraction of their number. */
const WARMUP_FRACTION = 0.2;
/**
 * Warm-up records for the awaited load, regardless of scale. A broker is several times slower for the first
 * few thousand requests on a new topic.
 */
const AWAITED_WARMUP = 3000;
/**
 * Warm-up records for each broker, regardless of scale. Otherwise JIT compilation takes half of the core
 * during the first library's run.
 */
const BROKER_WARMUP = 1_500_000;
/** Size of the discarded run before each cell, as a fraction of the load. */
const DISCARDED_RUN_FRACTION = 0.5;

interface Plan {
  readonly libraries: readonly Library[];
  readonly systems: readonly string[];
  readonly loads: readonly LoadName[];
  readonly sizes: readonly number[];
  readonly rounds: number;
  readonly scale: number;
}

function log(text: string): void {
  process.stderr.write(`${new Date().toTimeString().slice(0, 8)} ${text}\n`);
}

function select<T extends string>(
  flag: string,
  value: string | undefined,
  known: readonly T[],
): readonly T[] {
  if (value === undefined) return known;
  const names = value.split(',');
  const unknown = names.filter((name) => !known.some((candidate) => candidate === name));
  if (unknown.length > 0) throw new UsageError(`${flag} ${value}: choose from ${known.join(', ')}`);
  return known.filter((name) => names.includes(name));
}

/**
 * Returns the Node.js binary for a library. Confluent's native addon may need an older one
 * (BENCH_CONFLUENT_NODE).
 */
function nodeBinary(library: Library): string {
  return (library === 'confluent' ? process.env['BENCH_CONFLUENT_NODE'] : undefined) ?? process.execPath;
}

function warmupRecordCount(load: LoadName, records: number): number {
  if (load === 'consume') return 0;
  return load === 'awaited' ? AWAITED_WARMUP : Math.floor(records * WARMUP_FRACTION);
}

async function runWorker(
  script: string,
  server: Server,
  library: Library,
  load: LoadName,
  topic: string,
  records: number,
  bytes: number,
): Promise<CellResult> {
  const args = [library, load, server.address, topic, records, bytes, warmupRecordCount(load, records)].map(
    String,
  );
  const broker = server.pids();
  let output = '';
  let before: number | undefined;
  let after = 0;
  const child = startChild(['taskset', '-c', LOAD_CORE, nodeBinary(library), script, ...args], {
    cwd: root,
    onStdout: (text) => {
      output += text;
      if (before === undefined && output.includes(`${BEGIN}\n`)) before = cpuSeconds(broker);
      after = cpuSeconds(broker);
    },
  });
  const timer = setTimeout(() => void child.stop(0), WORKER_TIMEOUT_MS);
  const { code, signal } = await child.exited;
  clearTimeout(timer);
  const line = output.trim().split('\n').at(-1) ?? '';
  if (code !== 0 || !line.startsWith('{')) {
    throw new Error(`${library} ended with ${signal ?? `exit code ${code}`}: ${child.tail().slice(-600)}`);
  }
  const result = JSON.parse(line) as WorkerResult;
  return { ...result, brokerCpuSeconds: after - (before ?? after) };
}

function amount(library: Library, load: LoadName, bytes: number, scale: number): number {
  const full = AMOUNTS[load][bytes] ?? 100_000;
  const slow = load === 'pipelined' && LIBRARIES_WITHOUT_LINGER.includes(library) ? 0.2 : 1;
  return Math.ceil(full * scale * slow);
}

interface Cell {
  readonly script: string;
  readonly server: Server;
  readonly java: JavaLoad;
  readonly plan: Plan;
  readonly load: LoadName;
  readonly bytes: number;
  /** The cell's position within the round. */
  readonly index: number;
  readonly round: number;
}

/** Runs one library on `fraction` of a cell's load. Producer loads use a new topic. */
async function runLibrary(
  cell: Cell,
  library: Library,
  shared: string,
  fraction: number,
): Promise<CellResult> {
  const { script, server, java, plan, load, bytes } = cell;
  const topic = load === 'consume' ? shared : `${load}-${bytes}-${library}-${Date.now()}`;
  if (load !== 'consume') await java.createTopic(server.address, topic, PARTITIONS);
  const records = amount(library, load, bytes, plan.scale * fraction);
  return runWorker(script, server, library, load, topic, records, bytes);
}

function formatResult(result: CellResult): string {
  const rate = Math.round(result.records / result.seconds).toLocaleString('en');
  const latency =
    result.p50 === undefined ? '' : `, p50 ${result.p50.toFixed(2)} p99 ${result.p99?.toFixed(2)} ms`;
  const cpu = ((result.cpuSeconds / result.records) * 1e6).toFixed(1);
  const [clientCore, broker] = [result.cpuSeconds, result.brokerCpuSeconds ?? 0].map((used) =>
    (used / result.seconds).toFixed(2),
  );
  return (
    `${rate}/s${latency}, ${cpu} CPU s per million, ${Math.round(result.peakBytes / 1e6)} MB, ` +
    `client core ${clientCore}, broker core ${broker}`
  );
}

async function runCell(
  cell: Cell,
  onResult: (library: Library, result: CellResult | Error) => void,
): Promise<void> {
  const { server, java, plan, load, bytes } = cell;
  const shared = `consume-${bytes}`;
  if (load === 'consume') {
    const records = amount('moldau', load, bytes, plan.scale);
    await java.createTopic(server.address, shared, PARTITIONS);
    await java.produce(server.address, { topic: shared, recordSize: bytes, records, warmupRecords: 0 });
  }
  const { order, warmup } = runOrder(plan.libraries, cell.index, cell.round);
  if (warmup !== undefined) {
    // Ignore a failure here. The library's measured run reports it.
    await runLibrary(cell, warmup, shared, DISCARDED_RUN_FRACTION).catch(() => {});
  }
  for (const library of order) {
    const cores = await coresInUse();
    const noise = cores > 0.3 ? ` (NOISY: ${cores.toFixed(1)} cores in use)` : '';
    try {
      const result = await runLibrary(cell, library, shared, 1);
      log(`    ${load} ${bytes} B, ${library}: ${formatResult(result)}${noise}`);
      onResult(library, result);
    } catch (error) {
      log(`    ${load} ${bytes} B, ${library} FAILED: ${(error as Error).message}`);
      onResult(library, error as Error);
    }
  }
}

async function measure(
  plan: Plan,
  dataDir: string,
  script: string,
): Promise<Pick<ClientRun, 'samples' | 'failures'>> {
  const home = await findKafka(root, dataDir);
  const java = new JavaLoad(home);
  const samples: ClientSample[] = [];
  const failures: string[] = [];
  const systems = [kafka(home), moldau(root)].filter(({ name }) => plan.systems.includes(name));
  for (let round = 1; round <= plan.rounds; round++) {
    let index = 0;
    for (const bytes of plan.sizes) {
      for (const system of systems) {
        log(`round ${round}/${plan.rounds}, ${bytes} B on ${system.name}`);
        await withDataDir(dataDir, () =>
          withServer(system, dataDir, async (server) => {
            await java.createTopic(server.address, 'warmup', PARTITIONS);
            await java.produce(server.address, {
              topic: 'warmup',
              recordSize: 1_024,
              records: BROKER_WARMUP,
              warmupRecords: 0,
            });
            for (const load of plan.loads) {
              const cell = { script, server, java, plan, load, bytes, index, round };
              index += 1;
              await runCell(cell, (library, result) => {
                if (result instanceof Error) {
                  const [first = ''] = result.message.split('\n', 1);
                  failures.push(
                    `${load}, ${bytes} B, ${library} on ${system.name}, round ${round}: ${first}`,
                  );
                } else samples.push({ library, system: system.name, load, bytes, round, result });
              });
            }
          }),
        );
      }
    }
  }
  return { samples, failures };
}

function parse(args: readonly string[]) {
  const text = { type: 'string' } as const;
  const options = {
    libraries: text,
    systems: text,
    loads: text,
    sizes: text,
    rounds: text,
    scale: text,
    name: text,
    out: text,
    note: text,
  };
  try {
    return parseArgs({ args: [...args], options }).values;
  } catch (cause) {
    throw new UsageError((cause as Error).message, { cause });
  }
}

/**
 * Runs the benchmark and returns the path of its report.
 * @throws UsageError
 */
export async function clientBench(
  args: readonly string[],
  dataDir: string,
  note: (file: string) => string,
): Promise<string> {
  const values = parse(args);
  const rounds = Number(values.rounds ?? 4);
  const scale = Number(values.scale ?? 1);
  if (!(rounds >= 1) || !(scale > 0)) throw new UsageError('--rounds and --scale must be positive numbers');
  const plan: Plan = {
    libraries: select('--libraries', values.libraries, LIBRARIES),
    systems: select('--systems', values.systems, ['kafka', 'moldau']),
    loads: select('--loads', values.loads, LOADS),
    sizes: select('--sizes', values.sizes, ['100', '1024', '10240']).map(Number),
    rounds,
    scale,
  };
  mkdirSync(dataDir, { recursive: true });
  checkDataDir(dataDir);
  const script = await prepareWorkspace(root, log);
  const run: ClientRun = {
    date: new Date().toISOString().slice(0, 10),
    name: values.name ?? 'clients',
    rounds,
    scale,
    machine: machine(dataDir),
    ...(await measure(plan, dataDir, script)),
  };
  const out = resolve(values.out ?? join(root, 'bench', 'results'));
  mkdirSync(out, { recursive: true });
  const base = join(out, `${run.date}-${run.name}`);
  writeFileSync(`${base}.json`, `${JSON.stringify(run, null, 1)}\n`);
  writeFileSync(`${base}.md`, clientReport(run, values.note === undefined ? '' : note(values.note)));
  return `${base}.md`;
}
