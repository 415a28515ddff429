// Compares our converters and transforms with Kafka Connect's own classes on generated records. Kafka's
// results are live or recorded.
//
// Invariants: the suite fails on any difference that intended.ts does not explain.

import assert from 'node:assert/strict';
import { type Ask, Recording } from '../../../compatibility/oracle/recording.ts';
import { print, type Suite } from '../../../harness/suite.ts';
import { type Case, generateCases } from './cases.ts';
import { INTENDED } from './intended.ts';
import { findDifferences } from './notation.ts';
import { askKafka, caseText, comparable, ourResult, type Result } from './results.ts';

/** These keep the recording small. It has every fourth case, except those with a long input. */
const RECORDED = { seed: 1, cases: 60, stride: 4, maxInputChars: 2000 };

const RECORDING = new Recording({
  file: new URL('kafka-results.txt', import.meta.url),
  peer: 'Kafka Connect',
  pin: [new URL('pom.xml', import.meta.url), /<kafka\.version>(.+?)</],
  command: 'npm run suite -- connect --only parity --record',
});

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
  const tally = await compareCases(generateCases(seed, cases), askKafka);
  for (const [reason, count] of tally.reasons) print(`${String(count).padStart(6)}  ${reason}`);
  const { equal, rejected, intended } = tally.totals;
  print(`${equal} equal, ${rejected} rejected by both, ${intended} with intended differences`);
  for (const [className, violations] of tally.failures)
    suite.check(`parity: ${className}`, { violations }, { replay: { only: 'parity' }, quiet: true });
}

export const recordParity = (): Promise<void> => RECORDING.record(askKafka, checkRecordedSample);

export const compareWithRecording = (): Promise<void> => checkRecordedSample(RECORDING.replay);

async function checkRecordedSample(ask: Ask): Promise<void> {
  const { seed, cases, stride, maxInputChars } = RECORDED;
  const sample = generateCases(seed, cases).filter(
    (test, index) => index % stride === 0 && caseText(test).length <= maxInputChars,
  );
  const { failures } = await compareCases(sample, ask);
  assert.deepEqual([...failures.values()].flat(), []);
}

async function compareCases(cases: readonly Case[], ask: Ask): Promise<Tally> {
  const tally: Tally = {
    failures: new Map(),
    reasons: new Map(INTENDED.map(({ reason }) => [reason, 0])),
    totals: { equal: 0, rejected: 0, intended: 0, failed: 0 },
  };
  const reads = await compareAll(ask, cases, tally);
  // Kafka has no recorded result for bytes that we wrote wrongly, and that error would hide the difference.
  if (tally.totals.failed === 0) await compareAll(ask, reads, tally);
  return tally;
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
async function compareAll(ask: Ask, cases: readonly Case[], tally: Tally): Promise<Case[]> {
  const results = await ask(cases.map(caseText));
  return cases.flatMap((test, index) => {
    const [kafka, ours] = [JSON.parse(results[index]!) as Result, ourResult(test)];
    const { className, config } = test;
    if (!tally.failures.has(className)) tally.failures.set(className, []);
    tally.totals[compare(test, kafka, ours, tally)]++;
    return [...new Set([kafka.bytes, ours.bytes])].flatMap((bytes) =>
      typeof bytes === 'string' ? { className, config, bytes } : [],
    );
  });
}
