// Runs many seeds of the full-broker simulations on worker threads. Prints each failing seed with its
// violations and its replay command.
import { availableParallelism } from 'node:os';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import {
  type ClusterSimulationResult,
  runClusterSimulation,
  runMachinesSimulation,
  runMachinesTransactions,
  runShareSimulation,
  runTransactionSimulation,
  type TransactionSimulationResult,
} from '@moldau/broker/test-support';

/**
 * The workloads: produce and consume in a group, copy exactly once, or consume in a share group. The
 * `machines` kinds use three processes on the cluster engine instead of one.
 */
export const SIMULATION_KINDS = [
  'cluster',
  'transactions',
  'shares',
  'machines',
  'machines-transactions',
] as const;
export type SimulationKind = (typeof SIMULATION_KINDS)[number];

interface Result {
  readonly seed: number;
  readonly violations: readonly string[];
  /** Operation counts by name. */
  readonly counters: Readonly<Record<string, number>>;
  readonly faults: Readonly<Record<string, number>>;
}

const RUNS: Readonly<Record<SimulationKind, (seed: number) => Promise<Result>>> = {
  cluster: async (seed) => fromClusterResult(await runClusterSimulation(seed)),
  transactions: async (seed) => fromTransactionResult(await runTransactionSimulation(seed)),
  shares: async (seed) => {
    const { violations, deliveries, crashes } = await runShareSimulation(seed);
    return { seed, violations, counters: { deliveries }, faults: { crashes } };
  },
  machines: async (seed) => fromClusterResult(await runMachinesSimulation(seed)),
  'machines-transactions': async (seed) => fromTransactionResult(await runMachinesTransactions(seed)),
};

function fromClusterResult({
  seed,
  violations,
  faults,
  acknowledged,
  commits,
}: ClusterSimulationResult): Result {
  return { seed, violations, faults, counters: { 'records acknowledged': acknowledged, commits } };
}

function fromTransactionResult(result: TransactionSimulationResult): Result {
  const { seed, violations, faults, committed, aborted, fenced, moves } = result;
  const counters = { 'transactions committed': committed, aborted, fenced, 'leaders moved': moves };
  return { seed, violations, faults, counters };
}

/** Maximum number of violations printed per seed. */
const MAX_SHOWN = 5;

/** Runs the seeds from `first` to `first + count - 1`. Returns the number of failures. */
export async function runSimulationSeeds(
  kind: SimulationKind,
  first: number,
  count: number,
  print: (line: string) => void,
): Promise<number> {
  const workers = Math.min(availableParallelism(), count);
  const startedAt = performance.now();
  let failed = 0;
  const counters = new Map<string, number>();
  const faults = new Map<string, number>();
  const onResult = (result: Result): void => {
    addTo(counters, result.counters);
    addTo(faults, result.faults);
    if (result.violations.length === 0) return;
    failed += 1;
    print(`FAILED ${kind} seed ${result.seed} (npm run suite -- crash --only ${kind} --seed ${result.seed})`);
    for (const violation of result.violations.slice(0, MAX_SHOWN)) print(`  VIOLATION ${violation}`);
  };
  await Promise.all(
    Array.from({ length: workers }, (_, i) =>
      runWorker(
        kind,
        Array.from({ length: Math.ceil((count - i) / workers) }, (__, n) => first + i + n * workers),
        onResult,
      ),
    ),
  );
  const seconds = ((performance.now() - startedAt) / 1000).toFixed(0);
  print(
    `simulated ${kind}: ${count} seeds in ${seconds} s, ${failed} failed; ${formatCounts(counters)}; ${formatCounts(faults)}`,
  );
  return failed;
}

function addTo(sums: Map<string, number>, counts: Readonly<Record<string, number>>): void {
  for (const [name, count] of Object.entries(counts)) sums.set(name, (sums.get(name) ?? 0) + count);
}

const formatCounts = (sums: ReadonlyMap<string, number>): string =>
  [...sums].map(([name, count]) => `${count} ${name}`).join(', ');

function runWorker(
  kind: SimulationKind,
  seeds: readonly number[],
  onResult: (result: Result) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), { workerData: { kind, seeds } });
    worker.on('message', onResult);
    worker.on('error', reject);
    worker.on('exit', (code) =>
      code === 0 ? resolve() : reject(new Error(`a worker thread exited with status ${code}`)),
    );
  });
}

if (!isMainThread) {
  const port = parentPort!;
  const { kind, seeds } = workerData as { readonly kind: SimulationKind; readonly seeds: readonly number[] };
  for (const seed of seeds) port.postMessage(await RUNS[kind](seed));
}
