// `npm run bench`: benchmarks Moldau against Apache Kafka on this machine, in the same run. See README.md.
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { drawChart } from './chart.ts';
import { CommandFailed, killAll, run } from './child.ts';
import { CLIENT_USAGE, clientBench } from './clients/client-bench.ts';
import { COMPRESSED_USAGE, compressedBench } from './compressed/compressed-bench.ts';
import { CONNECT_USAGE, connectorBench } from './connectors/connector-bench.ts';
import { JavaLoad } from './load/java.ts';
import { librdkafkaLoad, type LibrdkafkaLoad } from './load/librdkafka.ts';
import { checkDataDir, coresInUse, machine, NOISY_CORES, UnsuitableDisk } from './machine.ts';
import { type Failure, type Measurement, METRICS, type Sample, summarize } from './measurement.ts';
import { type Options, parseOptions, USAGE, UsageError } from './options.ts';
import { OVERHEAD_USAGE, overheadBench } from './paired/overhead-bench.ts';
import { PAIRED_USAGE, pairedBench } from './paired/paired-bench.ts';
import { POSTGRES_USAGE, postgresBench } from './processes/postgres-bench.ts';
import { PROCESSES_USAGE, processesBench } from './processes/processes-bench.ts';
import { comparison, log, markdown, number, type RunResult, writeResult } from './report.ts';
import { CONSOLE_USAGE, consoleBench } from './scale/console-bench.ts';
import { REGISTRY_USAGE, registryBench } from './scale/registry-bench.ts';
import { SCRAPE_USAGE, scrapeBench } from './scale/scrape-bench.ts';
import { compactedScenario } from './scenarios/compacted.ts';
import { durableScenario } from './scenarios/durable.ts';
import { groupsScenario, jobsScenario } from './scenarios/groups.ts';
import { javaScenarios, partitionsScenario } from './scenarios/java.ts';
import { latencyScenario } from './scenarios/latency.ts';
import type { Bench, Scenario } from './scenarios/scenario.ts';
import { startScenario } from './scenarios/start.ts';
import { tlsScenario } from './scenarios/tls.ts';
import { transactionsScenario } from './scenarios/transactions.ts';
import { SOAK_USAGE, soakBench } from './soak/soak-bench.ts';
import { findKafka, NotFound } from './systems/kafka.ts';
import { moldauInstalled, moldauThroughNpm } from './systems/moldau.ts';
import { selectSystems } from './systems/select.ts';
import type { System } from './systems/system.ts';
import { TARGETS_USAGE, targetsBench } from './targets/targets-bench.ts';
import { VALIDATION_USAGE, validationBench } from './validation/validation-bench.ts';

const root = resolve(import.meta.dirname, '..');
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
async function librdkafka(needed: boolean, cache: string): Promise<() => LibrdkafkaLoad> {
  if (!needed)
    return () => {
      throw new Error('no selected group uses librdkafka');
    };
  try {
    const load = await librdkafkaLoad(import.meta.dirname, cache);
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
  return shown
    .map(({ row, metric, value }) => {
      const { title, unit, digits } = METRICS[metric];
      return `    ${row}: ${title} ${number(value, digits)} ${unit}`;
    })
    .join('\n');
}

async function measure(
  options: Options,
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
        const noise = cores > NOISY_CORES ? ` (NOISY: other programs use ${number(cores, 1)} cores)` : '';
        log(`round ${round}/${options.rounds}, ${scenario.name}: ${system.name}${noise}`);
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
function write(result: RunResult, out: string, note: string): string {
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

async function bench(options: Options, cache: string, dataDir: string): Promise<RunResult> {
  await checkPrograms();
  const home = await findKafka(root, dataDir);
  const groups = new Set(options.groups);
  const context: Bench = {
    java: new JavaLoad(home),
    librdkafka: await librdkafka(
      NEED_LIBRDKAFKA.some((group) => groups.has(group)),
      cache,
    ),
    dataDir,
    otherStarts: groups.has('start')
      ? { 'npm start': moldauThroughNpm(root), 'installed command': await moldauInstalled(root, cache) }
      : {},
    scale: options.scale,
    isSelected: (group) => groups.has(group),
  };
  const list = selectSystems(root, home, options);
  return {
    date: new Date().toISOString().slice(0, 10),
    name: options.name,
    rounds: options.rounds,
    scale: options.scale,
    machine: machine(dataDir),
    systems: list.map(({ name, title }) => ({ name, title })),
    ...(await measure(options, list, context)),
  };
}

/** Kills all child processes and removes the data directory when this process exits. */
function cleanUpAtExit(dataDir: string): void {
  const clean = () => {
    killAll();
    rmSync(dataDir, { recursive: true, force: true });
  };
  for (const [signal, code] of [
    ['SIGINT', 130],
    ['SIGTERM', 143],
    ['SIGHUP', 129],
  ] as const) {
    process.once(signal, () => {
      process.stderr.write('\nbench: interrupted; stopping servers and load generators\n');
      process.exit(code);
    });
  }
  process.on('exit', clean);
}

const readNote = (name: string): string => readFileSync(name, 'utf8');

/** The other benchmarks, by subcommand. */
const SUBCOMMANDS: Readonly<
  Record<string, { usage: string; run: (args: readonly string[], dataDir: string) => Promise<string> }>
> = {
  client: { usage: CLIENT_USAGE, run: (args, dataDir) => clientBench(args, dataDir, readNote) },
  compressed: { usage: COMPRESSED_USAGE, run: compressedBench },
  connect: { usage: CONNECT_USAGE, run: connectorBench },
  console: { usage: CONSOLE_USAGE, run: consoleBench },
  overhead: { usage: OVERHEAD_USAGE, run: overheadBench },
  paired: { usage: PAIRED_USAGE, run: pairedBench },
  postgres: { usage: POSTGRES_USAGE, run: postgresBench },
  processes: { usage: PROCESSES_USAGE, run: processesBench },
  registry: { usage: REGISTRY_USAGE, run: registryBench },
  scrape: { usage: SCRAPE_USAGE, run: scrapeBench },
  soak: { usage: SOAK_USAGE, run: soakBench },
  targets: { usage: TARGETS_USAGE, run: targetsBench },
  validation: { usage: VALIDATION_USAGE, run: validationBench },
};

async function runSubcommand(name: string, args: readonly string[]): Promise<number> {
  const { usage, run: start } = SUBCOMMANDS[name]!;
  const dataDir = join(root, '.cache', 'bench-data', String(process.pid));
  cleanUpAtExit(dataDir);
  try {
    const file = await start(args, dataDir);
    process.stdout.write(`${readFileSync(file, 'utf8')}\n${file}\n`);
    // A benchmark that continues after a failure sets the exit code.
    return Number(process.exitCode ?? 0);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`bench: ${error.message}\n\n${usage}\n`);
    return 2;
  }
}

async function main(): Promise<number> {
  const [, , first = ''] = process.argv;
  if (Object.hasOwn(SUBCOMMANDS, first)) return await runSubcommand(first, process.argv.slice(3));
  const options = parseOptions(process.argv.slice(2));
  const note = options.note === undefined ? '' : readFileSync(options.note, 'utf8');
  const out = resolve(options.out ?? join(import.meta.dirname, 'results'));
  if (options.render !== undefined) {
    const earlier = JSON.parse(readFileSync(options.render, 'utf8')) as RunResult;
    process.stdout.write(`${write(earlier, out, note)}\n`);
    return 0;
  }
  const cache = join(root, '.cache', 'bench');
  const dataDir = resolve(options.data ?? join(root, '.cache', 'bench-data'), String(process.pid));
  cleanUpAtExit(dataDir);
  mkdirSync(dataDir, { recursive: true });
  mkdirSync(cache, { recursive: true });
  checkDataDir(dataDir);
  const result = await bench(options, cache, dataDir);
  if (result.samples.length === 0) {
    log('nothing was measured; no files written');
    return 1;
  }
  const file = write(result, out, note);
  process.stdout.write(`${readFileSync(file, 'utf8')}\n${file}\n`);
  return result.failures.length === 0 ? 0 : 1;
}

try {
  process.exitCode = await main();
} catch (error) {
  if (error instanceof UsageError) {
    const others = `npm run bench -- NAME [OPTION...]\n  NAME: ${Object.keys(SUBCOMMANDS).join(', ')}`;
    process.stderr.write(`bench: ${error.message}\n\n${USAGE}\n\n${others}\n`);
  } else if (EXPECTED_ERRORS.some((kind) => error instanceof kind)) {
    process.stderr.write(`bench: ${(error as Error).message}\n`);
  } else throw error;
  process.exitCode = 2;
}
