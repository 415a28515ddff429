// The expected results of librdkafka's tests: Apache Kafka's results, minus the tests that need features that
// Moldau does not support yet.

/** Kafka's `group.protocol`. `consumer` is KIP-848. */
export type GroupProtocol = 'classic' | 'consumer';

export interface DeferredTest {
  readonly test: string;
  /** The missing feature. */
  readonly needs: string;
  /**
   * Number of subtests before the first that needs the feature. They must pass. If 0, the test does not run.
   */
  readonly subtestsBefore: number;
}

/**
 * The tests that need features that Moldau does not support yet. Remove an entry when its feature is
 * implemented.
 */
const DEFERRED_TESTS: readonly DeferredTest[] = [];

export interface Expectation {
  readonly test: string;
  /** `default`, or `noautocreate` for a broker with automatic topic creation disabled. */
  readonly scenario: string;
  /**
   * `pass`: the test passes on Kafka. `unreliable`: it is skipped, fails or is flaky on Kafka, so its result
   * is only printed.
   */
  readonly kafka: 'pass' | 'unreliable';
  readonly deferred: DeferredTest | undefined;
}

/** An output line of the test runner: `PASS|FAIL|SKIP|TIMEOUT name seconds subtests-passed`. */
export interface TestResult {
  readonly state: string;
  readonly test: string;
  readonly seconds: number;
  readonly subtestsPassed: number;
}

/**
 * @param expectedKafka the content of expected-kafka.txt: `name CLASSIC CONSUMER subtests # note`
 * @param tests the content of tests.txt: `name scenario [known-issue]`
 * @param protocol selects the result column; share group tests run only with `classic`
 * @param deferredTests the tests that need unsupported features
 */
export function parseExpected(
  expectedKafka: string,
  tests: string,
  protocol: GroupProtocol = 'classic',
  deferredTests: readonly DeferredTest[] = DEFERRED_TESTS,
): Expectation[] {
  const scenarios = new Map(
    rows(tests).map(([test = '', scenario = 'default']) => [test, scenario] as const),
  );
  return rows(expectedKafka)
    .map(([test = '', classic, consumer]) => ({ test, kafka: protocol === 'classic' ? classic : consumer }))
    .filter(({ kafka }) => kafka !== NOT_RUN)
    .map(({ test, kafka }) => ({
      test,
      scenario: scenarios.get(test) ?? 'default',
      kafka: kafka === 'PASS' ? 'pass' : 'unreliable',
      deferred: deferredTests.find((deferred) => deferred.test === test),
    }));
}

const NOT_RUN = '-';

function rows(text: string): string[][] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.startsWith('#'))
    .map((line) => line.trim().split(/\s+/));
}

/** Returns undefined if the line is not a result. */
export function parseResult(line: string): TestResult | undefined {
  const [state = '', test = '', seconds, subtestsPassed] = line.split(' ');
  if (!/^(PASS|FAIL|SKIP|TIMEOUT)$/.test(state)) return undefined;
  return { state, test, seconds: Number(seconds), subtestsPassed: Number(subtestsPassed) };
}

/** Whether the test should run. A deferred test runs only if some of its subtests must already pass. */
export function shouldRun({ deferred }: Expectation): boolean {
  return deferred === undefined || deferred.subtestsBefore > 0;
}

/** Whether the test must pass, in full or up to its first deferred subtest. */
export function mustPass(expectation: Expectation): boolean {
  return expectation.kafka === 'pass' && shouldRun(expectation);
}

/** Whether the result meets the expectation. */
export function isMet({ deferred }: Expectation, { state, subtestsPassed }: TestResult): boolean {
  return state === 'PASS' || (deferred !== undefined && subtestsPassed >= deferred.subtestsBefore);
}
