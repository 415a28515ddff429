// `npm run suite -- conformance`: runs Apache Kafka's own integration tests against Moldau. See README.md.
//
// Invariants: the exit status is 0 only if every selected test passed or failed as differences.ts describes.
// A selected test that did not run counts as failed.
import { join } from 'node:path';
import { freePorts } from '@moldau/runtime/test-support';
import { Services } from '../../harness/services.ts';
import { BUCKET_FLAG, usesBucket } from '../../harness/broker-under-test.ts';
import { flag } from '../../harness/flags.ts';
import { print, Suite } from '../../harness/suite.ts';
import { DIFFERENCES } from './differences.ts';
import { installJars, JUnitProcess, PORTS_PER_JVM, type JUnitOptions } from './junit-process.ts';
import { classify, isRepeatable, methodName, shortName, type Outcome } from './outcome.ts';
import { readTests, SUITES } from './suites.ts';
import type { Target } from './test-brokers.ts';

const MAX_FAILURE_CHARS = 300;

const PROBLEMS: Partial<Record<Outcome, string>> = {
  failed: 'failed',
  crashed: 'a broker exited during the test',
  stale: 'passes, so remove it from differences.ts',
};

const suite = new Suite('conformance', {
  suite: flag.choices('the test lists', SUITES),
  short: flag.boolean('runs only the smoke tests'),
  only: flag.custom('runs only the tests whose names match', 'REGEX', (text) => new RegExp(text)),
  on: flag.choice('the brokers', ['local', 'cluster', 'kafka']),
  ...BUCKET_FLAG,
  jobs: flag.integer('JVMs that run in parallel', 3),
});
const bucket = usesBucket(suite);
const { on, jobs, short, only = /./ } = suite.flags;

const subset = short ? readTests('short') : undefined;
const lists = suite.flags.suite.map((name) => ({
  name,
  tests: readTests(name).filter((test) => only.test(test) && (subset?.includes(test) ?? true)),
}));
const selected = lists.flatMap(({ tests }) => tests);
if (selected.length === 0) suite.rejectFlags('The flags select no test.');

const differences = on === 'kafka' ? [] : DIFFERENCES;
/** The last attempt of each test. */
const attempts = new Map<string, { outcome: Outcome; ms: number; failure: string }>();
/** The first failure of each test that is repeated. */
const repeated = new Map<string, string>();
const getOutcome = (test: string): Outcome => attempts.get(test)?.outcome ?? 'failed';

type Environment = Pick<JUnitOptions, 'classPath' | 'target' | 'directory'>;

/** Runs each test once. Every JVM walks all classes and takes the methods that no other JVM has claimed. */
async function runRound(
  tests: readonly string[],
  ports: readonly number[],
  environment: Environment,
): Promise<void> {
  const unclaimed = new Set(tests.map(methodName));
  const onResult: JUnitOptions['onResult'] = (result, seconds) => {
    // A method also runs its invocations that are not selected.
    if (!tests.includes(result.test)) return;
    const outcome = classify(result, differences);
    const failure = result.failure.split('\n')[0]!.slice(0, MAX_FAILURE_CHARS);
    if (outcome === 'failed' && !attempts.has(result.test) && isRepeatable(result))
      repeated.set(result.test, failure);
    attempts.set(result.test, { outcome, ms: seconds * 1000, failure });
    print(`${outcome.padEnd(9)} ${shortName(result.test)} ${seconds.toFixed(1)} s`);
    if (outcome === 'failed') print(`          ${failure}`);
  };
  const claim = (method: string): boolean => unclaimed.delete(method);
  const workers = ports.slice(0, unclaimed.size).map(async (firstPort) => {
    while (unclaimed.size > 0) {
      const classes = [...new Set([...unclaimed].map((method) => method.replace(/#.*/, '')))];
      const junit = new JUnitProcess({ ...environment, classes, firstPort, claim, onResult });
      if (!(await junit.run())) continue;
      if (unclaimed.size > 0)
        print(`The JVM exited before it reached ${unclaimed.size} methods:\n${junit.log}`);
      return;
    }
  });
  await Promise.all(workers);
}

/** Runs all tests. One that has only timed out, or has lost a known race, is repeated once with less load. */
async function runAll(environment: Environment): Promise<void> {
  const ports: number[] = [];
  while (ports.length < jobs) ports.push(await freePorts(PORTS_PER_JVM));
  await runRound(selected, ports, environment);
  if (repeated.size === 0) return;
  print(`repeating ${repeated.size} tests`);
  const directory = join(environment.directory, 'repeated');
  await runRound([...repeated.keys()], ports.slice(0, 1), { ...environment, directory });
}

function report(test: string): void {
  const { outcome, ms = 0, failure = '' } = attempts.get(test) ?? {};
  const problem = outcome === undefined ? 'did not run' : PROBLEMS[outcome];
  const name = shortName(test);
  const common = { ms, replay: { only: name.replaceAll(/[()]/g, '.') }, quiet: !repeated.has(test) };
  const summary = repeated.has(test) ? `repeated after ${repeated.get(test)}` : '';
  if (outcome === 'different') suite.record(name, 'skipped', { ...common, detail: 'a known difference' });
  else suite.check(name, { summary, violations: problem === undefined ? [] : [problem, failure] }, common);
}

await suite.run(async () => {
  const classPath = await installJars();
  const target: Target =
    on === 'cluster' ? { on, services: await Services.start({ store: bucket, standby: false }) } : { on };
  const directory = suite.scratchDirectory({ keepOnFailure: true });
  print(`${selected.length} tests. Logs of failed tests: ${directory}`);
  await runAll({ classPath, target, directory });
  selected.forEach(report);
  for (const { name, tests } of lists) {
    const count = (outcome: Outcome): number => tests.filter((test) => getOutcome(test) === outcome).length;
    print(
      `${name} on ${on}: ${count('passed')} of ${tests.length} passed, ${count('different')} known differences`,
    );
  }
});
