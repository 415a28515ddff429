// The soak test. It runs the mixed load on both engines at once, and samples their resources and latency at
// the end of each window. librdkafka measures the latency, on a topic of its own.
//
// Invariants:
// - The report is rewritten after each sample, so an interrupted run keeps its measurements.
// - The exit status is 1 if the load fails or if a measurement grows.
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { openPostgres } from '@moldau/broker/postgres';
import { NodeClock, NodeRandom } from '@moldau/runtime/node';
import { openBucket } from '@moldau/runtime/node/s3';
import { flag } from '../../test/harness/flags.ts';
import { root } from '../../test/harness/install-cache.ts';
import { librdkafkaLoad, type LibrdkafkaLoad } from '../load/librdkafka.ts';
import { OUT_FLAG, readOptions } from '../options.ts';
import {
  cpuSeconds,
  findListenerPid,
  listeningPorts,
  memory,
  openFiles,
} from '../../test/harness/process-tree.ts';
import { log, today, writeReport } from '../report.ts';
import { moldau, moldauCluster } from '../systems/moldau.ts';
import type { ClusterStorage, Server } from '../systems/system.ts';
import { expiryConfigs, LATENCY_TOPIC, MixedLoad } from './mixed-load.ts';
import { type EngineResult, soakChart, soakMarkdown, type SoakSample, trends } from './soak-report.ts';

const ENGINES = { local: startLocal, cluster: startCluster };
const FLAGS = {
  minutes: flag.integer('the duration of the load, which needs about 30 to reach a steady state', 60),
  engines: flag.choices('the engines', ['local', 'cluster']),
  out: OUT_FLAG,
};

const WINDOWS = 60;
const MIN_WINDOW_MS = 10_000;
const MAX_WINDOW_MS = 60_000;
const CLUSTER_BROKERS = 3;
const LATENCY_PACE = { perSecond: 200, recordSize: 1024, warmupSeconds: 1 };
const MB = 1024 * 1024;
const DATABASE_BYTES = { name: '', text: 'select pg_database_size(current_database()) as bytes' };

interface Engine {
  readonly server: Server;
  readonly brokers: number;
  storage(): Promise<Pick<SoakSample, 'storedMb' | 'postgresMb'>>;
}

/** Runs the soak test and returns the path of its report. */
export async function soakBench(args: readonly string[], dataDir: string): Promise<string> {
  const { minutes, engines: names, out } = readOptions('npm run bench -- soak [FLAG...]', FLAGS, args);
  const windowMs = Math.min(MAX_WINDOW_MS, Math.max(MIN_WINDOW_MS, (minutes * 60_000) / WINDOWS));
  const librdkafka = await librdkafkaLoad();
  const configs = expiryConfigs(windowMs);
  const engines = new Map<string, Engine>();
  for (const name of new Set(names)) engines.set(name, await ENGINES[name](join(dataDir, name), configs));
  const date = today();
  const results: EngineResult[] = [];
  const save = (): string => {
    const md = soakMarkdown(`A mixed load for ${minutes} minutes (${date})`, results, `${date}-soak.svg`);
    return writeReport(out, `${date}-soak`, { md, json: results, svg: soakChart(results) });
  };
  const runs = [...engines].map(async ([name, engine]) => {
    const result: EngineResult = { engine: name, samples: [], outcome: 'not finished' };
    results.push(result);
    try {
      result.outcome = await soak(engine, librdkafka, { minutes, windowMs }, (sample) => {
        log(`${name} ${JSON.stringify(sample)}`);
        result.samples.push(sample);
        save();
      });
    } catch (error) {
      result.outcome = `**failed**: ${(error as Error).message.split('\n')[0]}`;
      log(`${name}: ${inspect(error)}\n${engine.server.tail()}`);
      process.exitCode = 1;
    } finally {
      await engine.server.stop();
    }
  });
  await Promise.all(runs);
  if (!results.flatMap(trends).every(({ isFlat }) => isFlat)) process.exitCode = 1;
  return save();
}

/** Runs the load on one engine, and returns a description of what it did. */
async function soak(
  engine: Engine,
  librdkafka: LibrdkafkaLoad,
  { minutes, windowMs }: { minutes: number; windowMs: number },
  onSample: (sample: SoakSample) => void,
): Promise<string> {
  const { server, brokers } = engine;
  const { port } = server;
  const pids = Array.from({ length: brokers }, (_, index) => findListenerPid(port + index, server.pids()));
  const httpPorts = pids.map((pid, index) => listeningPorts(pid).find((other) => other !== port + index)!);
  const pace = { ...LATENCY_PACE, seconds: windowMs / 1000 - LATENCY_PACE.warmupSeconds };
  await using load = new MixedLoad(server.address, windowMs);
  await load.start();
  const startMs = performance.now();
  while (performance.now() - startMs < minutes * 60_000) {
    const before = { ms: performance.now(), cpuSeconds: cpuSeconds(pids) };
    const latency = await Promise.race([
      librdkafka.latency(server.address, LATENCY_TOPIC, pace),
      load.failed,
    ]);
    const nowMs = performance.now();
    onSample({
      minute: round((nowMs - startMs) / 60_000),
      residentMb: round(memory(pids).resident / MB),
      cacheMb: round((await cacheBytes(httpPorts)) / MB),
      descriptors: pids.reduce((sum, pid) => sum + openFiles(pid), 0),
      p99Ms: latency.endToEnd.p99,
      brokerCores: round(((cpuSeconds(pids) - before.cpuSeconds) * 1000) / (nowMs - before.ms)),
      ...(await engine.storage()),
    });
  }
  const { events, transactions, membersReplaced, visitors, replayed } = await load.finish();
  return (
    `both groups read all ${events} events. The load also ran ${transactions} transactions, replaced ` +
    `${membersReplaced} members, created ${visitors} short-lived topics and groups, and replayed ` +
    `${replayed} events.`
  );
}

/** Returns the total of `moldau_cache_used_bytes` over the brokers' HTTP listeners. */
async function cacheBytes(httpPorts: readonly number[]): Promise<number> {
  let total = 0;
  for (const port of httpPorts) {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    for (const [, value] of text.matchAll(/^moldau_cache_used_bytes\S* (\S+)/gm)) total += Number(value);
  }
  return total;
}

const round = (value: number): number => Number(value.toFixed(3));

async function startLocal(dir: string, configs: readonly string[]): Promise<Engine> {
  const server = await moldau(root).start(dir, () => configs);
  const storage = async () => {
    const files = readdirSync(dir, { recursive: true, encoding: 'utf8' });
    // Retention may delete a file after it was listed.
    const sizes = files.map((file) => statSync(join(dir, file), { throwIfNoEntry: false })?.size ?? 0);
    return { storedMb: round(sizes.reduce((sum, size) => sum + size, 0) / MB) };
  };
  return { server, brokers: 1, storage };
}

/** Starts three brokers with the benchmark's default latency to PostgreSQL and to the object store. */
async function startCluster(dir: string, configs: readonly string[]): Promise<Engine> {
  const server = await moldauCluster(root, { loopback: false, warmUpPostgres: true }).start(
    dir,
    () => configs,
  );
  return { server, brokers: CLUSTER_BROKERS, storage: () => measureStorage(server.storage!) };
}

async function measureStorage(cluster: ClusterStorage): ReturnType<Engine['storage']> {
  const { postgres: url, ...options } = { ...cluster, ...cluster.direct };
  const clock = new NodeClock();
  const database = await openPostgres({ url, clock });
  const bucket = await openBucket({ ...options, clock, random: new NodeRandom() });
  try {
    const [row] = await database.query<{ bytes: number }>(DATABASE_BYTES, []);
    let storedBytes = 0;
    for (let page = await bucket.list(''); page.length > 0; page = await bucket.list('', page.at(-1)!.key))
      storedBytes += page.reduce((sum, { bytes }) => sum + bytes, 0);
    return { postgresMb: round(row!.bytes / MB), storedMb: round(storedBytes / MB) };
  } finally {
    bucket.close();
    await database.close();
  }
}
