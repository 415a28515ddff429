// `npm run suite -- cluster`: verifies that brokers on PostgreSQL and S3 lose no data and stay available
// under injected faults. See README.md.
import { parseArgs } from 'node:util';
import { SeededRandom } from '@moldau/runtime/simulated';
import { isSkippable } from '../harness/missing-tool.ts';
import { FAULTS, type Fault } from './faults.ts';
import { CLIENTS, installClients, type ClientName } from './load/load.ts';
import { ENGINES, startCluster } from '../harness/broker-under-test.ts';
import { StorageMonitor } from './storage-monitor.ts';
import { NO_FAULT, FaultRun, type FaultImpact } from './fault-run.ts';
import { configFlags } from '../harness/serve-command.ts';

const USAGE = `usage: npm run suite -- cluster [--minutes 10 | --short] [--seed N] [--only FAULT]... [--on cluster|embedded]
                              [--brokers 3] [--rate 60] [--clients ${CLIENTS.join(',')}] [--set KEY=VALUE]... [--keep]

  --only      ${FAULTS.map(({ name }) => name).join(', ')}
  --short     inject each of the most important faults once
  --keep      keep the directory with logs and reports (always kept after a failure)
  --on        embedded runs all brokers in one process, to validate the test itself
  --broker    with --on embedded: "COMMAND {port} {data}" starts another broker, such as Apache Kafka as an oracle`;

const BROKER_CONFIGS = ['group.initial.rebalance.delay.ms=0'];
const print = (line: string): void => void process.stdout.write(`${line}\n`);

function readOptions() {
  const { values } = parseArgs({
    options: {
      minutes: { type: 'string', default: '10' },
      short: { type: 'boolean', default: false },
      seed: { type: 'string' },
      only: { type: 'string', multiple: true },
      on: { type: 'string', default: 'cluster' },
      broker: { type: 'string' },
      brokers: { type: 'string', default: '3' },
      rate: { type: 'string', default: '60' },
      clients: { type: 'string', default: CLIENTS.join(',') },
      set: { type: 'string', multiple: true, default: [] },
      keep: { type: 'boolean', default: false },
    },
  });
  const { only, short } = values;
  const on = oneOf('on', values.on, ENGINES);
  const [minutes, count, rate] = [Number(values.minutes), Number(values.brokers), Number(values.rate)];
  const seed = Number(values.seed ?? Date.now() % 1_000_000);
  if (!(minutes > 0 && count > 0 && rate > 0) || !Number.isSafeInteger(seed))
    throw new Error(
      '--minutes, --brokers and --rate must be positive numbers, and --seed must be an integer',
    );
  const clients = values.clients.split(',').map((name): ClientName => oneOf('clients', name, CLIENTS));
  for (const name of only ?? [])
    if (!FAULTS.some((fault) => fault.name === name)) throw new Error(`--only ${name}: unknown fault`);
  const faults = FAULTS.filter(
    (fault) =>
      (only?.includes(fault.name) ?? (!short || fault.short === true)) &&
      (on === 'cluster' || fault.embedded),
  );
  const flags = configFlags([...BROKER_CONFIGS, ...values.set]);
  const command = values.broker;
  if (command !== undefined && on === 'cluster') throw new Error('--broker requires --on embedded');
  return { command, minutes, count, rate, seed, on, clients, faults, short, flags, keep: values.keep };
}

function oneOf<Name extends string>(option: string, value: string, names: readonly Name[]): Name {
  const name = names.find((known) => known === value);
  if (name === undefined) throw new Error(`--${option} ${value}: expected one of ${names.join(', ')}`);
  return name;
}

type Options = ReturnType<typeof readOptions>;

async function run(options: Options): Promise<readonly string[]> {
  const { seed } = options;
  const installed = await installClients();
  const cluster = await startCluster(options);
  const { brokers, directory } = cluster;
  print(`cluster: ${options.on}, ${options.count} brokers at ${brokers.bootstrap}, seed ${seed}`);
  const random = new SeededRandom(seed);
  const trial = new FaultRun({ ...options, ...cluster, installed, random, print });
  const storage = cluster.services && new StorageMonitor(cluster.services);
  try {
    await trial.start();
    await injectFaults(trial, options, random);
    await trial.finish();
    if (storage !== undefined) {
      const { summary, violations } = await storage.orphans(!options.short);
      print(summary);
      trial.violations.push(...violations);
    }
  } catch (error) {
    trial.violations.push(`the run was aborted: ${(error as Error).stack}`);
  }
  if (trial.impacts.length > 0) print(`\n${formatTable(trial.impacts)}\n`);
  if (storage !== undefined) print(`${await storage.stop()}\n`);
  await trial.kill();
  const keep = options.keep || trial.violations.length > 0;
  await cluster.end(keep);
  if (keep) print(`broker and client logs: ${directory}`);
  return trial.violations;
}

/**
 * Injects the faults in random order until the time is up. Faults that can occur only once run at the end.
 */
async function injectFaults(trial: FaultRun, options: Options, random: SeededRandom): Promise<void> {
  const last = options.faults.filter((fault) => fault.last);
  const others = options.faults.filter((fault) => !fault.last);
  const end = Date.now() + options.minutes * 60_000;
  do {
    for (const fault of shuffled(others, random)) {
      await trial.inject(fault);
      if (!options.short && Date.now() > end) break;
    }
  } while (!options.short && others.length > 0 && Date.now() < end);
  for (const fault of last) await trial.inject(fault);
}

function shuffled(faults: readonly Fault[], random: SeededRandom): Fault[] {
  const remaining = [...faults];
  return faults.map(() => remaining.splice(random.integer(remaining.length), 1)[0] as Fault);
}

function formatTable(outcomes: readonly FaultImpact[]): string {
  const rows = [...FAULTS.map(({ name }) => name), NO_FAULT].flatMap((name) => {
    const matching = outcomes.filter(({ fault }) => fault === name);
    if (matching.length === 0) return [];
    const max = (select: (outcome: FaultImpact) => number): string =>
      String(Math.max(...matching.map(select)));
    const errors = matching.reduce((sum, one) => sum + one.errors, 0);
    return [
      [
        name,
        String(matching.length),
        max(({ writeMs }) => writeMs),
        max(({ readMs }) => readMs),
        String(errors),
        max(({ leaderChanges }) => leaderChanges),
      ],
    ];
  });
  const head = [
    'fault',
    'times',
    'longest write pause, ms',
    'longest read pause, ms',
    'client errors',
    'most leader changes',
  ];
  const widths = head.map((title, column) =>
    Math.max(title.length, ...rows.map((row) => row[column]!.length)),
  );
  return [head, ...rows]
    .map((row) =>
      row.map((cell, i) => (i === 0 ? cell.padEnd(widths[i]!) : cell.padStart(widths[i]!))).join('  '),
    )
    .join('\n');
}

async function main(): Promise<number> {
  let options: Options;
  try {
    options = readOptions();
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${USAGE}\n`);
    return 2;
  }
  let violations: readonly string[];
  try {
    violations = await run(options);
  } catch (error) {
    if (isSkippable(error)) {
      print(`cluster: skipped: ${(error as Error).message}`);
      return 0;
    }
    violations = [error instanceof Error ? (error.stack ?? error.message) : String(error)];
  }
  for (const violation of violations.slice(0, 20)) print(`VIOLATION ${violation.slice(0, 1500)}`);
  print(`cluster: ${violations.length} violations (seed ${options.seed})`);
  return violations.length === 0 ? 0 : 1;
}

// Exit explicitly, so that a leaked connection cannot block the suites that run next.
process.exit(await main());
