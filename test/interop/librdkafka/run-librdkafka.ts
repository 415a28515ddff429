// `npm run test:interop -- --librdkafka`: runs librdkafka's test suite against Moldau. The tests, their build
// and Kafka's results are in ../shared (or MOLDAU_SHARED), not in this repository. A run takes about half an
// hour with two jobs, so it is not part of the default run.
//
// Many tests have their own timeouts and can fail on a busy machine. Failed tests are retried once, and the
// report lists them.
import { spawn } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { cacheDirectory, root } from '../../harness/install-cache.ts';
import { startMoldau } from '../../harness/broker-under-test.ts';
import type { InteropOptions } from '../options.ts';
import {
  shouldRun,
  mustPass,
  isMet,
  parseExpected,
  parseResult,
  type Expectation,
  type TestResult,
} from './expected.ts';

/** The broker configs that the suite's README requires. */
const BROKER_CONFIGS = [
  'num.partitions=4',
  'group.initial.rebalance.delay.ms=500',
  'group.min.session.timeout.ms=6000',
  'group.share.min.record.lock.duration.ms=1000',
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
];

/** The additional config of each scenario. */
const SCENARIOS: Readonly<Record<string, string>> = {
  default: 'auto.create.topics.enable=true',
  noautocreate: 'auto.create.topics.enable=false',
};

/** Timeout per test. The longest, 0113, takes about ten minutes and mostly waits. */
const TIMEOUT_SECONDS = '900';

interface Outcome {
  readonly expectation: Expectation;
  readonly result: TestResult;
  /** Whether the test was retried. */
  readonly retried: boolean;
}

/**
 * Runs the tests and prints unexpected results. Returns the exit status, which is 1 if a required test
 * failed.
 */
export async function runLibrdkafka(options: InteropOptions): Promise<number> {
  const suite = join(process.env['MOLDAU_SHARED'] ?? join(root, '..', 'shared'), 'conformance', 'librdkafka');
  if (!existsSync(join(suite, 'run'))) {
    process.stdout.write(
      `librdkafka: skipped because ${join(suite, 'run')} does not exist.\n0 passed, 0 failed, 1 skipped\n`,
    );
    return process.env['CI'] === 'true' ? 1 : 0;
  }
  const read = (file: string): string => readFileSync(join(suite, file), 'utf8');
  const expected = parseExpected(read('expected-kafka.txt'), read('tests.txt'), options.groupProtocol);
  const selected = expected.filter((expectation) => isSelected(expectation, options));
  const outcomes: Outcome[] = [];
  let cleanShutdown = true;
  for (const scenario of Object.keys(SCENARIOS)) {
    const tests = selected.filter((expectation) => expectation.scenario === scenario);
    if (tests.length > 0)
      cleanShutdown = (await runScenario(suite, scenario, tests, options, outcomes)) && cleanShutdown;
  }
  return report(expected, selected, outcomes) && cleanShutdown ? 0 : 1;
}

/**
 * Selects the tests requested by number or name, or else all runnable tests. An external broker supports only
 * the default scenario.
 */
function isSelected(expectation: Expectation, { tests, bootstrap }: InteropOptions): boolean {
  if (bootstrap !== undefined && expectation.scenario !== 'default') return false;
  if (tests === undefined) return shouldRun(expectation);
  return tests
    .split(',')
    .some((requested) => requested === expectation.test || requested === expectation.test.slice(0, 4));
}

/** Returns whether Moldau stayed up and shut down cleanly. */
async function runScenario(
  suite: string,
  scenario: string,
  tests: readonly Expectation[],
  options: InteropOptions,
  outcomes: Outcome[],
): Promise<boolean> {
  const configs = [...BROKER_CONFIGS, SCENARIOS[scenario] as string];
  const brokers = options.cluster ? [] : ['--brokers', '3'];
  const flags = [...brokers, ...configs.flatMap((config) => ['--set', config])];
  const moldau = options.bootstrap === undefined ? await startMoldau(flags, options.cluster) : undefined;
  const bootstrap = moldau?.bootstrap ?? options.bootstrap ?? '';
  const out = join(cacheDirectory, 'librdkafka', scenario);
  process.stdout.write(`librdkafka: scenario ${scenario} against ${bootstrap}, logs in ${out}\n`);
  const commonArgs = [
    '--scenario',
    scenario,
    '--group-protocol',
    options.groupProtocol,
    '--timeout',
    TIMEOUT_SECONDS,
  ];
  let exit: string | undefined;
  try {
    const run = (selected: readonly Expectation[], jobs: number, directory: string): Promise<TestResult[]> =>
      runTests(
        join(suite, 'run'),
        [bootstrap, ...commonArgs, '--jobs', `${jobs}`, '--out', directory],
        selected,
      );
    const results = await run(tests, options.parallel, out);
    const hasFailed = (test: Expectation): boolean => mustPass(test) && !passes(test, results);
    const failed = tests.filter((test) => hasFailed(test));
    const retryResults =
      failed.length > 0 && moldau?.exited() === undefined ? await run(failed, 1, join(out, 'again')) : [];
    for (const expectation of tests) {
      const retried = retryResults.find(({ test }) => test === expectation.test);
      const result = retried ?? results.find(({ test }) => test === expectation.test);
      if (result !== undefined) outcomes.push({ expectation, result, retried: retried !== undefined });
    }
  } finally {
    exit = moldau?.exited() ?? (await moldau?.stop());
  }
  if (exit === undefined || exit === 'ended with status 0') return true;
  process.stdout.write(`moldau ${exit}\n${moldau?.log() ?? ''}\n`);
  return false;
}

function passes(expectation: Expectation, results: readonly TestResult[]): boolean {
  return results.some((result) => result.test === expectation.test && isMet(expectation, result));
}

async function runTests(run: string, args: string[], tests: readonly Expectation[]): Promise<TestResult[]> {
  const names = tests.map(({ test }) => test).join(',');
  const child = spawn(run, [...args, '--tests', names], { stdio: ['ignore', 'pipe', 'inherit'] });
  const results: TestResult[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    const result = parseResult(line);
    if (result !== undefined) results.push(result);
    process.stdout.write(`${line}\n`);
  }
  return results;
}

/** Prints the report. Returns false if a required test failed or did not run. */
function report(
  expected: readonly Expectation[],
  selected: readonly Expectation[],
  outcomes: readonly Outcome[],
): boolean {
  const required = selected.filter((expectation) => mustPass(expectation));
  const passed = required.filter((expectation) =>
    outcomes.some((outcome) => outcome.expectation === expectation && isMet(expectation, outcome.result)),
  );
  const write = (line: string): void => void process.stdout.write(`${line}\n`);
  write('');
  for (const expectation of required) {
    if (passed.includes(expectation)) continue;
    const result = outcomes.find((outcome) => outcome.expectation === expectation)?.result;
    write(
      `FAILS    ${expectation.test}: ${result === undefined ? 'not run' : result.state}; it passes on Kafka`,
    );
  }
  for (const { expectation, retried } of outcomes) {
    if (retried && passed.includes(expectation)) write(`retried  ${expectation.test}`);
  }
  for (const { expectation, result } of outcomes) {
    if (expectation.kafka === 'unreliable')
      write(`${result.state.padEnd(8)} ${expectation.test}: not required, because it is unreliable on Kafka`);
  }
  for (const { deferred, test } of expected) {
    if (deferred !== undefined)
      write(
        `deferred ${test}: ${deferred.needs}${deferred.subtestsBefore > 0 ? `; the first ${deferred.subtestsBefore} subtests must pass` : ''}`,
      );
  }
  const deferred = expected.filter((expectation) => expectation.deferred !== undefined).length;
  const partly = required.filter((expectation) => expectation.deferred !== undefined).length;
  write(
    `\nlibrdkafka: ${passed.length} of ${required.length} required tests pass (${partly} are required ` +
      `only in part); ${deferred} deferred`,
  );
  write(
    `${passed.length} passed, ${required.length - passed.length} failed, ${expected.length - selected.length} skipped`,
  );
  return passed.length === required.length;
}
