// `npm run suite -- crash [--seed N] [--seeds COUNT] [--worlds COUNT] [--kills COUNT] [--only KIND]`
//
// Verifies that acknowledged data survives crashes. `--worlds` is the number of seeds for each full-broker
// simulation; a seed takes one or two seconds. `--only KIND --seed N` replays one seed. The kinds are:
//
// - simulated: power loss, failed syncs, torn writes and bit flips on the simulated disk.
// - cluster: a full-broker simulation with clients.
// - transactions: a full-broker simulation with transactional copiers, including zombies.
// - shares: a full-broker simulation with share group consumers.
// - machines, machines-transactions: the same with three machines on a simulated PostgreSQL and object store.
// - kill: a real broker process under load, killed repeatedly with SIGKILL.
// - exactly-once: two transactional copiers on third-party clients while the broker is killed. Needs Java and
//   Python.
// - readers: Java KIP-848 consumers and share consumers while the broker is killed and members are killed and
//   paused. Runs only with `--only readers`.
//
// Options for exactly-once and readers:
//
// - `--records COUNT`, `--copy-kills COUNT`, `--copiers java,librdkafka` and `--brokers COUNT` size the run.
// - `--broker "COMMAND {port} {data}"` starts a broker other than Moldau.
// - `--bootstrap HOST:PORT` uses a running broker and kills nothing.
// - `--on cluster` runs three processes on PostgreSQL and an S3 store and kills them in rotation.
import { parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';
import { parseCopierKinds, runExactlyOnceCopy } from './exactly-once-copy.ts';
import { GROUP_KINDS, runGroupReaders } from './group-readers.ts';
import { runKillRounds } from './kill-rounds.ts';
import { runSimulatedSeeds } from './simulated-disk-seeds.ts';
import { runSimulationSeeds, SIMULATION_KINDS } from './simulation-seeds.ts';

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string', default: '1000' },
    worlds: { type: 'string', default: '60' },
    kills: { type: 'string', default: '20' },
    only: { type: 'string' },
    records: { type: 'string', default: '100000' },
    'copy-kills': { type: 'string', default: '5' },
    copiers: { type: 'string', default: 'java,librdkafka' },
    brokers: { type: 'string', default: '3' },
    on: { type: 'string' },
    broker: { type: 'string' },
    bootstrap: { type: 'string' },
  },
});
const KINDS: readonly string[] = ['simulated', ...SIMULATION_KINDS, 'kill', 'exactly-once', 'readers'];
if (values.only !== undefined && !KINDS.includes(values.only))
  throw new Error(`--only ${values.only}: expected one of ${KINDS.join(', ')}`);
const print = (line: string): void => void process.stdout.write(`${line}\n`);
let passed = 0;
let failed = 0;

if (values.only === undefined || values.only === 'simulated') {
  const first = values.seed === undefined ? 1 : Number(values.seed);
  const count = values.seed === undefined ? Number(values.seeds) : 1;
  const failures = await runSimulatedSeeds(first, count, print);
  passed += count - failures;
  failed += failures;
}
for (const kind of SIMULATION_KINDS) {
  if (values.only !== kind && (values.only !== undefined || values.seed !== undefined)) continue;
  const first = values.seed === undefined ? 1 : Number(values.seed);
  const requested = Number(values.only === kind ? values.seeds : values.worlds);
  const count = values.seed === undefined ? requested : 1;
  const failures = await runSimulationSeeds(kind, first, count, print);
  passed += count - failures;
  failed += failures;
}
if ((values.only === undefined || values.only === 'kill') && values.seed === undefined) {
  const result = await runKillRounds(Number(values.kills), Date.now() % 1_000_000, print);
  const slowest = Math.max(...result.restartMs).toFixed(0);
  print(
    `${result.kills} kills: ${result.acknowledged} records acknowledged, ${result.read} read back; slowest start ${slowest} ms`,
  );
  for (const violation of result.violations.slice(0, 20)) print(`VIOLATION ${violation}`);
  if (result.violations.length === 0) passed += 1;
  else failed += 1;
}
const clientOptions = {
  records: Number(values.records),
  kills: Number(values['copy-kills']),
  seed: Number(values.seed ?? Date.now() % 1_000_000),
  broker: {
    on: values.on,
    bootstrap: values.bootstrap,
    command: values.broker,
    brokers: Number(values.brokers),
  },
  print,
};
if (values.only === 'exactly-once' || (values.only === undefined && values.seed === undefined))
  await runWithClients('exactly-once copy', () =>
    runExactlyOnceCopy({ ...clientOptions, copiers: parseCopierKinds(values.copiers) }),
  );
if (values.only === 'readers')
  for (const kind of GROUP_KINDS)
    await runWithClients(`Java's ${kind} group`, () => runGroupReaders(kind, clientOptions));
print(`${passed} passed, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;

/**
 * Runs a test that uses third-party clients. Skips it if a tool is missing and missing tools are tolerated.
 */
async function runWithClients(
  name: string,
  run: () => Promise<{ readonly summary: string; readonly violations: readonly string[] }>,
): Promise<void> {
  try {
    const { summary, violations } = await run();
    for (const violation of violations.slice(0, 20)) print(`VIOLATION ${violation}`);
    print(`${name}: ${summary}; ${violations.length} violations (seed ${clientOptions.seed})`);
    if (violations.length === 0) passed += 1;
    else failed += 1;
  } catch (error) {
    const skipped = isSkippable(error);
    if (!skipped) failed += 1;
    print(
      `${name} ${skipped ? 'skipped' : 'FAILED'}: ${error instanceof Error ? error.message : String(error)}`,
    );
  }
}
