// `node worker.ts LIBRARY LOAD BROKERS TOPIC RECORDS VALUE_BYTES [WARMUP]`
//
// Runs one load with one library. Prints BEGIN when the measurement starts, and a `WorkerResult` as one line
// of JSON at the end. Producer loads first send WARMUP unmeasured records. A consumer is measured from its
// first record.
import { percentile } from '../measurement.ts';
import { BEGIN, type Driver, type Load } from './driver.ts';

const LOADS = ['batches', 'pipelined', 'awaited', 'consume'] as const;
export type LoadName = (typeof LOADS)[number];

export interface WorkerResult {
  readonly records: number;
  readonly seconds: number;
  /** User and system time of this process during the measurement. */
  readonly cpuSeconds: number;
  /** Latency of the awaited load, in ms. */
  readonly p50?: number;
  readonly p99?: number;
  /** Peak resident size since the process started. */
  readonly peakBytes: number;
}

async function loadDriver(library: string): Promise<Driver> {
  const { driver } = (await import(`./driver-${library}.ts`)) as { driver: Driver };
  return driver;
}

function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

async function run(
  driver: Driver,
  name: LoadName,
  load: Load,
  measured: boolean,
): Promise<Omit<WorkerResult, 'peakBytes'>> {
  const latencies: number[] = [];
  let begin = 0;
  let cpu = 0;
  const start = () => {
    if (measured) process.stdout.write(`${BEGIN}\n`);
    begin = performance.now();
    cpu = cpuSeconds();
  };
  // A consumer calls start() at its first record.
  if (name !== 'consume') start();
  const operation = driver[name];
  if (operation === undefined) throw new Error(`${driver.title} has no ${name}`);
  if (name === 'awaited') await driver.awaited?.(load, (ms) => latencies.push(ms));
  else if (name === 'consume') await driver.consume?.(load, start);
  else await driver[name]?.(load);
  const result = {
    records: load.records,
    seconds: (performance.now() - begin) / 1e3,
    cpuSeconds: cpuSeconds() - cpu,
  };
  if (latencies.length === 0) return result;
  return { ...result, p50: percentile(latencies, 0.5), p99: percentile(latencies, 0.99) };
}

const [library = '', name = '', brokers = '', topic = '', records = '0', valueBytes = '0', warmup = '0'] =
  process.argv.slice(2);
const driver = await loadDriver(library);
const load: Load = {
  brokers,
  topic,
  records: Number(records),
  // Uppercase letters, like the payload of Kafka's load generators.
  value: Buffer.from(Array.from({ length: Number(valueBytes) }, (_, index) => 65 + ((index * 7) % 26))),
};
if (Number(warmup) > 0) await run(driver, name as LoadName, { ...load, records: Number(warmup) }, false);
const result = await run(driver, name as LoadName, load, true);
const peakBytes = process.resourceUsage().maxRSS * 1024;
process.stdout.write(`${JSON.stringify({ ...result, peakBytes } satisfies WorkerResult)}\n`);
process.exit(0);
