// Compares the result of a test with the list of known differences.
import type { Difference } from './differences.ts';

export interface TestResult {
  /** `package.Class#method(invocation)` */
  readonly test: string;
  /** The stack trace. Empty if the test passed. */
  readonly failure: string;
  /** Whether a broker exited unexpectedly during the test. */
  readonly crashed: boolean;
}

/** `stale`: the test passed although it is listed as a difference. Only `failed` is retried. */
export type Outcome = 'passed' | 'different' | 'failed' | 'stale' | 'crashed';

export const shortName = (test: string): string => test.slice(test.lastIndexOf('.') + 1);

export const methodName = (test: string): string => test.replace(/\(\d+\)$/, '');

export function classify(
  { test, failure, crashed }: TestResult,
  differences: readonly Difference[],
): Outcome {
  if (crashed) return 'crashed';
  const difference = differences.find((entry) => entry.test === shortName(test));
  if (failure === '') return difference === undefined ? 'passed' : 'stale';
  return difference?.failure.test(failure) === true ? 'different' : 'failed';
}
