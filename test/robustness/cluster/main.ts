// `npm run suite -- cluster`: verifies that brokers on PostgreSQL and S3 lose no data and stay available
// under injected faults. See README.md.
import { SeededRandom } from '@moldau/runtime/simulated';
import { flag } from '../../harness/flags.ts';
import { shuffled } from '../../harness/shuffle.ts';
import { print, Suite } from '../../harness/suite.ts';
import { type Fault, FAULTS } from './faults.ts';
import { CLIENTS, installClients } from './load/load.ts';
import { BUCKET_FLAG, ENGINES, startCluster, usesBucket } from '../../harness/broker-under-test.ts';
import { StorageMonitor } from './storage-monitor.ts';
import { FaultRun, type FaultImpact } from './fault-run.ts';
import { configFlags } from '../../harness/serve-command.ts';

/** The run ends by waiting for two garbage collection passes. Fewer partitions fail over with less work. */
const SHORT_CONFIGS = [
  'moldau.cluster.gc.interval.ms=3000',
  'offsets.topic.num.partitions=6',
  'transaction.state.log.num.partitions=6',
];

const suite = new Suite('cluster', {
  minutes: flag.number('the duration', 10),
  short: flag.boolean('injects each fault once'),
  seed: flag.seed(),
  only: flag.choices(
    'injects only these faults',
    FAULTS.map(({ name }) => name),
    [],
  ),
  on: flag.choice('embedded runs all brokers in one process, to validate the test itself', ENGINES),
  ...BUCKET_FLAG,
  broker: flag.text('with --on embedded: starts another broker, with {port} and {data}', 'COMMAND'),
  brokers: flag.integer('the number of brokers', 3),
  rate: flag.number('the rate of the load', 60),
  clients: flag.choices('the clients', CLIENTS),
  set: flag.texts('a broker config', 'KEY=VALUE'),
  keep: flag.boolean('keeps the logs and reports even if the run passes'),
});
const bucket = usesBucket(suite);
const { only, short, on, seed, broker: command, brokers: count, set } = suite.flags;
if (command !== undefined && on === 'cluster') suite.rejectFlags('--broker requires --on embedded');
const faults = FAULTS.filter(
  (fault) =>
    (only.length === 0 || only.includes(fault.name)) &&
    (on === 'cluster' || fault.embedded) &&
    (bucket || !fault.needsBucket),
);
if (faults.length < new Set(only).size)
  suite.rejectFlags('--only names a fault that needs --on cluster, or a bucket');
const flags = configFlags(['group.initial.rebalance.delay.ms=0', ...(short ? SHORT_CONFIGS : []), ...set]);
const options = { ...suite.flags, bucket, command, count, flags };

async function run(): Promise<{ violations: readonly string[] }> {
  const installed = await installClients();
  const cluster = await startCluster(options);
  const { brokers, services, directory } = cluster;
  print(`cluster: ${options.on}, ${options.count} brokers at ${brokers.bootstrap}`);
  const random = new SeededRandom(seed);
  const trial = new FaultRun({ ...options, ...cluster, bootstrap: brokers.bootstrap, installed, print });
  const context = {
    brokers,
    services,
    random,
    catchUp: () => trial.catchUp(),
    awaitWrites: () => trial.awaitWrites(),
  };
  const storage = services && new StorageMonitor(services);
  try {
    await trial.start();
    await injectFaults((fault) => trial.inject(fault, () => fault.inject(context)), random);
    await trial.finish();
    if (storage !== undefined) {
      const { summary, violations } = await storage.orphans();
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
  return { violations: trial.violations };
}

/**
 * Injects the faults in random order until the time is up. Faults that can occur only once run at the end.
 */
async function injectFaults(inject: (fault: Fault) => Promise<void>, random: SeededRandom): Promise<void> {
  const last = faults.filter((fault) => fault.last);
  const others = faults.filter((fault) => !fault.last);
  const end = Date.now() + options.minutes * 60_000;
  do {
    for (const fault of shuffled(others, (bound) => random.integer(bound))) {
      await inject(fault);
      if (!short && Date.now() > end) break;
    }
  } while (!options.short && others.length > 0 && Date.now() < end);
  for (const fault of last) await inject(fault);
}

function formatTable(outcomes: readonly FaultImpact[]): string {
  const rows = FAULTS.flatMap(({ name }) => {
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

await suite.run(() => suite.test('no data is lost, and the cluster stays available', run));
