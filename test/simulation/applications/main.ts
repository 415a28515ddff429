// `npm run suite -- applications [--seeds COUNT] [--first-seed N] [--seed N] [--engine local|cluster]`
//
// Simulates whole applications for months, with default configs. See docs/internals/simulation.md.
//
// - `--seeds` runs that many consecutive seeds. They start at `--first-seed`, which is random by default.
// - `--seed` replays one seed, and prints its history and the brokers' warnings.
// - `--engine` selects the storage engine. By default, the seed chooses it.
import { spawnSync } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { inspect, parseArgs } from 'node:util';
import { ENGINES } from '../brokers.ts';
import { choosePlan } from './plan.ts';
import { runSeed, type SeedResult } from './run-seed.ts';

/** The history is printed for this many failures. Further failures get only their replay command. */
const MAX_HISTORIES = 3;
const MAX_BROKER_LOG_LINES = 40;

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string', default: '100' },
    'first-seed': { type: 'string', default: String(randomInt(2 ** 32)) },
    engine: { type: 'string' },
  },
});
const engine = ENGINES.find((name) => name === values.engine);
if (engine !== values.engine)
  throw new Error(`--engine ${values.engine}: expected one of ${ENGINES.join(', ')}`);
const isReplay = values.seed !== undefined;
const first = isReplay ? parseInteger('seed', 0) : parseInteger('first-seed', 0);
const count = isReplay ? 1 : parseInteger('seeds', 1);

function parseInteger(flag: 'seed' | 'seeds' | 'first-seed', min: number): number {
  const value = Number(values[flag]);
  if (Number.isSafeInteger(value) && value >= min) return value;
  throw new Error(`--${flag} ${values[flag]}: expected an integer of at least ${min}`);
}

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function printHistory({ plan, history, brokerLog, failure }: SeedResult): void {
  print(inspect(plan, { breakLength: Infinity, compact: true }));
  for (const line of history) print(`  ${line}`);
  if (!isReplay) return;
  for (const line of brokerLog.slice(-MAX_BROKER_LOG_LINES)) print(`  broker: ${line.slice(0, 300)}`);
  if (failure !== undefined) print(inspect(failure.cause ?? failure));
}

/**
 * Replays a seed in a new process, and returns whether it has passed. A snapshot of this process's heap would
 * be too large: Node.js keeps the abort listeners of killed applications, and with them earlier simulations.
 */
function runInNewProcess(seed: number): boolean {
  const flags = ['--seed', String(seed), ...(engine === undefined ? [] : ['--engine', engine])];
  const { status, output } = spawnSync(process.execPath, [import.meta.filename, ...flags], {
    encoding: 'utf8',
  });
  if (status !== 0) print(output.join(''));
  return status === 0;
}

print(`seeds ${first} to ${first + count - 1}`);
let failed = 0;
for (let seed = first; seed < first + count; seed++) {
  if (seed > first && (seed - first) % 100 === 0) print(`${seed - first} seeds have run`);
  if (!isReplay && choosePlan(seed, engine).checksHeap) {
    if (!runInNewProcess(seed)) failed++;
    continue;
  }
  const result = await runSeed(seed, engine);
  if (result.failure !== undefined) failed++;
  if (isReplay || (result.failure !== undefined && failed <= MAX_HISTORIES)) printHistory(result);
  if (result.failure === undefined) continue;
  print(`FAILED seed ${seed}: ${result.failure.message}`);
  print(`  replay: npm run suite -- applications --seed ${seed} --engine ${result.plan.engine}`);
}
const { user, system } = process.cpuUsage();
print(`${count - failed} passed, ${failed} failed, in ${((user + system) / 1e6).toFixed(0)} CPU seconds`);
process.exitCode = failed === 0 ? 0 : 1;
