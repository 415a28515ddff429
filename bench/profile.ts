// Profiles Moldau under load and prints the functions with the most self time.
//
// As in the benchmark, the server runs on one core and the load on another. V8's .cpuprofile is saved in
// .cache/profiles (or --out), and Chrome DevTools can open it.
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { flag, type FlagValues } from '../test/harness/flags.ts';
import { root } from '../test/harness/install-cache.ts';
import { cpuSeconds } from '../test/harness/process-tree.ts';
import { summarizeProfile, type CpuProfile, type SelfTime } from './cpu-profile.ts';
import { findKafka } from './systems/kafka.ts';
import { createTopic } from './load/create-topic.ts';
import { JavaLoad } from './load/java.ts';
import { librdkafkaLoad, type LibrdkafkaLoad } from './load/librdkafka.ts';
import { readOptions } from './options.ts';
import { number } from './report.ts';
import { withNewServer } from './systems/with-server.ts';
import { moldau } from './systems/moldau.ts';
import type { Server } from './systems/system.ts';

const FLAGS = {
  load: flag.choice('the load', ['produce', 'consume', 'latency', 'java']),
  records: flag.integer('the number of records', 2_000_000),
  size: flag.integer('the bytes in each record', 1024),
  partitions: flag.integer('the number of partitions', 1),
  top: flag.integer('the number of functions to print', 35),
  out: flag.text('the directory for the profile (default: .cache/profiles)', 'DIR'),
};

const TOPIC = 'profile';

/** Returns the path of the report. */
export async function profile(args: readonly string[], dataDir: string): Promise<string> {
  const options = readOptions('npm run bench -- profile [FLAG...]', FLAGS, args);
  const { load, records, size, partitions, top, out } = options;
  const stamp = new Date().toISOString().replaceAll(/[:.]/g, '-');
  const profiles = resolve(out ?? join(root, '.cache', 'profiles'), `${stamp}-${load}`);
  mkdirSync(profiles, { recursive: true });
  const java = new JavaLoad(await findKafka(root));
  const librdkafka = await librdkafkaLoad();
  const system = moldau(root, ['--cpu-prof', `--cpu-prof-dir=${profiles}`]);
  const { result, cpu } = await withNewServer(system, dataDir, async (server) => {
    const before = cpuSeconds(server.pids());
    const result = await drive(options, server, java, librdkafka);
    return { result, cpu: cpuSeconds(server.pids()) - before };
  });
  const file = largestProfile(profiles);
  const summary = summarizeProfile(JSON.parse(readFileSync(file, 'utf8')) as CpuProfile, root);
  const md =
    `${load}, ${number(records, 0)} records of ${size} B, ${partitions} partitions: ${result}\n` +
    `server CPU ${number(cpu, 1)} s in all threads; the main thread was busy for ${number(summary.busySeconds, 1)} s ` +
    `and idle for ${number(summary.idleSeconds, 1)} s. Self time, of the busy part:\n` +
    `${lines(summary.functions, summary.busySeconds, top)}\n${file}\n`;
  const summaryFile = join(profiles, 'summary.md');
  writeFileSync(summaryFile, md);
  return summaryFile;
}

/** Runs the load and returns its summary. The consume load produces first, and the profile includes that. */
async function drive(
  { load, records, size, partitions }: FlagValues<typeof FLAGS>,
  server: Server,
  java: JavaLoad,
  librdkafka: LibrdkafkaLoad,
): Promise<string> {
  const { address } = server;
  await createTopic(address, TOPIC, partitions);
  switch (load) {
    case 'produce':
      return `${number(await librdkafka.produce(address, TOPIC, size, records), 0)} records/s produced`;
    case 'consume': {
      await librdkafka.produce(address, TOPIC, size, records);
      return `${number(await librdkafka.consume(address, TOPIC, records), 0)} records/s consumed`;
    }
    case 'latency': {
      const pace = { perSecond: 1_000, recordSize: size, warmupSeconds: 5, seconds: 15 };
      const { endToEnd } = await librdkafka.latency(address, TOPIC, pace);
      return `end to end p50 ${endToEnd.p50} ms, p99 ${endToEnd.p99} ms, p99.9 ${endToEnd.p999} ms`;
    }
    case 'java': {
      const warmupRecords = Math.floor(records / 3);
      const result = await java.produce(address, { topic: TOPIC, recordSize: size, records, warmupRecords });
      return `${number(result.recordsPerSecond, 0)} records/s produced`;
    }
    default:
      return load satisfies never;
  }
}

function lines(functions: readonly SelfTime[], busy: number, top: number): string {
  return functions
    .slice(0, top)
    .map(({ name, location, seconds }) => {
      const percentage = `${number((100 * seconds) / busy, 1)}%`;
      return `${percentage.padStart(6)} ${number(seconds, 2).padStart(8)} s  ${name}${location === '' ? '' : `  ${location}`}`;
    })
    .join('\n');
}

/** Returns the main thread's profile. Worker threads write their own, smaller ones. */
function largestProfile(dir: string): string {
  const files = readdirSync(dir)
    .filter((file) => file.endsWith('.cpuprofile'))
    .map((file) => ({ path: join(dir, file), text: readFileSync(join(dir, file), 'utf8') }));
  const largest = files.sort((a, b) => b.text.length - a.text.length)[0];
  if (largest === undefined) {
    throw new Error('the server wrote no profile; it must exit cleanly on SIGTERM and may have been killed');
  }
  return largest.path;
}
