// `npm run suite -- conformance`: runs Apache Kafka's own integration tests against Moldau. See README.md.
//
// Invariants: the exit status is 0 only if every selected test passed or failed as differences.ts describes.
// A selected test that did not run counts as failed.
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { freePorts } from '@moldau/runtime/test-support';
import { Services } from '../harness/services.ts';
import { isSkippable } from '../harness/missing-tool.ts';
import { DIFFERENCES } from './differences.ts';
import { installJars, JUnitProcess, PORTS_PER_JVM, type JUnitOptions } from './junit-process.ts';
import { classify, methodName, shortName, type Outcome } from './outcome.ts';
import { readTests, SUITES } from './suites.ts';
import type { Target } from './test-brokers.ts';

const MAX_FAILURE_CHARS = 300;

const PROBLEMS: Partial<Record<Outcome, string>> = {
  failed: 'failed on every attempt',
  crashed: 'a broker exited during the test',
  stale: 'passes, so remove it from differences.ts',
};

const print = (line: string): void => void process.stdout.write(`${line}\n`);

function fail(message: string): never {
  process.stderr.write(`${message} See test/conformance/README.md.\n`);
  process.exit(2);
}

const { values } = parseArgs({
  options: {
    suite: { type: 'string', multiple: true, default: [...SUITES] },
    short: { type: 'boolean', default: false },
    only: { type: 'string', default: '' },
    on: { type: 'string', default: 'local' },
    jobs: { type: 'string', default: '3' },
    retries: { type: 'string', default: '2' },
  },
});
const { on } = values;
if (on !== 'local' && on !== 'cluster' && on !== 'kafka')
  fail(`--on must be local, cluster or kafka, not ${on}.`);
const [jobs, retries] = [Number(values.jobs), Number(values.retries)];
if (!Number.isInteger(jobs) || jobs < 1) fail(`--jobs must be a positive integer, not ${values.jobs}.`);
if (!Number.isInteger(retries) || retries < 0) fail(`--retries must be 0 or more, not ${values.retries}.`);

const only = new RegExp(values.only);
const short = new Set(readTests('short'));
const suites = values.suite.map((name) => {
  const suite =
    SUITES.find((known) => known === name) ?? fail(`--suite must be clients or wire, not ${name}.`);
  return {
    suite,
    tests: readTests(suite).filter((test) => only.test(test) && (!values.short || short.has(test))),
  };
});
const selected = suites.flatMap(({ tests }) => tests);
if (selected.length === 0) fail('The options select no test.');

const differences = on === 'kafka' ? [] : DIFFERENCES;
const outcomes = new Map<string, Outcome>();
const getOutcome = (test: string): Outcome => outcomes.get(test) ?? 'failed';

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
    outcomes.set(result.test, outcome);
    print(`${outcome.padEnd(9)} ${shortName(result.test)} ${seconds.toFixed(1)} s`);
    if (outcome === 'failed')
      print(`          ${result.failure.split('\n')[0]?.slice(0, MAX_FAILURE_CHARS)}`);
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

/** Apache's tests wait at most 15 seconds for most conditions, so failed tests are retried with less load. */
async function runAll(environment: Environment): Promise<void> {
  const ports: number[] = [];
  while (ports.length < jobs) ports.push(await freePorts(PORTS_PER_JVM));
  await runRound(selected, ports, environment);
  for (let retry = 1; retry <= retries; retry++) {
    const failed = selected.filter((test) => getOutcome(test) === 'failed');
    if (failed.length === 0) return;
    print(`retry ${retry} of ${retries}: ${failed.length} tests`);
    await runRound(failed, ports.slice(0, 1), {
      ...environment,
      directory: join(environment.directory, `retry-${retry}`),
    });
  }
}

/** Returns whether the run succeeded. */
function report(): boolean {
  const withOutcome = (tests: readonly string[], outcome: Outcome): string[] =>
    tests.filter((test) => getOutcome(test) === outcome);
  const failures = selected.flatMap((test) => {
    const problem = outcomes.has(test) ? PROBLEMS[getOutcome(test)] : 'did not run';
    return problem === undefined ? [] : [`FAILED ${shortName(test)}: ${problem}`];
  });
  for (const failure of failures) print(failure);
  for (const { suite, tests } of suites) {
    if (tests.length === 0) continue;
    const [passed, different] = [withOutcome(tests, 'passed').length, withOutcome(tests, 'different').length];
    print(`${suite} on ${on}: ${passed} of ${tests.length} passed, ${different} known differences`);
  }
  print(`${withOutcome(selected, 'passed').length} passed, ${failures.length} failed, 0 skipped`);
  return failures.length === 0;
}

let services: Services | undefined;
try {
  const classPath = await installJars();
  const target: Target =
    on === 'cluster' ? { on, services: (services = await Services.start({ standby: false })) } : { on };
  const directory = await mkdtemp(join(tmpdir(), 'moldau-conformance-'));
  print(`${selected.length} tests. Logs of failed tests: ${directory}`);
  await runAll({ classPath, target, directory });
  if (report()) await rm(directory, { recursive: true, force: true });
  else process.exitCode = 1;
} catch (error) {
  if (!isSkippable(error)) throw error;
  print(`${(error as Error).message}\n0 passed, 0 failed, ${selected.length} skipped`);
} finally {
  await services?.stop();
}
