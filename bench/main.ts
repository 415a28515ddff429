// `npm run bench`: benchmarks Moldau against Apache Kafka on this machine, in the same run. See README.md.
import { mkdirSync, readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { flag } from '../test/harness/flags.ts';
import { root } from '../test/harness/install-cache.ts';
import { drawChart } from './chart.ts';
import { cleanUpAtExit, CommandFailed, run } from './child.ts';
import { clientBench } from './clients/client-bench.ts';
import { compressedBench } from './compressed/compressed-bench.ts';
import { cdcBench } from './connectors/cdc-bench.ts';
import { connectorBench } from './connectors/connector-bench.ts';
import { queuesBench } from './jobs/queues-bench.ts';
import { schedulesBench } from './jobs/schedules-bench.ts';
import { JavaLoad } from './load/java.ts';
import { librdkafkaLoad, type LibrdkafkaLoad } from './load/librdkafka.ts';
import { checkDataDir, coresInUse, machine, UnsuitableDisk } from './machine.ts';
import { type Failure, type Group, GROUPS, type Measurement, type Sample, summarize } from './measurement.ts';
import { mirrorBench } from './mirror/mirror-bench.ts';
import { applyDefaults, comparisonFlags, type ComparisonOptions, readOptions } from './options.ts';
import { pairedBench } from './paired/paired-bench.ts';
import { postgresBench } from './processes/postgres-bench.ts';
import { processesBench } from './processes/processes-bench.ts';
import {
  comparison,
  describeValue,
  log,
  markdown,
  noiseWarning,
  readNote,
  readResult,
  type RunResult,
  today,
  writeResult,
} from './report.ts';
import { backupBench } from './scale/backup-bench.ts';
import { consoleBench } from './scale/console-bench.ts';
import { growthBench } from './scale/growth-bench.ts';
import { registryBench } from './scale/registry-bench.ts';
import { scrapeBench } from './scale/scrape-bench.ts';
import { compactedScenario } from './scenarios/compacted.ts';
import { durableScenario } from './scenarios/durable.ts';
import { groupsScenario, jobsScenario } from './scenarios/groups.ts';
import { javaScenarios, partitionsScenario } from './scenarios/java.ts';
import { latencyScenario } from './scenarios/latency.ts';
import type { Bench, Scenario } from './scenarios/scenario.ts';
import { startScenario } from './scenarios/start.ts';
import { tlsScenario } from './scenarios/tls.ts';
import { transactionsScenario } from './scenarios/transactions.ts';
import { soakBench } from './soak/soak-bench.ts';
import { sqlBench } from './sql/sql-bench.ts';
import { streamsBench } from './streams/streams-bench.ts';
import { findKafka, NotFound } from './systems/kafka.ts';
import { moldauInstalled, moldauThroughNpm } from './systems/moldau.ts';
import { selectSystems } from './systems/select.ts';
import type { System } from './systems/system.ts';
import { targetsBench } from './targets/targets-bench.ts';
import { validationBench } from './validation/validation-bench.ts';

const SCENARIOS: readonly Scenario[] = [
  startScenario,
  durableScenario,
  latencyScenario,
  ...javaScenarios,
  partitionsScenario,
  transactionsScenario,
  compactedScenario,
  groupsScenario,
  jobsScenario,
  tlsScenario,
];
const NEED_LIBRDKAFKA = ['durable', 'latency', 'transactions', 'compacted'] as const;
/** Errors that are printed without a stack trace. */
const EXPECTED_ERRORS = [NotFound, CommandFailed, UnsuitableDisk];
const PROBE_TIMEOUT_MS = 10_000;

/** Checks the external programs up front, so that a missing one is reported before anything runs. */
async function checkPrograms(): Promise<void> {
  const needed: readonly (readonly string[])[] = [
    ['taskset', '-c', '0,1', 'true'],
    ['java', '-version'],
    ['bash', '--version'],
  ];
  for (const command of needed) {
    await run(command, { timeoutMs: PROBE_TIMEOUT_MS }).catch((cause: Error) => {
      throw new NotFound(
        `the benchmark needs Linux with two cores, taskset, bash and Java 17; "${command.join(' ')}" ` +
          `failed: ${cause.message}`,
        { cause },
      );
    });
  }
}

/**
 * Builds the librdkafka load generator. If that fails (it needs a C compiler), the other scenarios still run.
 */
async function librdkafka(needed: boolean): Promise<() => LibrdkafkaLoad> {
  if (!needed)
    return () => {
      throw new Error('no selected group uses librdkafka');
    };
  try {
    const load = await librdkafkaLoad();
    return () => load;
  } catch (cause) {
    const reason = `no librdkafka load generator: ${(cause as Error).message}`;
    log(reason);
    return () => {
      throw new Error(reason, { cause });
    };
  }
}

function headline(measurements: readonly Measurement[]): string {
  const shown = measurements.filter(
    ({ metric }) => metric !== 'megabytesPerSecond' && metric !== 'busyCores',
  );
  return shown.map(({ row, metric, value }) => `    ${row}: ${describeValue(metric, value)}`).join('\n');
}

async function measure(
  options: ComparisonOptions,
  list: readonly System[],
  bench: Bench,
): Promise<Pick<RunResult, 'samples' | 'failures' | 'otherWork'>> {
  const otherWork: number[] = [];
  const samples: Sample[] = [];
  const failures: Failure[] = [];
  const selected = SCENARIOS.filter(({ groups }) => groups.some((group) => bench.isSelected(group)));
  for (let round = 1; round <= options.rounds; round++) {
    for (const scenario of selected) {
      // Alternate the order, because the second system finds the disk still busy with the first one's writes.
      for (const system of round % 2 === 1 ? list : list.toReversed()) {
        const cores = await coresInUse();
        otherWork.push(cores);
        log(`round ${round}/${options.rounds}, ${scenario.name}: ${system.name}${noiseWarning(cores)}`);
        try {
          const measurements = (await scenario.run(system, bench)).filter(({ group }) =>
            bench.isSelected(group),
          );
          samples.push(
            ...measurements.map((measurement) => ({ ...measurement, system: system.name, round })),
          );
          process.stderr.write(`${headline(measurements)}\n`);
        } catch (error) {
          const reason = (error as Error).message;
          // Keep only the first line in the results, because the rest may contain local paths.
          const [summary = ''] = reason.split('\n', 1);
          failures.push({ scenario: scenario.name, system: system.name, round, reason: summary });
          log(`FAILED: ${reason}`);
        }
      }
    }
  }
  return { samples, failures, otherWork };
}

/** Writes the run's Markdown, JSON and SVG files. Returns the path of the Markdown file. */
function write(result: RunResult, out: string | undefined, note: string): string {
  const { subject, bases } = comparison(result);
  const getTitle = (systemName: string) =>
    result.systems.find(({ name }) => name === systemName)?.title ?? systemName;
  const svg = drawChart({
    title: `How many times better: ${getTitle(subject)}`,
    subtitle: `${result.date}, server on one core, load on another, medians of ${result.rounds}`,
    rows: summarize(result.samples),
    subject,
    bases: bases.map(({ name, title }) => ({ name, title: `than ${title}` })),
  });
  return writeResult(result, out, svg, (chartFile) => markdown(result, note, chartFile));
}

async function bench(
  options: ComparisonOptions & { readonly only: readonly Group[] },
  dataDir: string,
): Promise<RunResult> {
  await checkPrograms();
  const home = await findKafka(root, dataDir);
  const groups = new Set(options.only);
  const context: Bench = {
    java: new JavaLoad(home),
    librdkafka: await librdkafka(NEED_LIBRDKAFKA.some((group) => groups.has(group))),
    dataDir,
    otherStarts: groups.has('start')
      ? { 'npm start': moldauThroughNpm(root), 'installed command': await moldauInstalled(root) }
      : {},
    scale: options.scale,
    isSelected: (group) => groups.has(group),
  };
  const list = selectSystems(root, home, options);
  return {
    date: today(),
    name: options.name,
    rounds: options.rounds,
    scale: options.scale,
    machine: machine(dataDir),
    systems: list.map(({ name, title }) => ({ name, title })),
    ...(await measure(options, list, context)),
  };
}

/** Each benchmark returns the path of its report. One that continues after a failure sets the exit code. */
type Benchmark = (args: readonly string[], dataDir: string) => Promise<string>;

const SUBCOMMANDS = new Map<string, Benchmark>([
  ['backup', backupBench],
  ['cdc', cdcBench],
  ['client', clientBench],
  ['compressed', compressedBench],
  ['connect', connectorBench],
  ['console', consoleBench],
  ['growth', growthBench],
  ['mirror', mirrorBench],
  ['paired', pairedBench],
  ['postgres', postgresBench],
  ['processes', processesBench],
  ['queues', queuesBench],
  ['registry', registryBench],
  ['schedules', schedulesBench],
  ['scrape', scrapeBench],
  ['soak', soakBench],
  ['sql', sqlBench],
  ['streams', streamsBench],
  ['targets', targetsBench],
  ['validation', validationBench],
]);

const USAGE = `npm run bench -- [NAME] [FLAG...]
NAME: ${[...SUBCOMMANDS.keys()].join(', ')}
Each NAME has its own flags. Without one, the scenarios run:`;
const DEFAULTS = { name: 'side-by-side', rounds: 3, systems: ['moldau', 'kafka', 'kafka-fsync'] } as const;
const FLAGS = {
  only: flag.choices('the groups of scenarios', GROUPS),
  ...comparisonFlags(DEFAULTS),
  data: flag.text("the servers' data directory, on a real disk (default: .cache/bench-data)", 'DIR'),
};

async function scenariosBench(args: readonly string[], defaultDataDir: string): Promise<string> {
  const options = applyDefaults(readOptions(USAGE, FLAGS, args), DEFAULTS);
  const note = readNote(options.note);
  if (options.render !== undefined) return write(readResult(options.render), options.out, note);
  const dataDir = options.data === undefined ? defaultDataDir : resolve(options.data, String(process.pid));
  if (dataDir !== defaultDataDir) cleanUpAtExit(dataDir);
  mkdirSync(dataDir, { recursive: true });
  checkDataDir(dataDir);
  const result = await bench(options, dataDir);
  if (result.samples.length === 0) {
    log('nothing was measured; no files written');
    process.exit(1);
  }
  if (result.failures.length > 0) process.exitCode = 1;
  return write(result, options.out, note);
}

try {
  const args = process.argv.slice(2);
  const subcommand = SUBCOMMANDS.get(args[0] ?? '');
  const dataDir = join(root, '.cache', 'bench-data', String(process.pid));
  cleanUpAtExit(dataDir);
  const file = await (subcommand?.(args.slice(1), dataDir) ?? scenariosBench(args, dataDir));
  process.stdout.write(`${readFileSync(file, 'utf8')}\n${file}\n`);
} catch (error) {
  if (!EXPECTED_ERRORS.some((kind) => error instanceof kind)) throw error;
  process.stderr.write(`bench: ${(error as Error).message}\n`);
  process.exitCode = 2;
}
