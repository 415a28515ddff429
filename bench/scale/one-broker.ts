// Runs a benchmark on one broker with an HTTP listener, and measures produce latency during it.
import { get } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { eventually, freePort } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { memory } from '../../test/harness/process-tree.ts';
import type { WireClient } from '../../test/harness/wire-client.ts';
import { run } from '../child.ts';
import { median, percentile } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { page, table, today, writeReport } from '../report.ts';
import { startMoldauServer } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import { produce } from './populate.ts';

export const STALL_PROBE_FLAGS = ['--import', import.meta.resolve('./stall-probe.ts')];
const VALUE = [new Uint8Array(1024)];

interface Benchmark {
  /** The subcommand, and the last part of the report's file name. */
  readonly name: string;
  readonly title: string;
  /** The help text of `--rounds`. */
  readonly roundsHelp: string;
  readonly nodeFlags?: readonly string[];
  /** Returns the rows of the report, each a measurement and its result. */
  measure(server: Server, httpUrl: string, rounds: number): Promise<(readonly string[])[]>;
}

/** Runs the broker on one core and the benchmark on another. Returns the path of the report. */
export async function runOnOneBroker(
  args: readonly string[],
  dataDir: string,
  benchmark: Benchmark,
): Promise<string> {
  const { rounds, out } = readOptions(
    `npm run bench -- ${benchmark.name} [FLAG...]`,
    { rounds: flag.integer(benchmark.roundsHelp, 3), out: OUT_FLAG },
    args,
  );
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--data', dataDir];
  const server = await startMoldauServer(root, flags, { nodeFlags: benchmark.nodeFlags });
  try {
    const rows = await benchmark.measure(server, `http://${http}`, rounds);
    const md = page(`# ${benchmark.title} (${today()})`, table(['Measurement', 'Result'], rows));
    return writeReport(out, `${today()}-${benchmark.name}`, { md });
  } finally {
    await server.stop();
  }
}

/** Sends one request per millisecond to the topic "latency". Returns their latencies in ms. */
export async function produceFor(client: WireClient, durationMs: number): Promise<number[]> {
  const latencies: Promise<number>[] = [];
  const startMs = performance.now();
  while (latencies.length < durationMs) {
    while (latencies.length < Math.min(durationMs, performance.now() - startMs)) {
      const sentMs = performance.now();
      latencies.push(produce(client, 'latency', [0], VALUE).then(() => performance.now() - sentMs));
    }
    await sleep(1);
  }
  return Promise.all(latencies);
}

export const summarize = (values: readonly number[]): string =>
  `${Math.round(median(values))} ms (${Math.round(Math.max(...values))} ms)`;

export const percentiles = (values: readonly number[]): string =>
  `${[0.5, 0.99, 0.999].map((fraction) => percentile(values, fraction).toFixed(2)).join(', ')} ms`;

export const residentMemory = (server: Server): string =>
  `${Math.round(memory(server.pids()).resident / 2 ** 20)} MB`;

/** Scrapes as Prometheus does, and returns the duration in ms. Discards the body without decompressing it. */
export function scrape(url: string): Promise<number> {
  const startMs = performance.now();
  return new Promise((done, fail) => {
    get(url, { headers: { 'accept-encoding': 'gzip' } }, (response) => {
      if (response.statusCode !== 200) fail(new Error(`${url} responded with ${response.statusCode}`));
      response.on('end', () => done(performance.now() - startMs)).resume();
    }).on('error', fail);
  });
}

/** Returns a function that reads the longest stall since its previous call, in ms. See stall-probe.ts. */
export function createStallReader(server: Server): () => Promise<number> {
  let reports = 0;
  return async () => {
    const pattern = new RegExp(String.raw`stall ${++reports} ([\d.]+) ms`);
    process.kill(server.pids().at(-1)!, 'SIGUSR2');
    return eventually(async () => Number(pattern.exec(server.tail())![1]));
  };
}
