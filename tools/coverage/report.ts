// Turns the measurements of CI's steps into the report, the check and the two committed files.
// See docs/decisions/measured-coverage.md.
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { print } from '../../test/harness/suite.ts';
import { selectSteps } from '../../test/tiers/tiers.ts';
import { SUITES } from '../../test/suites.ts';
import { countCoverage, findFalls, formatCoverage, writeBaseline } from './baseline.ts';
import { Measurement, type StepCoverage } from './measurement.ts';
import { SuiteCoverage } from './suite-coverage.ts';

const root = join(import.meta.dirname, '..', '..');

/** Prints the coverage of each directory. Returns false if one has fallen, or was not measured. */
export function checkBaseline(): boolean {
  const steps = readSteps('unit');
  if (steps === undefined) return false;
  const coverage = countCoverage(steps);
  print(
    `\nThe functions that the test files call, and the number of the others:\n${formatCoverage(coverage)}`,
  );
  const falls = findFalls(coverage);
  for (const fall of falls) print(`FAILED ${fall}`);
  if (falls.length === 0) print(`The coverage has fallen in none of the ${coverage.size} directories.`);
  else
    print('Add tests. If code has only moved, run "npm run coverage -- --update" and commit the baseline.');
  return falls.length === 0;
}

/** Returns false if the test files were not measured. A failed test only makes the baseline lower. */
export function updateBaseline(): boolean {
  const steps = readSteps('unit');
  if (steps === undefined) return false;
  writeBaseline(countCoverage(steps));
  print('Updated test/coverage/baseline.txt.');
  return true;
}

/** Replaces the directories of each of these suites, if the latest runs of all its steps have passed. */
export function updateSuites(suites: readonly string[]): void {
  const args = ['ls-files', '-z', '--cached', '--others', '--exclude-standard'];
  const files = execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 }).split('\0');
  const coverage = new SuiteCoverage();
  for (const suite of suites) {
    const steps = readSteps(suite);
    if (steps?.every(({ hasPassed }) => hasPassed) === true)
      coverage.set(suite, steps, files.filter(Boolean));
    else print(`The directories of ${suite} stay as they were. Repeat its steps with --record --only TEXT.`);
  }
  coverage.write(Object.keys(SUITES));
  print('Updated test/coverage/suites.txt.');
}

function readSteps(suite: string): StepCoverage[] | undefined {
  const steps = selectSteps({ [suite]: SUITES[suite]! }, 'ci');
  const results = steps.map((step) => new Measurement(step).read());
  if (results.every((result) => result !== undefined)) return results;
  const command = `npm ${steps[results.indexOf(undefined)]!.args.join(' ')}`;
  print(`"${command}" has no measurement in this checkout. Run: .ci/run --record --only '${command}'`);
  return undefined;
}
