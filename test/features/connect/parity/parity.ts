// Compares our converters and transforms with Kafka Connect's own classes on generated records.
//
// Invariants: the suite fails on any difference that intended.ts does not explain.

import { JavaPrograms } from '../../../robustness/crash/java-programs.ts';
import { print, type Suite } from '../../../harness/suite.ts';
import { type Case, generateCases } from './cases.ts';
import { INTENDED } from './intended.ts';
import { findDifferences } from './notation.ts';
import { caseText, comparable, kafkaResults, ourResult, type Result } from './results.ts';

interface Tally {
  /** The unexplained differences of each converter and transform. */
  readonly failures: Map<string, string[]>;
  /** The number of cases that each rule of intended.ts explains. */
  readonly reasons: Map<string, number>;
  readonly totals: Record<'equal' | 'rejected' | 'intended' | 'failed', number>;
}

export async function checkParity(
  suite: Suite,
  { seed, cases }: { readonly seed: number; readonly cases: number },
): Promise<void> {
  const programs = await JavaPrograms.install('connect-parity', import.meta.dirname);
  const tally: Tally = {
    failures: new Map(),
    reasons: new Map(INTENDED.map(({ reason }) => [reason, 0])),
    totals: { equal: 0, rejected: 0, intended: 0, failed: 0 },
  };
  await compareAll(programs, await compareAll(programs, generateCases(seed, cases), tally), tally);
  for (const [reason, count] of tally.reasons) print(`${String(count).padStart(6)}  ${reason}`);
  const { equal, rejected, intended } = tally.totals;
  print(`${equal} equal, ${rejected} rejected by both, ${intended} with intended differences`);
  for (const [className, violations] of tally.failures)
    suite.check(`parity: ${className}`, { violations }, { replay: { only: 'parity' }, quiet: true });
}

function compare(
  test: Case,
  kafka: Result,
  ours: Result,
  { failures, reasons }: Tally,
): keyof Tally['totals'] {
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
async function compareAll(programs: JavaPrograms, cases: readonly Case[], tally: Tally): Promise<Case[]> {
  const results = await kafkaResults(programs, cases);
  return cases.flatMap((test, index) => {
    const [kafka, ours] = [results[index]!, ourResult(test)];
    const { className, config } = test;
    if (!tally.failures.has(className)) tally.failures.set(className, []);
    tally.totals[compare(test, kafka, ours, tally)]++;
    return [...new Set([kafka.bytes, ours.bytes])].flatMap((bytes) =>
      typeof bytes === 'string' ? { className, config, bytes } : [],
    );
  });
}
