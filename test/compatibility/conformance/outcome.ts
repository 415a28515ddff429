// Compares the result of a test with the list of known differences, and decides whether it may be repeated.
import type { Difference } from './differences.ts';

export interface TestResult {
  /** `package.Class#method(invocation)` */
  readonly test: string;
  /** The stack trace. Empty if the test passed. */
  readonly failure: string;
  /** Whether a broker exited unexpectedly during the test. */
  readonly crashed: boolean;
}

/** `stale`: the test passed although it is listed as a difference. */
export type Outcome = 'passed' | 'different' | 'failed' | 'stale' | 'crashed';

/**
 * The start of the stack trace if a client's request has timed out, or a broker did not become ready. JUnit's
 * own TimeoutException and "Condition not met" do not count, because such a test may wait for a lost record.
 */
const TIMEOUT =
  /^(?:(?:java\.util\.concurrent\.ExecutionException: )?org\.apache\.kafka\.common\.errors\.TimeoutException|java\.lang\.IllegalStateException: (?:create|start) failed: TimeoutError)\b/;

/** The failures that a race in Apache's client or test causes, with any broker. */
const RACES: readonly Difference[] = [
  'ExplicitAcknowledgementAsync',
  'ExplicitAcknowledgementSync',
  'ImplicitAcknowledgement',
].map((variant) => ({
  test: `ShareConsumerTest#testLeaderRestartWithoutLeadershipChange${variant}(1)`,
  failure: /UnknownServerException/,
  reason: 'The client is still in its reconnect backoff. See `restart` in test-brokers.ts.',
}));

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

/** Whether the failure is a timeout or a known race, and so cannot mean lost or wrong data. */
export function isRepeatable({ test, failure }: Pick<TestResult, 'test' | 'failure'>): boolean {
  return (
    TIMEOUT.test(failure) || RACES.some((race) => race.test === shortName(test) && race.failure.test(failure))
  );
}
