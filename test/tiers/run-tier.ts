// The commands that run many steps: a tier, or what a change affects. See docs/decisions/test-tiers.md.
//
// Invariants:
// - The gate runs all its steps, whatever the record says.
// - The record is written after each step, so an interrupted run loses only the steps that were running.
import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listChangedFiles, listFiles } from '../../tools/changes/changed-files.ts';
import { MEASURED_TIERS, Measurement } from '../../tools/coverage/measurement.ts';
import { checkBaseline } from '../../tools/coverage/report.ts';
import { readImportGraph } from '../../tools/import-graph.ts';
import { flag, parseFlags, UsageError } from '../harness/flags.ts';
import { print, quote } from '../harness/suite.ts';
import { SUITES } from '../suites.ts';
import { RunReport } from './run-report.ts';
import { runSteps } from './run-steps.ts';
import { StepInputs } from './step-inputs.ts';
import { runStepProcess } from './step-process.ts';
import { RECORD_FILE, StepRecord } from './step-record.ts';
import { selectShard, selectSteps, selectWithin, type Step, TIERS } from './tiers.ts';

const root = join(import.meta.dirname, '..', '..');

/** The gate spends this on the wide steps whose own files have changed. Two run at once. */
const CHANGED_STEPS_SECONDS = 300;
/** It only ends a step that hangs. A long run may print nothing for its whole duration. */
const MIN_SILENCE_SECONDS = 2400;

const LIST_FLAG = flag.boolean('prints the steps instead of running them');
const TIER_FLAGS = {
  tier: flag.choice('the tier', TIERS),
  shard: flag.text('the part of the tier to run', 'INDEX/COUNT'),
  only: flag.texts('runs the step with this command, or else those whose command contains this text'),
  again: flag.boolean('also runs the steps of the wide tier that have passed'),
  list: LIST_FLAG,
};
const AFFECTED_FLAGS = {
  since: flag.text('the branch or commit to compare with (default: origin/main, or else main)', 'REVISION'),
  list: LIST_FLAG,
};

const RECORDED_STEPS = selectSteps(SUITES, 'wide');
const inputs = new StepInputs(SUITES, {
  files: listFiles(root).filter((file) => file !== RECORD_FILE),
  graph: readImportGraph(),
  read: (file) => readFileSync(join(root, file)),
});

/**
 * Runs the steps that the flags select, and returns whether they have passed.
 * @throws UsageError
 */
export async function runTier(args: readonly string[]): Promise<boolean> {
  const { tier, list, only, again, shard: part = '1/1' } = parseFlags(TIER_FLAGS, args);
  const [, shard = 0, count = 0] = /^(\d{1,3})\/(\d{1,3})$/.exec(part)?.map(Number) ?? [];
  if (shard < 1 || shard > count) throw new UsageError(`--shard ${part}: expected a value such as 2/4.`);
  const record = readRecord();
  let steps = selectSteps(SUITES, tier);
  let name: string = tier;
  if (only.length > 0) {
    const named = only.flatMap((text) => findSteps(steps, text));
    const matching = steps.filter((step) => named.includes(step));
    // A run empties its directory, so runs of different steps need different ones.
    name = `only-${tier}-${steps.indexOf(matching[0]!) + 1}`;
    steps = matching;
  } else if (tier === 'ci') {
    steps = [...steps, ...selectChangedSteps(record)].sort((a, b) => b.seconds - a.seconds);
  }
  steps = selectShard(steps, shard, count);
  if (tier === 'wide' && !again) {
    const remaining = steps.filter((step) => !record.hasPassed(step.command, inputs.fingerprint(step)));
    print(`${steps.length - remaining.length} of ${steps.length} steps have passed with today's files.`);
    steps = remaining;
  }
  return await run(steps, name, list);
}

/**
 * Runs the static checks, the test files that a change can affect, and the suites whose own files it changes.
 * @throws UsageError
 */
export async function runAffected(args: readonly string[]): Promise<boolean> {
  const { since, list } = parseFlags(AFFECTED_FLAGS, args);
  const changed = listChangedFiles(root, since).filter((file) => file !== RECORD_FILE);
  if (changed.length === 0) return await run([], 'affected', list);
  const command = `npm test -- --affected-by ${changed.map(quote).join(' ')}`;
  const suites = RECORDED_STEPS.filter(
    (step) =>
      step.suite === 'check' ||
      (step.suite !== 'unit' && inputs.ownFiles(step).some((file) => changed.includes(file))),
  );
  return await run(
    [{ suite: 'affected', tier: 'ci', command, seconds: 150, installs: [] }, ...suites],
    'affected',
    list,
  );
}

function selectChangedSteps(record: StepRecord): Step[] {
  const changed = RECORDED_STEPS.filter(
    (step) => step.tier === 'wide' && !record.hasPassedOwnFiles(step.command, inputs.fingerprint(step)),
  );
  const selected = selectWithin(changed, CHANGED_STEPS_SECONDS);
  const left = new Set(changed.filter((step) => !selected.includes(step)).map(({ suite }) => suite));
  if (left.size > 0)
    print(`Also changed: ${[...left].join(', ')}. Run these suites with: .ci/run --tier wide`);
  return selected;
}

/** @param name the directory in .cache that receives the logs */
async function run(steps: readonly Step[], name: string, onlyLists: boolean): Promise<boolean> {
  if (steps.length === 0) print('There is nothing to run.');
  if (onlyLists)
    for (const { seconds, command } of steps) print(`${String(seconds).padStart(5)} s  ${command}`);
  if (steps.length === 0 || onlyLists) return true;
  // Exiting stops the steps, which have their own process groups.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.once(signal, () => process.exit(1));
  const commands = RECORDED_STEPS.map(({ command }) => command);
  // A file that changes during the run must not count as tested.
  const fingerprints = new Map(
    steps.filter(({ command }) => commands.includes(command)).map((step) => [step, inputs.fingerprint(step)]),
  );
  const measured = steps.filter(
    ({ suite, tier }) =>
      suite === 'unit' && MEASURED_TIERS.includes(tier) && process.env['MOLDAU_COVERAGE'] !== 'off',
  );
  const measurements = new Map(measured.map((step) => [step, new Measurement(step.tier)]));
  const measuring = new Map(Array.from(measurements, ([step, measurement]) => [step, measurement.start()]));
  const report = new RunReport(join(root, '.cache', name), print);
  await runSteps(steps, {
    install: createInstallStep(steps),
    async run(step, command, yields) {
      const result = await runStepProcess(command, {
        path: report.start(step.suite, command),
        // The table does not say what a selection of test files needs, so these install it themselves.
        env: { ...measuring.get(step), ...(step.suite in SUITES && { MOLDAU_INSTALLED: 'true' }) },
        maxSilenceMs: 1000 * Math.max(MIN_SILENCE_SECONDS, 3 * step.seconds),
        yields,
      });
      report.end(result);
      return result;
    },
    onOutcome(outcome) {
      const { step, hasPassed, repeats } = outcome;
      measurements.get(step)?.finish();
      // Another run in this checkout may have added its results.
      const record = readRecord();
      record.retain(commands);
      if (fingerprints.has(step)) record.setResult(step.command, fingerprints.get(step)!, hasPassed);
      report.add(
        outcome,
        repeats.map(({ command }) => command).filter((command) => !record.addRepeat(command)),
      );
      writeRecord(record);
    },
  });
  // A shard may lack some of the test files. The workflow then checks the coverage after all shards.
  return report.finish() && (measured.length < MEASURED_TIERS.length || checkBaseline());
}

function createInstallStep(steps: readonly Step[]): Step | undefined {
  const names = new Set(steps.flatMap(({ installs }) => installs));
  if (names.size === 0) return undefined;
  const command = `npm run install:tools -- ${[...names].join(' ')}`;
  return { suite: 'install', tier: 'ci', command, seconds: 0, installs: [] };
}

function readRecord(): StepRecord {
  const file = join(root, RECORD_FILE);
  return new StepRecord(existsSync(file) ? readFileSync(file, 'utf8') : '');
}

function writeRecord(record: StepRecord): void {
  const draft = join(root, '.cache', `record-${process.pid}.txt`);
  writeFileSync(draft, record.toString());
  renameSync(draft, join(root, RECORD_FILE));
}

function findSteps(steps: readonly Step[], text: string): Step[] {
  const exact = steps.filter(({ command }) => command === text);
  const matching = exact.length > 0 ? exact : steps.filter(({ command }) => command.includes(text));
  if (matching.length === 0) throw new UsageError(`--only ${text}: no step matches. --list prints them.`);
  return matching;
}
