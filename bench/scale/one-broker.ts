// Runs a benchmark on one broker with an HTTP listener, and measures produce latency during it.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '@moldau/runtime/test-support';
import { serveCommand } from '../../test/harness/serve-command.ts';
import type { WireClient } from '../../test/harness/wire-client.ts';
import { run } from '../child.ts';
import { median } from '../measurement.ts';
import { parseOptions } from '../options.ts';
import { LOAD_CORE, type Server, startServer } from '../systems/system.ts';
import { produce } from './populate.ts';

const root = resolve(import.meta.dirname, '..', '..');
const VALUE = [new Uint8Array(1024)];

interface Benchmark {
  /** The last part of the report's file name. */
  readonly name: string;
  readonly title: string;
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
  const { rounds, out = join(root, 'bench', 'results') } = parseOptions(args);
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--data', dataDir];
  const server = await startServer('Moldau', {
    command: (port) => [
      ...serveCommand(root, benchmark.nodeFlags),
      '--listen',
      `127.0.0.1:${port}`,
      ...flags,
    ],
    cwd: root,
    timeoutMs: 30_000,
  });
  try {
    const rows = await benchmark.measure(server, `http://${http}`, rounds);
    const date = new Date().toISOString().slice(0, 10);
    const lines = [
      `# ${benchmark.title} (${date})`,
      '',
      '| Measurement | Result |',
      '|---|---|',
      ...rows.map((row) => `| ${row.join(' | ')} |`),
    ];
    mkdirSync(out, { recursive: true });
    const file = join(out, `${date}-${benchmark.name}.md`);
    writeFileSync(file, `${lines.join('\n')}\n`);
    return file;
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

export function percentiles(values: readonly number[]): string {
  const sorted = Float64Array.from(values).sort();
  return `${[0.5, 0.99, 0.999].map((rank) => sorted[Math.floor(sorted.length * rank)]!.toFixed(2)).join(', ')} ms`;
}
