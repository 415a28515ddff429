// `npm run suite -- client` tests the client against Moldau and Apache Kafka. See README.md.
import { globSync } from 'node:fs';
import { dirname } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { isSkippable } from '../harness/missing-tool.ts';
import {
  runningKafka,
  startKafka,
  startMoldau,
  startMoldauCluster,
  type StartedCluster,
} from './clusters.ts';
import { kafkaRelease } from './kafka-versions/release.ts';
import { installJavaMembers } from './group/third-party-member.ts';
import { runFile } from './run-file.ts';

const USAGE =
  'usage: npm run suite -- client [--only AREA]... [--except AREA]... [--on ' +
  'moldau|cluster|kafka|isolated]...\n         [--kafka host:port | --kafka-version V] [--limit ' +
  'SECONDS] [--parallel N]\n  --only           run only files whose path contains this text ' +
  '(default: all)\n  --except         skip files whose path contains this text\n  --on           ' +
  '  where to run (default: moldau, kafka and isolated)\n                     moldau: local ' +
  'engine; cluster: three processes on PostgreSQL and S3; kafka: Apache Kafka;\n                 ' +
  '    isolated: tests that start their own brokers (*.isolated.ts)\n  --kafka          use a ' +
  'running Kafka (default: start one, which needs Java and Maven)\n  --kafka-version  the Kafka ' +
  'version to start, 2.1.0 or later (default: 4.4.0); implies --on kafka\n  --limit          ' +
  'timeout per file in seconds (default: 180)';

interface Totals {
  passed: number;
  failed: number;
  skipped: number;
}

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const print = (line: string): void => void process.stdout.write(`${line}\n`);

function readOptions() {
  const { values } = parseArgs({
    options: {
      only: { type: 'string', multiple: true },
      except: { type: 'string', multiple: true, default: [] },
      on: { type: 'string', multiple: true },
      kafka: { type: 'string' },
      'kafka-version': { type: 'string' },
      limit: { type: 'string', default: '180' },
      parallel: { type: 'string', default: '2' },
    },
  });
  const limitMs = Number(values.limit) * 1000;
  const parallel = Number(values.parallel);
  if (!(limitMs > 0)) throw new Error(`--limit must be a positive number of seconds, not ${values.limit}`);
  if (!Number.isInteger(parallel) || parallel < 1)
    throw new Error(`--parallel must be a positive integer, not ${values.parallel}`);
  const version = values['kafka-version'];
  if (version !== undefined && values.kafka !== undefined)
    throw new Error('--kafka and --kafka-version cannot be combined');
  const release = version === undefined ? undefined : kafkaRelease(version);
  const on = values.on ?? (release === undefined ? ['moldau', 'kafka', 'isolated'] : ['kafka']);
  for (const target of on)
    if (!['moldau', 'cluster', 'kafka', 'isolated'].includes(target))
      throw new Error(`--on must be moldau, cluster, kafka or isolated, not ${target}`);
  return { only: values.only, except: values.except, on, kafka: values.kafka, release, limitMs, parallel };
}

type Options = ReturnType<typeof readOptions>;

function findFiles(pattern: string, { only, except }: Options): string[] {
  const matchesAny = (file: string, parts: readonly string[]): boolean =>
    parts.some((part) => file.slice('test/client/'.length).includes(part));
  return globSync(pattern, { cwd: root })
    .filter((file) => matchesAny(file, only ?? ['']) && !matchesAny(file, except))
    .sort();
}

/** Runs several files concurrently, because these tests spend most of their time waiting. */
async function runFiles(
  files: readonly string[],
  target: string,
  cluster: StartedCluster | undefined,
  options: Options,
  totals: Totals,
): Promise<void> {
  const queue = [...files];
  const worker = async (): Promise<void> => {
    for (let file = queue.shift(); file !== undefined; file = queue.shift()) {
      const { ok, passed, skipped, seconds, failureOutput } = await runFile(file, cluster, options.limitMs);
      totals.passed += passed;
      totals.skipped += skipped;
      if (!ok) totals.failed += 1;
      const counts = skipped === 0 ? `${passed} passed` : `${passed} passed, ${skipped} skipped`;
      const name = file.slice('test/client/'.length);
      print(`${ok ? 'ok    ' : 'FAILED'} ${target.padEnd(8)} ${name}: ${counts} (${seconds.toFixed(1)} s)`);
      if (!ok) print(failureOutput.replaceAll(/^/gm, '    '));
    }
  };
  await Promise.all(Array.from({ length: options.parallel }, worker));
}

/** Starts the cluster, runs all files against it, and stops it. */
async function runOn(
  kind: 'moldau' | 'cluster' | 'kafka',
  start: () => Promise<StartedCluster>,
  options: Options,
  totals: Totals,
): Promise<void> {
  const files = findFiles('test/client/**/*.integration.ts', options);
  if (files.length === 0) return;
  let cluster: StartedCluster;
  try {
    cluster = await start();
  } catch (error) {
    const tolerated = isSkippable(error);
    totals[tolerated ? 'skipped' : 'failed'] += 1;
    print(
      `${tolerated ? 'skip  ' : 'FAILED'} ${kind}: ${error instanceof Error ? error.message : String(error)}`,
    );
    return;
  }
  print(`${cluster.name} at ${cluster.bootstrap}`);
  try {
    await runFiles(files, kind, cluster, options, totals);
  } finally {
    await cluster.stop();
  }
}

/** Installs slow dependencies up front, so that they do not count toward the timeout of a test file. */
async function installDependencies(options: Options): Promise<void> {
  if (!findFiles('test/client/group/mixed-*.integration.ts', options).length) return;
  if (!options.on.some((target) => target !== 'isolated')) return;
  try {
    await installJavaMembers();
  } catch (error) {
    // The tests that need the Java members report the failure themselves.
    print(`Java members: ${error instanceof Error ? error.message : String(error)}`);
  }
}

async function main(): Promise<number> {
  let options: Options;
  try {
    options = readOptions();
  } catch (error) {
    process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n${USAGE}\n`);
    return 2;
  }
  await installDependencies(options);
  const started = performance.now();
  const totals: Totals = { passed: 0, failed: 0, skipped: 0 };
  const { kafka, release } = options;
  if (options.on.includes('moldau')) await runOn('moldau', startMoldau, options, totals);
  if (options.on.includes('cluster')) await runOn('cluster', startMoldauCluster, options, totals);
  if (options.on.includes('kafka')) {
    const start = kafka === undefined ? () => startKafka(release) : async () => runningKafka(kafka);
    await runOn('kafka', start, options, totals);
  }
  if (options.on.includes('isolated'))
    await runFiles(
      findFiles('test/client/**/*.isolated.ts', options),
      'isolated',
      undefined,
      options,
      totals,
    );
  const seconds = ((performance.now() - started) / 1000).toFixed(0);
  print(
    `client: ${seconds} s; ${totals.passed} tests passed, ${totals.failed} files failed, ${totals.skipped} skipped`,
  );
  return totals.failed === 0 && totals.passed > 0 ? 0 : 1;
}

process.exitCode = await main();
