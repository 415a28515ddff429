// `npm run suite -- connect-parity`: compares our converters and transforms with Kafka Connect's own classes
// on generated records. See ../README.md.
//
// Invariants: the suite fails on any difference that intended.ts does not explain.

import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { flag } from '../../../harness/flags.ts';
import { print, Suite } from '../../../harness/suite.ts';
import { type Case, generateCases } from './cases.ts';
import { INTENDED } from './intended.ts';
import { findDifferences } from './notation.ts';
import { caseText, comparable, kafkaResults, ourResult, type Result } from './results.ts';

const suite = new Suite('connect-parity', {
  seed: flag.seed(),
  count: flag.integer('cases of each kind', 300),
});

/** The unexplained differences of each converter and transform. */
const failures = new Map<string, string[]>();
const totals = { equal: 0, rejected: 0, intended: 0, failed: 0 };
const reasons = new Map(INTENDED.map(({ reason }) => [reason, 0]));

function compare(test: Case, kafka: Result, ours: Result): keyof typeof totals {
  if (kafka.error !== undefined && ours.error !== undefined) return 'rejected';
  const differences =
    (kafka.error ?? ours.error) === undefined
      ? findDifferences(comparable(test, kafka), comparable(test, ours))
      : [{ path: 'error', kafka: kafka.error, ours: ours.error }];
  if (differences.length === 0) return 'equal';
  const rules = differences.map((each) => INTENDED.find(({ applies }) => applies(each, test)));
  const unexplained = differences.find((_, index) => rules[index] === undefined);
  if (unexplained === undefined) {
    for (const rule of new Set(rules)) reasons.set(rule!.reason, reasons.get(rule!.reason)! + 1);
    return 'intended';
  }
  failures.get(test.className)!.push(`${JSON.stringify(unexplained)}\t${caseText(test)}`);
  return 'failed';
}

/** Returns cases in which both sides read what either side wrote. */
async function compareAll(programs: JavaPrograms, cases: readonly Case[]): Promise<Case[]> {
  const results = await kafkaResults(programs, cases);
  return cases.flatMap((test, index) => {
    const [kafka, ours] = [results[index]!, ourResult(test)];
    const { className, config } = test;
    if (!failures.has(className)) failures.set(className, []);
    totals[compare(test, kafka, ours)]++;
    return [...new Set([kafka.bytes, ours.bytes])].flatMap((bytes) =>
      typeof bytes === 'string' ? { className, config, bytes } : [],
    );
  });
}

await suite.run(async () => {
  const { seed, count } = suite.flags;
  const programs = await JavaPrograms.install('connect-parity', import.meta.dirname);
  await compareAll(programs, await compareAll(programs, generateCases(seed, count)));
  for (const [reason, cases] of reasons) print(`${String(cases).padStart(6)}  ${reason}`);
  const { equal, rejected, intended } = totals;
  print(`${equal} equal, ${rejected} rejected by both, ${intended} with intended differences`);
  for (const [className, violations] of failures) suite.check(className, { violations }, { quiet: true });
});
