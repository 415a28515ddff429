// The command that runs the suites of suites.ts: one by name, a whole tier, or those that a change affects.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { Measurement } from '../tools/coverage/measurement.ts';
import { flag, parseFlags, UsageError } from './harness/flags.ts';
import { print } from './harness/suite.ts';
import { selectAffectedSteps, selectShard, selectSteps, type Step, TIERS } from './tiers/tiers.ts';
import { useReleaseInCi } from './harness/release-builds.ts';
import { SUITES } from './suites.ts';

const root = join(import.meta.dirname, '..');

const USAGE = `usage: npm run suite -- NAME [FLAG...]
       npm run suite -- --tier ${TIERS.join('|')} [--shard INDEX/COUNT] [--only TEXT] [--record] [--list]
       npm run affected -- [--since REVISION] [--list]
`;
const LIST_FLAG = flag.boolean('prints the steps instead of running them');
const TIER_FLAGS = {
  tier: flag.choice('the tier', TIERS),
  shard: flag.text('the part of the tier to run', 'INDEX/COUNT'),
  only: flag.text('runs the step with this command, or else those whose command contains this text'),
  record: flag.boolean("also measures the suites' coverage, and updates the files in test/coverage"),
  list: LIST_FLAG,
};
const AFFECTED_FLAGS = {
  since: flag.text('the branch or commit to compare with (default: origin/main, or else main)', 'REVISION'),
  list: LIST_FLAG,
};

interface Selection {
  readonly steps: readonly Step[];
  /** The directory in .cache that receives the logs. */
  readonly name: string;
  readonly list: boolean;
  /** What to do with coverage. `check` measures the test files, and `record` the suites too. */
  readonly coverage: 'ignore' | 'check' | 'record';
}

/** On a slow machine with empty caches, even a short step can need 15 minutes to install its tools. */
const MIN_TIMEOUT_SECONDS = 2400;

function listSuites(): string {
  const entries = Object.entries(SUITES).map(
    ([name, suite]) =>
      `${name}\n  ${suite.description}\n  needs:      ${suite.needs ?? 'only Node.js'}\n` +
      selectSteps({ [name]: suite }, 'ci')
        .map(({ args }) => `  short form: npm ${args.join(' ')}\n`)
        .join(''),
  );
  return (
    `${USAGE}\n${entries.join('\n')}\n` +
    'Suites start PostgreSQL, S3, OpenSearch and HDFS themselves. See test/services/README.md.\n'
  );
}

/** @throws UsageError */
function selectTier(args: readonly string[]): Selection {
  const { tier, list, only, record, ...values } = parseFlags(TIER_FLAGS, args);
  const [, shard = 0, count = 0] = /^(\d{1,3})\/(\d{1,3})$/.exec(values.shard ?? '1/1')?.map(Number) ?? [];
  if (shard < 1 || shard > count)
    throw new UsageError(`--shard ${values.shard}: expected a value such as 2/4.`);
  const steps = selectShard(selectSteps(SUITES, tier), shard, count);
  const coverage = record ? 'record' : 'check';
  if (record && tier !== 'ci') throw new UsageError('--record needs --tier ci.');
  if (only === undefined) return { steps, name: tier, list, coverage };
  const exact = steps.filter((step) => toCommand(step) === only);
  const matching = exact.length > 0 ? exact : steps.filter((step) => toCommand(step).includes(only));
  if (matching.length === 0) throw new UsageError(`--only ${only}: no step matches. --list prints them.`);
  // A run empties its directory, so runs of different steps need different ones.
  return { steps: matching, name: `only-${tier}-${steps.indexOf(matching[0]!) + 1}`, list, coverage };
}

/** @throws UsageError */
async function selectAffected(args: readonly string[]): Promise<Selection> {
  const { since, list } = parseFlags(AFFECTED_FLAGS, args);
  const { listChangedFiles } = await import('../tools/changes/changed-files.ts');
  const { findAffectedFiles } = await import('../tools/changes/affected-files.ts');
  const { readImportGraph } = await import('../tools/import-graph.ts');
  const changed = listChangedFiles(root, since);
  // Every suite imports the client or the broker, so only the imports of test code select a suite.
  const testCode = changed.filter((file) => !/^packages\/[^/]+\/[^/]+\/(?!test-support\/)/.test(file));
  const read = (file: string): string => readFileSync(join(root, file), 'utf8');
  const importers = findAffectedFiles(testCode, readImportGraph(), read);
  return {
    steps: selectAffectedSteps(SUITES, changed, importers),
    name: 'affected',
    list,
    coverage: 'ignore',
  };
}

const toCommand = ({ args }: Step): string => `npm ${args.join(' ')}`;

function selectMeasured({ steps, coverage }: Selection): Step[] {
  if (coverage === 'ignore' || process.env['MOLDAU_COVERAGE'] === 'off') return [];
  const inCi = selectSteps(SUITES, 'ci').map(toCommand);
  return steps.filter(
    (step) =>
      inCi.includes(toCommand(step)) &&
      (coverage === 'record' ? step.suite !== 'check' : step.suite === 'unit'),
  );
}

/** Checks or records the coverage of the steps that have run. Returns false if it has fallen. */
async function useCoverage({ coverage }: Selection, measured: readonly Step[], passed: boolean) {
  const { checkBaseline, updateBaseline, updateSuites } = await import('../tools/coverage/report.ts');
  const suites = new Set(measured.map(({ suite }) => suite));
  if (coverage === 'record') {
    if (suites.delete('unit')) updateBaseline();
    updateSuites([...suites]);
    return true;
  }
  // A shard may lack some of the test files. The workflow then checks the coverage after all shards.
  const hasAllTestFiles = measured.length === selectSteps({ unit: SUITES['unit']! }, 'ci').length;
  return passed && hasAllTestFiles ? checkBaseline() : true;
}

/** Returns the exit status. */
async function runSelection(args: readonly string[]): Promise<number> {
  let selected: Selection;
  try {
    selected = args[0] === '--affected' ? await selectAffected(args.slice(1)) : selectTier(args);
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    process.stderr.write(`${error.message}\n${USAGE}`);
    return 2;
  }
  if (selected.steps.length === 0) {
    print('There is nothing to run.');
    return 0;
  }
  if (selected.list) {
    for (const step of selected.steps) print(`${String(step.seconds).padStart(5)} s  ${toCommand(step)}`);
    return 0;
  }
  // Exiting stops the steps, which have their own process groups.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1));
  const { runSteps } = await import('./tiers/run-steps.ts');
  const measured = selectMeasured(selected);
  const passed = await runSteps(selected.steps, {
    command: ['npm', '--silent'],
    directory: join(root, '.cache', selected.name),
    measurements: new Map(measured.map((step) => [step, new Measurement(step)])),
    timeoutMs: ({ seconds }) => 1000 * Math.max(MIN_TIMEOUT_SECONDS, 3 * seconds),
    print,
  });
  const keepsCoverage = await useCoverage(selected, measured, passed);
  return passed && keepsCoverage ? 0 : 1;
}

const name = process.argv[2];
if (name === undefined || (name.startsWith('--') && process.argv.includes('--help'))) {
  process.stdout.write(listSuites());
} else if (name.startsWith('--')) {
  process.exitCode = await runSelection(process.argv.slice(2));
} else if (Object.hasOwn(SUITES, name)) {
  const program = `${import.meta.dirname}/${SUITES[name]!.program}`;
  process.argv.splice(1, 2, program);
  if (SUITES[name]!.usesRelease) await useReleaseInCi();
  await import(`./${SUITES[name]!.program}`);
  // Node.js 26 once spun forever in Environment::CleanupHandles after a suite had finished. process.exit()
  // skips that teardown. The listener is added once the event loop is empty, so it runs after all others.
  process.once('beforeExit', () => process.once('exit', (code) => process.exit(code)));
} else {
  process.stderr.write(`Unknown suite "${name}". The suites are: ${Object.keys(SUITES).join(', ')}.\n`);
  process.exitCode = 2;
}
