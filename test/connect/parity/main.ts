// `npm run suite -- connect-parity`: compares our converters and transforms with Kafka Connect's own classes
// on generated records. See ../README.md.
//
// Invariants: the suite fails on any difference that intended.ts does not explain.

import { randomInt } from 'node:crypto';
import { parseArgs } from 'node:util';
import { JavaPrograms } from '../../crash/java-programs.ts';
import { isSkippable } from '../../harness/missing-tool.ts';
import { type Case, generateCases } from './cases.ts';
import { INTENDED } from './intended.ts';
import { findDifferences } from './notation.ts';
import { caseText, comparable, kafkaResults, ourResult, type Result } from './results.ts';

const { values: options } = parseArgs({
  options: {
    seed: { type: 'string', default: String(randomInt(1_000_000)) },
    count: { type: 'string', default: '300' },
    show: { type: 'string', default: '10' },
  },
});
const print = (line: string): void => void process.stdout.write(`${line}\n`);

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
  if (totals.failed < Number(options.show)) print(`FAILED ${JSON.stringify(unexplained)}\t${caseText(test)}`);
  return 'failed';
}

/** Returns cases in which both sides read what either side wrote. */
async function compareAll(programs: JavaPrograms, cases: readonly Case[]): Promise<Case[]> {
  const results = await kafkaResults(programs, cases);
  return cases.flatMap((test, index) => {
    const [kafka, ours] = [results[index]!, ourResult(test)];
    totals[compare(test, kafka, ours)]++;
    const { className, config } = test;
    return [...new Set([kafka.bytes, ours.bytes])].flatMap((bytes) =>
      typeof bytes === 'string' ? { className, config, bytes } : [],
    );
  });
}

try {
  const [seed, count] = [Number(options.seed), Number(options.count)];
  if (!Number.isSafeInteger(seed) || !Number.isSafeInteger(count) || count < 1)
    throw new Error('--seed must be an integer, and --count must be a positive integer.');
  print(`connect-parity: --seed ${seed} --count ${count}`);
  const programs = await JavaPrograms.install('connect-parity', import.meta.dirname);
  await compareAll(programs, await compareAll(programs, generateCases(seed, count)));
  for (const [reason, cases] of reasons) print(`${String(cases).padStart(6)}  ${reason}`);
  const { equal, rejected, intended, failed } = totals;
  print(`${equal} equal, ${rejected} rejected by both, ${intended} with intended differences`);
  print(`${equal + rejected + intended} passed, ${failed} failed, 0 skipped`);
  process.exitCode = failed === 0 ? 0 : 1;
} catch (error) {
  if (!isSkippable(error)) throw error;
  print(`connect-parity: ${(error as Error).message}\n0 passed, 0 failed, 1 skipped`);
}
