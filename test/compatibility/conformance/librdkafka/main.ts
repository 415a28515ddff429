// `npm run suite -- librdkafka`: runs librdkafka's test suite against Moldau. See README.md.
//
// No test is repeated, because one that times out may have waited for a lost record.
import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { CLEAN_EXIT } from '@moldau/runtime/test-support';
import { cacheDirectory } from '../../../harness/install-cache.ts';
import { BUCKET_FLAG, startMoldau, usesBucket } from '../../../harness/broker-under-test.ts';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import {
  shouldRun,
  mustPass,
  isMet,
  parseExpected,
  parseResult,
  type Expectation,
  type TestResult,
} from './expected.ts';
import { configFlags } from '../../../harness/serve-command.ts';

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

const suite = new Suite('librdkafka', {
  bootstrap: flag.text('uses a running broker', 'HOST:PORT'),
  on: flag.choice('cluster starts three processes on PostgreSQL and S3', ['embedded', 'cluster']),
  ...BUCKET_FLAG,
  tests: flag.text('test numbers or names, separated by commas (default: all)', 'LIST'),
  parallel: flag.integer('tests that run concurrently', 2),
  'group-protocol': flag.choice("the consumers' group protocol", ['classic', 'consumer']),
});
const bucket = usesBucket(suite);
const { flags } = suite;

/**
 * Selects the tests requested by number or name, or else all runnable tests. An external broker supports only
 * the default scenario.
 */
function isSelected(expectation: Expectation): boolean {
  const { tests, bootstrap } = flags;
  if (bootstrap !== undefined && expectation.scenario !== 'default') return false;
  if (tests === undefined) return shouldRun(expectation);
  return tests
    .split(',')
    .some((requested) => requested === expectation.test || requested === expectation.test.slice(0, 4));
}

async function runScenario(scenario: string, tests: readonly Expectation[]): Promise<void> {
  const cluster = flags.on === 'cluster' ? { bucket } : undefined;
  const configs = [...BROKER_CONFIGS, SCENARIOS[scenario] as string];
  const brokers = cluster ? [] : ['--brokers', '3'];
  const serveFlags = [...brokers, ...configFlags(configs)];
  const moldau = flags.bootstrap === undefined ? await startMoldau(serveFlags, cluster) : undefined;
  const bootstrap = moldau?.bootstrap ?? flags.bootstrap ?? '';
  const out = join(cacheDirectory, 'librdkafka', scenario);
  print(`scenario ${scenario} against ${bootstrap}, logs in ${out}`);
  const commonArgs = [
    '--scenario',
    scenario,
    '--group-protocol',
    flags['group-protocol'],
    '--timeout',
    TIMEOUT_SECONDS,
  ];
  try {
    const args = [bootstrap, ...commonArgs, '--jobs', `${flags.parallel}`, '--out', out];
    const results = await runTests(join(import.meta.dirname, 'run'), args, tests);
    for (const expectation of tests)
      report(
        expectation,
        results.find(({ test }) => test === expectation.test),
      );
  } finally {
    const exit = moldau?.exited() ?? (await moldau?.stop());
    if (exit !== undefined && exit !== CLEAN_EXIT)
      suite.record(`moldau in scenario ${scenario}`, 'failed', { detail: `${exit}\n${moldau?.log()}` });
  }
}

async function runTests(run: string, args: string[], tests: readonly Expectation[]): Promise<TestResult[]> {
  const names = tests.map(({ test }) => test).join(',');
  const child = spawn(run, [...args, '--tests', names], { stdio: ['ignore', 'pipe', 'inherit'] });
  const results: TestResult[] = [];
  for await (const line of createInterface({ input: child.stdout })) {
    const result = parseResult(line);
    if (result !== undefined) results.push(result);
    print(line);
  }
  return results;
}

function report(expectation: Expectation, result: TestResult | undefined): void {
  const { test, deferred } = expectation;
  const state = result?.state ?? 'not run';
  const common = { ms: (result?.seconds ?? 0) * 1000, replay: { tests: test } };
  if (!mustPass(expectation)) {
    const reason = deferred === undefined ? 'it is unreliable on Kafka' : `it needs ${deferred.needs}`;
    suite.record(test, 'skipped', { ...common, detail: `${state}; not required, because ${reason}` });
  } else if (result !== undefined && isMet(expectation, result))
    suite.record(test, 'passed', { ...common, detail: state, quiet: true });
  else suite.record(test, 'failed', { ...common, detail: `${state}; it passes on Kafka` });
}

await suite.run(async () => {
  const read = (file: string): string => readFileSync(join(import.meta.dirname, file), 'utf8');
  const expected = parseExpected(read('expected-kafka.txt'), read('tests.txt'), flags['group-protocol']);
  for (const [scenario, tests] of Map.groupBy(expected.filter(isSelected), (each) => each.scenario))
    await runScenario(scenario, tests);
});
