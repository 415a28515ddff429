// `npm run bench -- client`: compares Moldau's client with the other Kafka clients for Node.js, on the same
// broker in the same run.
//
//   for each round, broker (Kafka, Moldau), size (100 B, 1 KB, 10 KB) and load (one "cell"):
//       one discarded warm-up run, then each library, in rotating order
//
// The broker is pinned to one core and the library's process to another. All libraries consume the same
// records.
import { flag, type FlagValues } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { startChild } from '../child.ts';
import { createTopic } from '../load/create-topic.ts';
import { JavaLoad } from '../load/java.ts';
import { coresInUse, machine } from '../machine.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { cpuSeconds } from '../../test/harness/process-tree.ts';
import { log, noiseWarning, number, writeReport } from '../report.ts';
import { withNewServer } from '../systems/with-server.ts';
import { findKafka, kafka } from '../systems/kafka.ts';
import { moldau } from '../systems/moldau.ts';
import { onLoadCore, type Server } from '../systems/system.ts';
import { type CellResult, clientReport, type ClientRun, type ClientSample } from './client-report.ts';
import { BEGIN } from './driver.ts';
import { runOrder } from './run-order.ts';
import type { LoadName, WorkerResult } from './worker.ts';
import { prepareWorkspace } from './workspace.ts';

/** Confluent's client has native code, so the benchmark does not install it. */
const OPTIONAL_LIBRARIES = process.env['BENCH_CONFLUENT'] === undefined ? [] : (['confluent'] as const);
const LIBRARIES = ['moldau', 'kafkajs', 'platformatic', ...OPTIONAL_LIBRARIES] as const;
const LOADS: readonly LoadName[] = ['batches', 'pipelined', 'awaited', 'consume'];
const FLAGS = {
  libraries: flag.choices('the libraries', LIBRARIES),
  systems: flag.choices('the brokers', ['kafka', 'moldau']),
  loads: flag.choices('the loads', LOADS),
  sizes: flag.choices('the record sizes in bytes', ['100', '1024', '10240']),
  rounds: flag.integer('the number of rounds; by default, each library runs first once', LIBRARIES.length),
  scale: flag.number('multiplies the sizes of the loads', 1),
  out: OUT_FLAG,
};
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
/** Without a warm-up of the broker, JIT compilation takes half of the core during the first library's run. */
const BROKER_WARMUP = 1_500_000;
/** Size of the discarded run before each cell, as a fraction of the load. */
const DISCARDED_RUN_FRACTION = 0.5;

/** Runs the benchmark and returns the path of its report. */
export async function clientBench(args: readonly string[], dataDir: string): Promise<string> {
  const plan = readOptions('npm run bench -- client [FLAG...]', FLAGS, args);
  const run = { name: 'client', args, machine: machine(dataDir) };
  const script = await prepareWorkspace(root);
  const result: ClientRun = {
    rounds: plan.rounds,
    scale: plan.scale,
    ...(await measure(plan, dataDir, script)),
  };
  if (result.failures.length > 0) process.exitCode = 1;
  return writeReport(plan.out, run, { title: 'Node.js clients', body: clientReport(result), json: result });
}

type Library = (typeof LIBRARIES)[number];

type Plan = FlagValues<typeof FLAGS>;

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
  const args = [library, load, server.address, topic, records, bytes, warmupRecordCount(load, records)];
  const broker = server.pids();
  let output = '';
  let before: number | undefined;
  let after = 0;
  const child = startChild(onLoadCore(nodeBinary(library), script, ...args), {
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
  const { script, server, plan, load, bytes } = cell;
  const topic = load === 'consume' ? shared : `${load}-${bytes}-${library}-${Date.now()}`;
  if (load !== 'consume') await createTopic(server.address, topic, PARTITIONS);
  const records = amount(library, load, bytes, plan.scale * fraction);
  return runWorker(script, server, library, load, topic, records, bytes);
}

function formatResult(result: CellResult): string {
  const rate = number(result.records / result.seconds, 0);
  const latency =
    result.p50 === undefined ? '' : `, p50 ${result.p50.toFixed(2)} p99 ${result.p99?.toFixed(2)} ms`;
  const cpu = ((result.cpuSeconds / result.records) * 1e6).toFixed(1);
  const [clientCore, broker] = [result.cpuSeconds, result.brokerCpuSeconds].map((used) =>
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
    await createTopic(server.address, shared, PARTITIONS);
    await java.produce(server.address, { topic: shared, recordSize: bytes, records, warmupRecords: 0 });
  }
  const { order, warmup } = runOrder(plan.libraries, cell.index, cell.round);
  if (warmup !== undefined) {
    // Ignore a failure here. The library's measured run reports it.
    await runLibrary(cell, warmup, shared, DISCARDED_RUN_FRACTION).catch(() => {});
  }
  for (const library of order) {
    const noise = noiseWarning(await coresInUse());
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
  const home = await findKafka(root);
  const java = new JavaLoad(home);
  const samples: ClientSample[] = [];
  const failures: string[] = [];
  const systems = [kafka(home), moldau(root)].filter(({ name }) =>
    plan.systems.some((selected) => selected === name),
  );
  for (let round = 1; round <= plan.rounds; round++) {
    let index = 0;
    for (const bytes of plan.sizes.map(Number)) {
      for (const system of systems) {
        log(`round ${round}/${plan.rounds}, ${bytes} B on ${system.name}`);
        await withNewServer(system, dataDir, async (server) => {
          await createTopic(server.address, 'warmup', PARTITIONS);
          await java.produce(server.address, {
            topic: 'warmup',
            recordSize: 1_024,
            records: Math.ceil(BROKER_WARMUP * Math.min(1, plan.scale)),
            warmupRecords: 0,
          });
          for (const load of plan.loads) {
            const cell = { script, server, java, plan, load, bytes, index, round };
            index += 1;
            await runCell(cell, (library, result) => {
              if (result instanceof Error) {
                const [first = ''] = result.message.split('\n', 1);
                failures.push(`${load}, ${bytes} B, ${library} on ${system.name}, round ${round}: ${first}`);
              } else samples.push({ library, system: system.name, load, bytes, round, result });
            });
          }
        });
      }
    }
  }
  return { samples, failures };
}
