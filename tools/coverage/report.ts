// Turns the measurements of the gate's test files into the report, the check and the committed baseline.
// See docs/decisions/measured-coverage.md.
import { print } from '../../test/harness/suite.ts';
import { countCoverage, findFalls, formatCoverage, writeBaseline } from './baseline.ts';
import { type CalledFunctions, MEASURED_TIERS, Measurement } from './measurement.ts';

/** Prints the coverage of each directory. Returns false if one has fallen, or was not measured. */
export function checkBaseline(): boolean {
  const steps = readSteps();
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
  const steps = readSteps();
  if (steps === undefined) return false;
  writeBaseline(countCoverage(steps));
  print('Updated test/coverage/baseline.txt.');
  return true;
}

function readSteps(): CalledFunctions[] | undefined {
  const results = MEASURED_TIERS.map((tier) => new Measurement(tier).read());
  if (results.every((result) => result !== undefined)) return results;
  print("The test files have no measurement in this checkout. Run: .ci/run --only 'npm test'");
  return undefined;
}
