// `npm run suite -- librdkafka`: runs librdkafka's test suite against Moldau. See README.md.
//
// Many tests have their own timeouts and can fail on a busy machine. Failed tests are retried once, and the
// report lists them.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { parseArgs } from 'node:util';
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import { cacheDirectory } from '../../harness/install-cache.ts';
import { startMoldau } from '../../harness/broker-under-test.ts';
import {
  shouldRun,
  mustPass,
  isMet,
  parseExpected,
  parseResult,
  type Expectation,
  type GroupProtocol,
  type TestResult,
} from './expected.ts';
import { configFlags } from '../../harness/serve-command.ts';

/** The broker configs that the tests require. README.md explains them. */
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

interface Options {
  /** Address of a running broker. If undefined, the suite starts Moldau. */
  readonly bootstrap: string | undefined;
  readonly cluster: boolean;
  /** Comma-separated test numbers or names. Default: all. */
  readonly tests: string | undefined;
  readonly parallel: number;
  readonly groupProtocol: GroupProtocol;
}

function parseOptions(): Options {
  const { values } = parseArgs({
    options: {
      bootstrap: { type: 'string' },
      on: { type: 'string', default: 'embedded' },
      tests: { type: 'string' },
      parallel: { type: 'string', default: '2' },
      'group-protocol': { type: 'string', default: 'classic' },
    },
  });
  const { bootstrap, on, tests, 'group-protocol': groupProtocol } = values;
  const parallel = Number(values.parallel);
  if (!Number.isInteger(parallel) || parallel < 1)
    throw new Error(`--parallel ${values.parallel}: expected a positive integer`);
  if (on !== 'embedded' && on !== 'cluster') throw new Error(`--on ${on}: expected embedded or cluster`);
  if (groupProtocol !== 'classic' && groupProtocol !== 'consumer')
    throw new Error(`--group-protocol ${groupProtocol}: expected classic or consumer`);
  return { bootstrap, cluster: on === 'cluster', tests, parallel, groupProtocol };
}

interface Outcome {
  readonly expectation: Expectation;
  readonly result: TestResult;
  /** Whether the test was retried. */
  readonly retried: boolean;
}

/** Returns the exit status, which is 1 if a required test failed. */
async function main(options: Options): Promise<number> {
  const read = (file: string): string => readFileSync(join(import.meta.dirname, file), 'utf8');
  const expected = parseExpected(read('expected-kafka.txt'), read('tests.txt'), options.groupProtocol);
  const selected = expected.filter((expectation) => isSelected(expectation, options));
  const outcomes: Outcome[] = [];
  let cleanShutdown = true;
  for (const scenario of Object.keys(SCENARIOS)) {
    const tests = selected.filter((expectation) => expectation.scenario === scenario);
    if (tests.length > 0)
      cleanShutdown = (await runScenario(scenario, tests, options, outcomes)) && cleanShutdown;
  }
  return report(expected, selected, outcomes) && cleanShutdown ? 0 : 1;
}

/**
 * Selects the tests requested by number or name, or else all runnable tests. An external broker supports only
 * the default scenario.
 */
function isSelected(expectation: Expectation, { tests, bootstrap }: Options): boolean {
  if (bootstrap !== undefined && expectation.scenario !== 'default') return false;
  if (tests === undefined) return shouldRun(expectation);
  return tests
    .split(',')
    .some((requested) => requested === expectation.test || requested === expectation.test.slice(0, 4));
}

/** Returns whether Moldau stayed up and shut down cleanly. */
async function runScenario(
  scenario: string,
  tests: readonly Expectation[],
  options: Options,
  outcomes: Outcome[],
): Promise<boolean> {
  const configs = [...BROKER_CONFIGS, SCENARIOS[scenario] as string];
  const brokers = options.cluster ? [] : ['--brokers', '3'];
  const flags = [...brokers, ...configFlags(configs)];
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
        join(import.meta.dirname, 'run'),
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
  if (exit === undefined || exit === CLEAN_EXIT) return true;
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

process.exitCode = await main(parseOptions());
