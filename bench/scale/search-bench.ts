// Measures the effect of ten open consoles, one of which searches a large topic, on the latency of produce
// requests.
//
//   fill the topic --> produce: without | with | with | without ...
//
// The search matches nothing. Each phase "with" continues it from its last cursor.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { freePort } from '@moldau/runtime/test-support';
import { serveCommand } from '../../test/harness/serve-command.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { run } from '../child.ts';
import { UsageError } from '../options.ts';
import { cpuSeconds, memory } from '../process-tree.ts';
import { LOAD_CORE, type Server, startServer } from '../systems/system.ts';
import { createTopics, produce } from './populate.ts';
import { percentiles, produceFor } from './scrape-bench.ts';

export const SEARCH_USAGE = `npm run bench -- search [--rounds 4] [--megabytes 5000] [--out DIR]
  --rounds N      number of produce phases with consoles, and without; a round takes 30 seconds
  --megabytes N   size of the topic that is searched`;

const root = resolve(import.meta.dirname, '..', '..');
const PHASE_MS = 15_000;
const POLL_INTERVAL_MS = 5000;
const POLLING_CONSOLES = 9;
const PARTITIONS = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
const RECORD_BYTES = 1000;
const VALUE = Buffer.from(JSON.stringify({ total: 1, note: 'x'.repeat(RECORD_BYTES - 21) }));
/** One batch for each partition makes a megabyte. */
const BATCH = Array.from({ length: 100 }, () => VALUE);

/** Runs the benchmark and returns the path of its report. */
export async function searchBench(args: readonly string[], dataDir: string): Promise<string> {
  const { values } = parseArgs({
    args: [...args],
    options: {
      rounds: { type: 'string', default: '4' },
      megabytes: { type: 'string', default: '5000' },
      out: { type: 'string' },
    },
  });
  const [rounds, megabytes] = [Number(values.rounds), Number(values.megabytes)];
  if (!(rounds >= 1 && megabytes >= 1)) throw new UsageError('--rounds and --megabytes must be at least 1');
  await run(['taskset', '-acp', LOAD_CORE, String(process.pid)], { timeoutMs: 10_000 });
  const http = `127.0.0.1:${await freePort()}`;
  const server = await startServer('Moldau', {
    command: (port) => [
      ...serveCommand(root),
      '--listen',
      `127.0.0.1:${port}`,
      '--http',
      http,
      '--data',
      dataDir,
    ],
    cwd: root,
    timeoutMs: 30_000,
  });
  try {
    const rows = await measure(server, `http://${http}/api/v1`, rounds, megabytes);
    const date = new Date().toISOString().slice(0, 10);
    const title = `# Ten consoles, one searching ${megabytes} MB (${date})`;
    const out = values.out ?? join(root, 'bench', 'results');
    const file = join(out, `${date}-search.md`);
    mkdirSync(out, { recursive: true });
    writeFileSync(
      file,
      `${title}\n\n| Measurement | Result |\n|---|---|\n${rows.map((row) => `| ${row.join(' | ')} |\n`).join('')}`,
    );
    return file;
  } finally {
    await server.stop();
  }
}

async function measure(server: Server, api: string, rounds: number, megabytes: number): Promise<string[][]> {
  const client = await WireClient.open(Number(server.address.split(':')[1]));
  await createTopics(client, ['latency'], 1);
  await createTopics(client, ['large'], PARTITIONS.length);
  for (let sent = 0; sent < megabytes; sent++) await produce(client, 'large', PARTITIONS, BATCH);
  const brokerPids = server.pids();
  await get(`${api}/overview`);
  // The console's process inherits the broker's core. In production, it can run on any core.
  const consolePids = server.pids().filter((pid) => !brokerPids.includes(pid));
  for (const pid of consolePids) await run(['taskset', '-acp', '0,1', String(pid)], { timeoutMs: 10_000 });

  const search: SearchState = { cursor: null, scanned: 0 };
  const withConsoles = async (): Promise<number[]> => {
    const consoles = Array.from({ length: POLLING_CONSOLES }, (_, index) => poll(api, index));
    return (await Promise.all([produceFor(client, PHASE_MS), runSearch(api, search), ...consoles]))[0];
  };
  await withConsoles();
  search.scanned = 0;
  const newPhase = () => ({ latencies: [] as number[][], brokerSeconds: 0, consoleSeconds: 0 });
  const phases = { without: newPhase(), with: newPhase() };
  for (let round = 0; round < rounds; round++)
    for (const name of round % 2 === 0 ? (['without', 'with'] as const) : (['with', 'without'] as const)) {
      const [brokerBefore, consoleBefore] = [cpuSeconds(brokerPids), cpuSeconds(consolePids)];
      phases[name].latencies.push(await (name === 'with' ? withConsoles() : produceFor(client, PHASE_MS)));
      phases[name].brokerSeconds += cpuSeconds(brokerPids) - brokerBefore;
      phases[name].consoleSeconds += cpuSeconds(consolePids) - consoleBefore;
    }
  client.close();
  const seconds = (rounds * PHASE_MS) / 1000;
  const share = (cpu: number): string => `${Math.round((100 * cpu) / seconds)}%`;
  return [
    ...Object.entries(phases).flatMap(([name, { latencies, brokerSeconds, consoleSeconds }]) => [
      [`Produce p50, p99 and p99.9 ${name} consoles`, percentiles(latencies.flat())],
      ['The same for each phase', latencies.map(percentiles).join('; ')],
      ['CPU use of the broker, and of the console', `${share(brokerSeconds)}, ${share(consoleSeconds)}`],
    ]),
    ['Search rate', `${((search.scanned * RECORD_BYTES) / 1e6 / seconds).toFixed(1)} MB/s`],
    ['Peak memory of the console', `${Math.round(memory(consolePids).peak / 2 ** 20)} MB`],
  ];
}

async function get(url: string): Promise<void> {
  const response = await fetch(url);
  const body = await response.text();
  if (!response.ok) throw new Error(`${url} responded with ${response.status}: ${body}`);
}

/** Polls for one phase, as an open page does. */
async function poll(api: string, index: number): Promise<void> {
  await sleep((index * POLL_INTERVAL_MS) / POLLING_CONSOLES);
  for (let elapsed = 0; elapsed < PHASE_MS; elapsed += POLL_INTERVAL_MS) {
    if (elapsed > 0) await sleep(POLL_INTERVAL_MS);
    await get(`${api}/${index % 2 === 0 ? 'overview' : 'topics'}`);
  }
}

interface SearchState {
  cursor: string | null;
  scanned: number;
}

/** Searches for one phase. At the end of the topic, it starts again. */
async function runSearch(api: string, state: SearchState): Promise<void> {
  const endMs = performance.now() + PHASE_MS;
  while (performance.now() < endMs) {
    const cursor = state.cursor === null ? '' : `&cursor=${state.cursor}`;
    const response = await fetch(`${api}/topics/large/records/search?filter=json.total>1${cursor}`);
    if (!response.ok) throw new Error(`the search failed: ${await response.text()}`);
    const input = Readable.fromWeb(response.body!);
    const before = state.scanned;
    for await (const line of createInterface({ input })) {
      if (line === 'event: error') throw new Error('the search failed with an error event');
      if (!line.includes('"cursor"')) continue;
      const progress = JSON.parse(line.slice('data: '.length)) as SearchState;
      Object.assign(state, { cursor: progress.cursor, scanned: before + progress.scanned });
      if (performance.now() >= endMs) break;
    }
    input.destroy();
  }
}
