// `npm run suite -- client` tests the client against Moldau and Apache Kafka. See README.md.
import { globSync } from 'node:fs';
import { forEachConcurrent } from '@moldau/primitives';
import { TimeoutError } from '@moldau/runtime/test-support';
import { root } from '../../harness/install-cache.ts';
import { BUCKET_FLAG, usesBucket } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import {
  runningKafka,
  startKafka,
  startMoldau,
  startMoldauCluster,
  type StartedCluster,
} from './clusters.ts';
import { runFaults } from './faults/run-faults.ts';
import { soak } from './faults/soak.ts';
import { kafkaRelease } from './kafka-versions/release.ts';
import { installJavaMembers } from './group/third-party-member.ts';
import { longRun } from './long-run/long-run.ts';
import { runFile } from './run-file.ts';

/** The `isolated` tests start their own brokers. */
const TARGETS = ['moldau', 'cluster', 'kafka', 'isolated'] as const;
type Target = (typeof TARGETS)[number];

const suite = new Suite('client', {
  part: flag.choices('the parts', ['files', 'faults', 'soak', 'long-run', 'nextjs'], ['files']),
  only: flag.texts('runs only the files whose path contains this text'),
  except: flag.texts('skips the files whose path contains this text'),
  on: flag.choices('where to run (default: all but cluster)', TARGETS, []),
  ...BUCKET_FLAG,
  kafka: flag.text('uses a running Kafka instead of starting one', 'HOST:PORT'),
  'kafka-version': flag.custom(
    'starts this Kafka, 2.1.0 or later, and implies --on kafka',
    'V',
    kafkaRelease,
  ),
  limit: flag.number('the timeout per file, in seconds', 1200),
  parallel: flag.integer('files that run concurrently', 2),
  rounds: flag.integer('faults: the rounds, each with every kind of fault', 30),
  records: flag.integer('soak: the number of records', 10_000_000),
  minutes: flag.number('long-run: the duration', 30),
  seed: flag.seed(),
});
const bucket = usesBucket(suite);
const { only, except, kafka, 'kafka-version': release, limit, parallel } = suite.flags;
const { part: parts, rounds, records, minutes, seed } = suite.flags;
if (release !== undefined && kafka !== undefined)
  suite.rejectFlags('--kafka and --kafka-version cannot be combined');
const defaults: readonly Target[] = release === undefined ? ['moldau', 'kafka', 'isolated'] : ['kafka'];
const targets = suite.flags.on.length > 0 ? suite.flags.on : defaults;

const START = {
  moldau: startMoldau,
  cluster: () => startMoldauCluster(bucket),
  kafka: async () => (kafka === undefined ? startKafka(release) : runningKafka(kafka)),
};
const totals = { files: 0, passedTests: 0 };

function findFiles(pattern: string): string[] {
  return globSync(pattern, { cwd: `${root}/test/features/client` })
    .filter((file) => only.length === 0 || only.some((text) => file.includes(text)))
    .filter((file) => !except.some((text) => file.includes(text)))
    .sort();
}

async function runFiles(files: readonly string[], on: Target, cluster?: StartedCluster): Promise<void> {
  await forEachConcurrent(files, parallel, async (file) => {
    const run = async () => {
      const { ok, passed, skipped, timedOut, failureOutput } = await runFile(
        `test/features/client/${file}`,
        cluster,
        limit * 1000,
      );
      const summary = `${passed} tests passed${skipped === 0 ? '' : `, ${skipped} skipped`}`;
      if (!ok) throw new (timedOut ? TimeoutError : Error)(`${summary}; ${failureOutput}`);
      totals.files += 1;
      totals.passedTests += passed;
      return passed === 0 ? { skipped: summary } : summary;
    };
    await suite.test(`${on} ${file}`, run, { part: 'files', on, only: file, except: undefined });
  });
}

async function runOn(on: Target): Promise<void> {
  if (on === 'isolated') return await runFiles(findFiles('**/*.isolated.ts'), on);
  const files = findFiles('**/*.integration.ts');
  const cluster = files.length === 0 ? undefined : await suite.setUp(on, START[on], { on });
  if (cluster === undefined) return;
  await using running = suite.cleanup.use(new AsyncDisposableStack());
  running.defer(() => cluster.stop());
  print(`${cluster.name} at ${cluster.bootstrap}`);
  await runFiles(files, on, cluster);
}

async function runAllFiles(): Promise<void> {
  // The installation must not count toward a file's timeout. If it fails, the tests that need it report that.
  if (findFiles('group/mixed-*.integration.ts').length > 0 && targets.some((on) => on !== 'isolated'))
    await installJavaMembers().catch((error: unknown) => print(`Java members: ${String(error)}`));
  for (const on of targets) await runOn(on);
  if (totals.files > 0 && totals.passedTests === 0) throw new Error('Every test was skipped.');
}

async function runSoak(on: 'moldau' | 'kafka') {
  await using running = suite.cleanup.use(new AsyncDisposableStack());
  const cluster = running.adopt(await START[on](), (started) => started.stop());
  return await soak(cluster.bootstrap, records);
}

await suite.run(async () => {
  if (parts.includes('files')) await runAllFiles();
  if (parts.includes('nextjs')) {
    const { runNextDev } = await import('./docs/next-dev.ts');
    await suite.test('the Next.js recipe works in "next dev"', runNextDev, { part: 'nextjs' });
  }
  const brokers = targets.filter((on) => on === 'moldau' || on === 'kafka');
  // These two parts measure the memory of this process, so nothing runs beside them.
  for (const on of parts.includes('faults') ? brokers : []) {
    const run = () => runFaults({ on, rounds, seed });
    await suite.test(`${on} faults: no record is lost or reordered`, run, { part: 'faults', on });
  }
  for (const on of parts.includes('soak') ? brokers : [])
    await suite.test(`${on} soak: the heap does not grow`, () => runSoak(on), { part: 'soak', on });
  if (parts.includes('long-run'))
    await Promise.all(
      brokers.map((on) => suite.setUp(on, () => longRun(suite, on, minutes), { part: 'long-run', on })),
    );
});
