// Runs many seeds of the simulated disk test on worker threads. Prints each failing seed with its replay
// command.
import { availableParallelism } from 'node:os';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { runSimulatedCrash } from '../simulation/disk/disk-simulation.ts';

interface SeedRange {
  readonly first: number;
  readonly count: number;
  readonly step: number;
}

type Report = { readonly failed: string } | { readonly counts: Counts };

interface Counts {
  appended: number;
  powerCuts: number;
  kills: number;
  failures: number;
  flips: number;
  reported: number;
}

/** Runs the seeds from `first` to `first + count - 1`. Returns the number of failures. */
export async function runSimulatedSeeds(
  first: number,
  count: number,
  print: (line: string) => void,
): Promise<number> {
  const workers = Math.min(availableParallelism(), count);
  const total: Counts = { appended: 0, powerCuts: 0, kills: 0, failures: 0, flips: 0, reported: 0 };
  let failed = 0;
  const startedAt = performance.now();
  await Promise.all(
    Array.from({ length: workers }, (_, i) =>
      runWorker({ first: first + i, count: Math.ceil((count - i) / workers), step: workers }, (report) => {
        if ('failed' in report) {
          failed += 1;
          print(`FAILED ${report.failed}`);
          return;
        }
        for (const key of Object.keys(total) as (keyof Counts)[]) total[key] += report.counts[key];
      }),
    ),
  );
  print(
    `simulated disk: ${count} seeds in ${((performance.now() - startedAt) / 1000).toFixed(0)} s, ${failed} failed; ` +
      `${total.appended} batches, ${total.powerCuts} power cuts, ${total.kills} kills, ${total.failures} failed calls, ` +
      `${total.flips} flipped bits (${total.reported} reported)`,
  );
  return failed;
}

function runWorker(range: SeedRange, onReport: (report: Report) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), { workerData: range });
    worker.on('message', onReport);
    worker.on('error', reject);
    worker.on('exit', (code) =>
      code === 0 ? resolve() : reject(new Error(`a worker thread exited with status ${code}`)),
    );
  });
}

async function runSeeds(range: SeedRange, report: (report: Report) => void): Promise<void> {
  for (let i = 0; i < range.count; i++) {
    const seed = range.first + i * range.step;
    try {
      report({ counts: await runSimulatedCrash(seed) });
    } catch (error) {
      report({ failed: `${(error as Error).message} (replay: npm run suite -- crash --seed ${seed})` });
    }
  }
}

if (!isMainThread && parentPort !== null) {
  const port = parentPort;
  await runSeeds(workerData as SeedRange, (report) => port.postMessage(report));
}
