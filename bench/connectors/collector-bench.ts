// `npm run bench -- collector`: measures the collector with and without a schema, beside a bare HTTP server.
//
// All three servers run for the whole time, and get short bursts in turns. Noise then affects the bursts of
// one turn alike, and cancels out in their ratios.
import assert from 'node:assert/strict';
import { connect as connectSocket, type Socket } from 'node:net';
import { join, resolve } from 'node:path';
import { connect } from '@moldau/client';
import { freePort } from '@moldau/runtime/test-support';
import { RegistryClient } from '@moldau/schemas/client/registry-client';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { CLI } from '../../test/harness/serve-command.ts';
import { threadSeconds } from '../../test/harness/process-tree.ts';
import { type Child, run, startChild } from '../child.ts';
import { coresInUse, machine } from '../machine.ts';
import { median } from '../measurement.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { describeRatio, pairedRatio } from '../paired/paired-ratio.ts';
import { noiseWarning, number, page, table, writeReport } from '../report.ts';
import { onLoadCore, SERVER_CORE, startServer } from '../systems/system.ts';
import { click, PARTITIONS, START_TIMEOUT_MS, waitForWorker, workerCommand } from './pipeline.ts';

const FLAGS = {
  requests: flag.integer(
    'the requests in a burst of single clicks; a burst of batches has a fifth',
    10_000,
    100,
  ),
  pairs: flag.integer('the number of bursts for each server', 15),
  profile: flag.text("write the collectors' CPU profiles to this directory", 'DIR'),
  out: OUT_FLAG,
};

const SIDES = ['bare', 'schemaless', 'schema'] as const;
type Side = (typeof SIDES)[number];

interface Target {
  readonly child: Child;
  readonly port: number;
}

interface Burst {
  readonly cpuMicrosPerClick: number;
  readonly clicksPerSecond: number;
}

const STORED = 'HTTP/1.1 204';
const CONNECTIONS = 256;
const WARM_UP_TURNS = 3;
const CLICKS_PER_BATCH = 20;
const DISTINCT_REQUESTS = 1000;
const BROWSER_HEADERS = [
  'Host: clicks.shop.example',
  'Origin: https://shop.example',
  'Referer: https://shop.example/',
  'Content-Type: text/plain;charset=UTF-8',
  'User-Agent: Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36',
].join('\r\n');
const SCHEMA = {
  type: 'object',
  properties: {
    n: { type: 'integer' },
    at: { type: 'string', format: 'date-time' },
    page: { type: 'string', maxLength: 2000 },
    visitor: { type: 'string', maxLength: 64 },
    source: { enum: ['newsletter', 'search', 'direct'] },
    amount: { type: 'number', minimum: 0 },
  },
  required: ['page', 'visitor'],
  additionalProperties: false,
};

/** Runs the benchmark and returns the path of its report. */
export async function collectorBench(args: readonly string[], dataDir: string): Promise<string> {
  const { requests, pairs, profile, out } = readOptions('npm run bench -- collector [FLAG...]', FLAGS, args);
  const thisRun = { name: 'collector', args, machine: machine(dataDir) };
  const noise = noiseWarning(await coresInUse());
  await using stack = new AsyncDisposableStack();
  const http = `127.0.0.1:${await freePort()}`;
  const serve = [process.execPath, CLI, 'serve'];
  const broker = await startServer('Moldau', {
    command: (port) => [...serve, '--listen', `127.0.0.1:${port}`, '--http', http, '--data', dataDir],
    cwd: root,
    timeoutMs: START_TIMEOUT_MS,
  });
  stack.defer(() => broker.stop());
  const kafka = stack.use(connect({ brokers: [broker.address] }));
  const targets = {} as Record<Side, Target>;
  for (const side of SIDES) {
    if (side !== 'bare') await kafka.admin.topics.create({ topic: side, partitions: PARTITIONS });
    targets[side] = await startTarget(side, broker.address, profile);
    stack.defer(() => targets[side].child.stop());
  }
  const registry = new RegistryClient({ url: `http://${http}/schema-registry` });
  await registry.register('schema-value', { schemaType: 'JSON', schema: JSON.stringify(SCHEMA) });
  await run(['taskset', '-a', '-p', '-c', SERVER_CORE, String(process.pid)], { timeoutMs: START_TIMEOUT_MS });

  const single = await compare(targets, 1, requests, pairs);
  const batched = await compare(targets, CLICKS_PER_BATCH, Math.ceil(requests / 5), pairs);
  const invalid = await fetch(`http://127.0.0.1:${targets.schema.port}/collect`, {
    method: 'POST',
    body: '{}',
  });
  assert.equal(invalid.status, 400, 'the collector did not use the schema');
  const body = page(
    `${CONNECTIONS} connections; medians of ${pairs} bursts, and paired ratios with their 95% confidence ` +
      `intervals${noise}.`,
    table(
      ['', '1 click per request', `${CLICKS_PER_BATCH} clicks per request`],
      Array.from(single, ([label, value]) => [label, value, batched.get(label)!]),
    ),
  );
  return writeReport(out, thisRun, { title: 'The collector', body });
}

async function startTarget(side: Side, broker: string, profile: string | undefined): Promise<Target> {
  const port = await freePort();
  const config = { 'connector.class': 'http', topic: side, 'key.field': 'visitor', 'budget.bytes': 2 ** 50 };
  const flags =
    profile === undefined
      ? []
      : ['--cpu-prof', `--cpu-prof-dir=${resolve(profile)}`, `--cpu-prof-name=${side}.cpuprofile`];
  const command =
    side === 'bare'
      ? [process.execPath, join(import.meta.dirname, 'bare-server.ts'), port]
      : workerCommand(root, broker, { [side]: config }, port).toSpliced(1, 0, ...flags);
  const child = startChild(onLoadCore(...command));
  await waitForWorker(child);
  return { child, port };
}

/** Returns the figures of one column of the report, by their labels. */
async function compare(
  targets: Readonly<Record<Side, Target>>,
  clicksPerRequest: number,
  requestCount: number,
  pairs: number,
): Promise<ReadonlyMap<string, string>> {
  const requests = Array.from({ length: DISTINCT_REQUESTS }, (_, index) =>
    encodeRequest(index, clicksPerRequest),
  );
  const clicks = requestCount * clicksPerRequest;
  const turns: Record<Side, Burst>[] = [];
  for (let turn = -WARM_UP_TURNS; turn < pairs; turn++) {
    const bursts = {} as Record<Side, Burst>;
    for (const side of turn % 2 === 0 ? SIDES : SIDES.toReversed()) {
      const { cpuSeconds, seconds } = await measureBurst(targets[side], requests, requestCount);
      bursts[side] = { cpuMicrosPerClick: (cpuSeconds / clicks) * 1e6, clicksPerSecond: clicks / seconds };
    }
    if (turn >= 0) turns.push(bursts);
  }
  const middle = (key: keyof Burst, side: Side): number => median(turns.map((bursts) => bursts[side][key]));
  const ratio = (key: keyof Burst, side: Side, other: Side): string =>
    describeRatio(pairedRatio(turns.map((bursts) => bursts[side][key] / bursts[other][key])));
  return new Map([
    ...SIDES.map(
      (side) => [`CPU µs per click, ${side}`, middle('cpuMicrosPerClick', side).toFixed(1)] as const,
    ),
    ...SIDES.map((side) => [`Clicks/s, ${side}`, number(middle('clicksPerSecond', side), 0)] as const),
    ['CPU time, schema / schemaless', ratio('cpuMicrosPerClick', 'schema', 'schemaless')],
    ['Clicks per CPU second, schema / bare', ratio('cpuMicrosPerClick', 'bare', 'schema')],
    ['Clicks/s, schema / bare', ratio('clicksPerSecond', 'schema', 'bare')],
  ]);
}

function encodeRequest(index: number, length: number): Buffer {
  const clicks = Array.from({ length }, (_, offset) => click(index * length + offset));
  const body = JSON.stringify(length === 1 ? clicks[0] : clicks);
  return Buffer.from(
    `POST /collect HTTP/1.1\r\n${BROWSER_HEADERS}\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
}

/** It uses plain sockets, because an HTTP client needs more CPU time than the bare server. */
async function measureBurst({ child, port }: Target, requests: readonly Buffer[], count: number) {
  const sockets = Array.from({ length: Math.min(CONNECTIONS, count) }, () =>
    connectSocket(port, '127.0.0.1'),
  );
  try {
    // The cost of accepting the connections would hide the differences.
    await sendRequests(sockets, requests, sockets.length);
    const cpuBefore = threadSeconds([child.pid]);
    const startedAt = performance.now();
    await sendRequests(sockets, requests, count);
    return {
      seconds: (performance.now() - startedAt) / 1000,
      cpuSeconds: threadSeconds([child.pid]) - cpuBefore,
    };
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

function sendRequests(sockets: readonly Socket[], requests: readonly Buffer[], count: number): Promise<void> {
  const { promise, resolve: finish, reject } = Promise.withResolvers<void>();
  let sent = 0;
  let answered = 0;
  for (const socket of sockets) {
    const send = (): boolean => socket.write(requests[sent++ % requests.length]!);
    socket.removeAllListeners('data').on('error', reject);
    socket.on('data', (response: Buffer) => {
      if (response.toString('latin1', 0, STORED.length) !== STORED) reject(new Error(response.toString()));
      else if (++answered === count) finish();
      else if (sent < count) send();
    });
    send();
  }
  return promise;
}
