// Runs many seeds of the full-broker simulations on worker threads. Prints each failing seed with its
// violations and its replay command.
import { availableParallelism } from 'node:os';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import {
  runClusterSimulation,
  type ClusterSimulationResult,
} from '@moldau/broker/testing/cluster-simulation.ts';
import {
  runMachinesSimulation,
  runMachinesTransactions,
} from '@moldau/broker/testing/machines/machines-simulation.ts';
import { runShareSimulation } from '@moldau/broker/testing/share-simulation.ts';
import {
  runTransactionSimulation,
  type TransactionSimulationResult,
} from '@moldau/broker/testing/transaction-simulation.ts';

/**
 * The workloads: produce and consume in a group, copy exactly once, or consume in a share group. The
 * `machines` kinds use three processes on the cluster engine instead of one.
 */
export const WORLD_KINDS = [
  'cluster',
  'transactions',
  'shares',
  'machines',
  'machines-transactions',
] as const;
export type WorldKind = (typeof WORLD_KINDS)[number];

interface Result {
  readonly seed: number;
  readonly violations: readonly string[];
  /** Operation counts by name. */
  readonly figures: Readonly<Record<string, number>>;
  readonly faults: Readonly<Record<string, number>>;
}

const RUNS: Readonly<Record<WorldKind, (seed: number) => Promise<Result>>> = {
  cluster: async (seed) => ofRecords(await runClusterSimulation(seed)),
  transactions: async (seed) => ofTransactions(await runTransactionSimulation(seed)),
  shares: async (seed) => {
    const { violations, deliveries, crashes } = await runShareSimulation(seed);
    return { seed, violations, figures: { deliveries }, faults: { crashes } };
  },
  machines: async (seed) => ofRecords(await runMachinesSimulation(seed)),
  'machines-transactions': async (seed) => ofTransactions(await runMachinesTransactions(seed)),
};

function ofRecords({ seed, violations, faults, acknowledged, commits }: ClusterSimulationResult): Result {
  return { seed, violations, faults, figures: { 'records acknowledged': acknowledged, commits } };
}

function ofTransactions(result: TransactionSimulationResult): Result {
  const { seed, violations, faults, committed, aborted, fenced, moves } = result;
  const figures = { 'transactions committed': committed, aborted, fenced, 'leaders moved': moves };
  return { seed, violations, faults, figures };
}

/** Maximum number of violations printed per seed. */
const SHOWN = 5;

/** Runs the seeds from `first` to `first + count - 1`. Returns the number of failures. */
export async function runWorldSeeds(
  kind: WorldKind,
  first: number,
  count: number,
  say: (line: string) => void,
): Promise<number> {
  const workers = Math.min(availableParallelism(), count);
  const begun = performance.now();
  let failed = 0;
  const figures = new Map<string, number>();
  const faults = new Map<string, number>();
  const take = (result: Result): void => {
    addTo(figures, result.figures);
    addTo(faults, result.faults);
    if (result.violations.length === 0) return;
    failed += 1;
    say(`FAILED ${kind} seed ${result.seed} (npm run test:crash -- --only ${kind} --seed ${result.seed})`);
    for (const violation of result.violations.slice(0, SHOWN)) say(`  VIOLATION ${violation}`);
  };
  await Promise.all(
    Array.from({ length: workers }, (_, i) =>
      runShare(
        kind,
        Array.from({ length: Math.ceil((count - i) / workers) }, (__, n) => first + i + n * workers),
        take,
      ),
    ),
  );
  const seconds = ((performance.now() - begun) / 1000).toFixed(0);
  say(
    `simulated ${kind}: ${count} seeds in ${seconds} s, ${failed} failed; ${listed(figures)}; ${listed(faults)}`,
  );
  return failed;
}

function addTo(sums: Map<string, number>, counts: Readonly<Record<string, number>>): void {
  for (const [name, times] of Object.entries(counts)) sums.set(name, (sums.get(name) ?? 0) + times);
}

const listed = (sums: ReadonlyMap<string, number>): string =>
  [...sums].map(([name, times]) => `${times} ${name}`).join(', ');

function runShare(kind: WorldKind, seeds: readonly number[], take: (result: Result) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), { workerData: { kind, seeds } });
    worker.on('message', take);
    worker.on('error', reject);
    worker.on('exit', (code) =>
      code === 0 ? resolve() : reject(new Error(`a worker thread exited with status ${code}`)),
    );
  });
}

if (!isMainThread) {
  const port = parentPort!;
  const { kind, seeds } = workerData as { readonly kind: WorldKind; readonly seeds: readonly number[] };
  for (const seed of seeds) port.postMessage(await RUNS[kind](seed));
}
