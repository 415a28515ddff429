// Runs every load of the jobs benchmark on one queue system, and prints the results as JSON.
//
//   queue-load.ts DRIVER PORT SECONDS
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { poll } from '@moldau/runtime/test-support';
import { percentile } from '../measurement.ts';
import { DRIVERS, type Payload, type QueueDriver } from './queue-drivers.ts';

const CONCURRENCIES = [1, 16, 256];
const JOB_BYTES = 200;
const BULK_JOBS = 1000;
const PICKUP_INTERVAL_MS = 10;

const [driver, port, seconds] = process.argv.slice(2);
const durationMs = Number(seconds) * 1000;
const padding = 'x'.repeat(JOB_BYTES - JSON.stringify({ sentAt: 1e12, padding: '' }).length);
const newJob = (): Payload => ({ sentAt: Math.round(1e12 + performance.now() * 1000), padding });
let queues = 0;

async function withQueue<T>(measure: (queue: QueueDriver) => Promise<T>): Promise<T> {
  const queue = await DRIVERS[driver as keyof typeof DRIVERS](
    Number(port),
    `jobs-${process.pid}-${queues++}`,
  );
  try {
    return await measure(queue);
  } finally {
    await queue.close();
  }
}

/** Runs `callers` loops that each await `step`. Returns the number of steps. */
async function repeat(callers: number, ms: number, step: () => Promise<unknown>): Promise<number> {
  const endMs = performance.now() + ms;
  let steps = 0;
  const loop = async (): Promise<void> => {
    for (; performance.now() < endMs; steps++) await step();
  };
  await Promise.all(Array.from({ length: callers }, loop));
  return steps;
}

/** Starts a worker, and waits for its first job, so that no measurement includes joining or connecting. */
async function startWorker(
  queue: QueueDriver,
  concurrency: number,
  onJob: (job: Payload) => void,
  id?: string,
) {
  const started = Promise.withResolvers<void>();
  await queue.add(newJob(), id);
  const stop = await queue.work(concurrency, (job) => {
    started.resolve();
    onJob(job);
  });
  await started.promise;
  return stop;
}

/** Returns the jobs per second that a worker completes while `callers` add them one by one. */
async function addAndWork(
  queue: QueueDriver,
  callers: number,
  ms: number,
  newId?: () => string,
): Promise<number> {
  let done = 0;
  const stop = await startWorker(queue, callers, () => done++, newId?.());
  const startMs = performance.now();
  const added = await repeat(callers, ms, () => queue.add(newJob(), newId?.()));
  // The callers can starve the worker, so the measurement lasts until every job is done.
  await poll(() => done > added, { timeoutMs: 120_000, intervalMs: 1 });
  const rate = (done * 1000) / (performance.now() - startMs);
  await stop();
  return rate;
}

/** Returns the jobs per second at which a worker completes a backlog. */
async function workOff(queue: QueueDriver, concurrency: number): Promise<number> {
  const jobs = Array.from({ length: BULK_JOBS }, newJob);
  const backlog = BULK_JOBS * (await repeat(2, durationMs, () => queue.addMany(jobs)));
  const ended = Promise.withResolvers<void>();
  let [done, startMs] = [0, 0];
  const stop = await startWorker(queue, concurrency, () => {
    startMs ||= performance.now();
    if (++done === backlog || performance.now() > startMs + durationMs) ended.resolve();
  });
  await ended.promise;
  await stop();
  return (done * 1000) / (performance.now() - startMs);
}

/** Returns the times in ms from `add` to the handler, at 100 jobs per second. */
async function pickUp(queue: QueueDriver): Promise<number[]> {
  const latencies: number[] = [];
  const stop = await startWorker(queue, 16, ({ sentAt }) =>
    latencies.push((newJob().sentAt - sentAt) / 1000),
  );
  latencies.length = 0;
  const added: Promise<unknown>[] = [];
  for (const startMs = performance.now(); added.length * PICKUP_INTERVAL_MS < 2 * durationMs;) {
    await sleep(Math.max(0, startMs + added.length * PICKUP_INTERVAL_MS - performance.now()));
    added.push(queue.add(newJob()));
  }
  await Promise.all(added);
  while (latencies.length < added.length) await sleep(PICKUP_INTERVAL_MS);
  await stop();
  return latencies;
}

await withQueue((queue) => addAndWork(queue, 64, durationMs));
const results: Record<string, number> = {};
for (const count of CONCURRENCIES)
  results[`Backlog, concurrency ${count} (jobs/s)`] = await withQueue((queue) => workOff(queue, count));
for (const count of CONCURRENCIES)
  results[`Add and work, ${count} at a time (jobs/s)`] = await withQueue((queue) =>
    addAndWork(queue, count, durationMs),
  );
await withQueue((queue) => addAndWork(queue, 64, durationMs, randomUUID));
for (const count of CONCURRENCIES)
  results[`Add and work with ids, ${count} at a time (jobs/s)`] = await withQueue((queue) =>
    addAndWork(queue, count, durationMs, randomUUID),
  );
const latencies = await withQueue(pickUp);
results['Pickup at 100 jobs/s, p50 (ms)'] = percentile(latencies, 0.5);
results['Pickup at 100 jobs/s, p99 (ms)'] = percentile(latencies, 0.99);
process.stdout.write(JSON.stringify(results));
