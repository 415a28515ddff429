// `npm run bench -- growth`: measures how each cost grows with partitions, groups, producers, segments and
// connections. Each size runs on a new broker:
//
//   fill --> SIGKILL --> start --> load, with periodic checks, metadata and a scrape --> SIGTERM --> start
//
// Connections end with the broker, so they are opened again for the load.
import { rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { metadataRequest, metadataResponse, newMetadataRequest } from '@moldau/protocol/messages/metadata';
import { freePort } from '@moldau/runtime/test-support';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { memory, pin, threadSeconds } from '../../test/harness/process-tree.ts';
import { checkErrors, createTopics, produceBatch } from '../../test/harness/requests.ts';
import { configFlags } from '../../test/harness/serve-command.ts';
import { WireClient } from '../../test/harness/wire-client.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import { log, number, page, table, today, writeReport } from '../report.ts';
import { installedCommand, startMoldauServer } from '../systems/moldau.ts';
import { LOAD_CORE, type Server } from '../systems/system.ts';
import { type Dimension, DIMENSIONS, smallBatch } from './dimensions.ts';
import { createStallReader, scrape, STALL_PROBE_FLAGS } from './one-broker.ts';

const NAMES = Object.keys(DIMENSIONS) as (keyof typeof DIMENSIONS)[];
const FLAGS = {
  only: flag.choices('the dimensions', NAMES),
  size: flag.integer('only this size, instead of three', undefined),
  out: OUT_FLAG,
};
const LOAD_MS = 8000;
/** The checks run every few minutes by default. These configs put two of each into the load. */
const CONFIGS = ['log.retention.check.interval.ms=3000', 'producer.id.expiration.check.interval.ms=3000'];
const STOP_TIMEOUT_MS = 120_000;

/** The measured values by title, in the order of the report. */
type Costs = Record<string, number>;

/** Returns the path of the report. */
export async function growthBench(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- growth [FLAG...]', FLAGS, args);
  const program = await installedCommand();
  pin([process.pid], LOAD_CORE);
  const sections: string[] = [];
  for (const name of options.only) {
    const dimension: Dimension = DIMENSIONS[name];
    const sizes = options.size === undefined ? dimension.sizes : [options.size];
    const costs: Costs[] = [];
    for (const size of sizes) {
      costs.push(await measure(dimension, size, dataDir, program));
      rmSync(dataDir, { recursive: true, force: true });
    }
    const rows = Object.keys(costs[0]!).map((title) => {
      const values = costs.map((each) => each[title]!);
      const growth = values.length === 1 ? '' : `${number(values.at(-1)! / values.at(-2)!, 1)} ×`;
      return [title, ...values.map((value) => number(value, 0)), growth];
    });
    const header = ['Cost', ...sizes.map((size) => number(size, 0)), 'Last step'];
    sections.push(`## ${dimension.title}\n\n${table(header, rows)}`);
    log(sections.at(-1)!);
  }
  const introduction =
    'A cost is linear if the last step is at most 4 ×. See [the method](../README.md#growth).';
  const md = page(`# How costs grow (${today()})`, introduction, ...sections);
  return writeReport(options.out, `${today()}-growth`, { md });
}

async function measure(dimension: Dimension, size: number, dataDir: string, program: string): Promise<Costs> {
  const http = `127.0.0.1:${await freePort()}`;
  const flags = ['--http', http, '--data', dataDir, ...configFlags(CONFIGS)];
  const start = (): Promise<Server> =>
    startMoldauServer(root, flags, { nodeFlags: STALL_PROBE_FLAGS, program });
  const peakMb = (): number => memory(server.pids()).peak / 2 ** 20;
  const costs: Costs = {};
  let server = await start();
  try {
    using resources = new DisposableStack();
    const connect = async (): Promise<WireClient> => resources.use(await WireClient.open(server.port));
    const fill = async () => dimension.fill(await connect(), size, { port: server.port, resources });
    checkErrors('CreateTopics', await createTopics(await connect(), ['latency'], 1));
    let readStall = createStallReader(server);
    await readStall();
    costs['Creating them, CPU ms'] = await cpuMs(server, fill);
    costs['Longest pause meanwhile, ms'] = await readStall();
    costs['Peak memory meanwhile, MB'] = peakMb();
    await server.stop(0);

    server = await start();
    costs['Ready after SIGKILL, ms'] = server.startMs;
    costs['Peak memory of that start, MB'] = peakMb();
    if (dimension === DIMENSIONS.connections) await fill();
    readStall = createStallReader(server);
    await readStall();
    const [client, admin] = [await connect(), await connect()];
    const describe = () =>
      admin.request(metadataRequest, metadataResponse, newMetadataRequest({ topics: null }));
    costs['Metadata of all topics, CPU ms'] = await cpuMs(server, describe);
    costs['A scrape, CPU ms'] = await cpuMs(server, () => scrape(`http://${http}/metrics`));
    costs['Longest pause of these two, ms'] = await readStall();
    costs['8 s at 1,000 requests/s, CPU ms'] = await cpuMs(server, () => runLoad(client, dimension, size));
    costs['Longest pause under that load, ms'] = await readStall();
    costs['Peak memory after all this, MB'] = peakMb();
    const stopStartMs = performance.now();
    await server.stop(STOP_TIMEOUT_MS);
    costs['Clean stop, ms'] = performance.now() - stopStartMs;

    server = await start();
    costs['Ready after the clean stop, ms'] = server.startMs;
    costs['Peak memory of this start, MB'] = peakMb();
    return costs;
  } finally {
    await server.stop(0);
  }
}

async function cpuMs(server: Server, work: () => Promise<unknown>): Promise<number> {
  const pids = server.pids();
  const before = threadSeconds(pids);
  await work();
  return 1000 * (threadSeconds(pids) - before);
}

/** Sends one produce request per millisecond. */
async function runLoad(client: WireClient, dimension: Dimension, size: number): Promise<void> {
  const responses: ReturnType<typeof produceBatch>[] = [];
  for (const startMs = performance.now(); responses.length < LOAD_MS; await sleep(1))
    while (responses.length < Math.min(LOAD_MS, performance.now() - startMs)) {
      const [topic, partition] = dimension.target?.(size, responses.length) ?? ['latency', 0];
      responses.push(produceBatch(client, topic, [partition], smallBatch()));
    }
  checkErrors('Produce', (await Promise.all(responses)).flat());
}
