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
import { cacheFolder, root } from '../cache-folder.ts';
import { startMoldau } from '../moldau-process.ts';
import type { InteropOptions } from '../options.ts';
import {
  isDue,
  isExpected,
  isMet,
  parseExpected,
  parseResult,
  type Expectation,
  type TestResult,
} from './expected.ts';

/** The broker configs that the suite's README requires. */
const SETTINGS = [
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
const LIMIT_SECONDS = '900';

interface Outcome {
  readonly expectation: Expectation;
  readonly result: TestResult;
  /** Whether the test was retried. */
  readonly again: boolean;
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
  const chosen = expected.filter((expectation) => isChosen(expectation, options));
  const outcomes: Outcome[] = [];
  let orderly = true;
  for (const scenario of Object.keys(SCENARIOS)) {
    const tests = chosen.filter((expectation) => expectation.scenario === scenario);
    if (tests.length > 0) orderly = (await runScenario(suite, scenario, tests, options, outcomes)) && orderly;
  }
  return report(expected, chosen, outcomes) && orderly ? 0 : 1;
}

/**
 * Selects the tests requested by number or name, or else all runnable tests. An external broker supports only
 * the default scenario.
 */
function isChosen(expectation: Expectation, { tests, bootstrap }: InteropOptions): boolean {
  if (bootstrap !== undefined && expectation.scenario !== 'default') return false;
  if (tests === undefined) return isDue(expectation);
  return tests
    .split(',')
    .some((asked) => asked === expectation.test || asked === expectation.test.slice(0, 4));
}

/** Returns whether Moldau stayed up and shut down cleanly. */
async function runScenario(
  suite: string,
  scenario: string,
  tests: readonly Expectation[],
  options: InteropOptions,
  outcomes: Outcome[],
): Promise<boolean> {
  const settings = [...SETTINGS, SCENARIOS[scenario] as string];
  const brokers = options.cluster ? [] : ['--brokers', '3'];
  const flags = [...brokers, ...settings.flatMap((setting) => ['--set', setting])];
  const moldau = options.bootstrap === undefined ? await startMoldau(flags, options.cluster) : undefined;
  const bootstrap = moldau?.bootstrap ?? options.bootstrap ?? '';
  const out = join(cacheFolder, 'librdkafka', scenario);
  process.stdout.write(`librdkafka: scenario ${scenario} against ${bootstrap}, logs in ${out}\n`);
  const same = [
    '--scenario',
    scenario,
    '--group-protocol',
    options.groupProtocol,
    '--timeout',
    LIMIT_SECONDS,
  ];
  let how: string | undefined;
  try {
    const run = (chosen: readonly Expectation[], jobs: number, folder: string): Promise<TestResult[]> =>
      runTests(join(suite, 'run'), [bootstrap, ...same, '--jobs', `${jobs}`, '--out', folder], chosen);
    const results = await run(tests, options.parallel, out);
    const isBad = (test: Expectation): boolean => isExpected(test) && !passes(test, results);
    const bad = tests.filter((test) => isBad(test));
    const second =
      bad.length > 0 && moldau?.exited() === undefined ? await run(bad, 1, join(out, 'again')) : [];
    for (const expectation of tests) {
      const again = second.find(({ test }) => test === expectation.test);
      const result = again ?? results.find(({ test }) => test === expectation.test);
      if (result !== undefined) outcomes.push({ expectation, result, again: again !== undefined });
    }
  } finally {
    how = moldau?.exited() ?? (await moldau?.stop());
  }
  if (how === undefined || how === 'ended with status 0') return true;
  process.stdout.write(`moldau ${how}\n${moldau?.log() ?? ''}\n`);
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
  chosen: readonly Expectation[],
  outcomes: readonly Outcome[],
): boolean {
  const due = chosen.filter((expectation) => isExpected(expectation));
  const good = due.filter((expectation) =>
    outcomes.some((outcome) => outcome.expectation === expectation && isMet(expectation, outcome.result)),
  );
  const write = (line: string): void => void process.stdout.write(`${line}\n`);
  write('');
  for (const expectation of due) {
    if (good.includes(expectation)) continue;
    const result = outcomes.find((outcome) => outcome.expectation === expectation)?.result;
    write(
      `FAILS    ${expectation.test}: ${result === undefined ? 'not run' : result.state}; it passes on Kafka`,
    );
  }
  for (const { expectation, again } of outcomes) {
    if (again && good.includes(expectation)) write(`retried  ${expectation.test}`);
  }
  for (const { expectation, result } of outcomes) {
    if (expectation.kafka === 'not-settled')
      write(`${result.state.padEnd(8)} ${expectation.test}: not required, because it is unreliable on Kafka`);
  }
  for (const { later, test } of expected) {
    if (later !== undefined)
      write(
        `deferred ${test}: ${later.needs}${later.subtestsBefore > 0 ? `; the first ${later.subtestsBefore} subtests must pass` : ''}`,
      );
  }
  const later = expected.filter((expectation) => expectation.later !== undefined).length;
  const partly = due.filter((expectation) => expectation.later !== undefined).length;
  write(
    `\nlibrdkafka: ${good.length} of ${due.length} required tests pass (${partly} are required ` + `only in part); ${later} deferred`,
  );
  write(
    `${good.length} passed, ${due.length - good.length} failed, ${expected.length - chosen.length} skipped`,
  );
  return good.length === due.length;
}
