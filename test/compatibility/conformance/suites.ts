// The tests to run: those of Apache's test jars that pass against an external Kafka 4.3.1.
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DIFFERENCES } from './differences.ts';
import { methodName, shortName } from './outcome.ts';

export const SUITES = ['clients', 'wire'] as const;
type Suite = (typeof SUITES)[number];

/** The names in tests/LIST.txt, each `package.Class#method(invocation)`. `short` has the smoke tests. */
export function readTests(list: Suite | 'short'): string[] {
  const text = readFileSync(join(import.meta.dirname, 'tests', `${list}.txt`), 'utf8');
  return text.split('\n').filter((line) => line !== '');
}

/** A slice takes about as long as the smoke tests. */
export const SLICES = 31;

/** Tests that no slice includes. Only a full run has them. */
const NOT_IN_SLICES: readonly RegExp[] = [
  // These have needed retries.
  /CloseOnBrokerShutdown|ComplexShareConsumer/,
  // These depend on short timeouts, on elapsed time or on a race, so a busy machine can fail them.
  /Timeout|Expir|MaxPollInterval|DelayedRebalance|Concurrent|Restart|WhileDeletion/,
  /ConsumerCloseTest|ConsumerBounceTest|ConsumerProtocolMigrationTest|InvalidRecordStateException/,
  /ShareGroupHeartbeatRequestTest#test(GroupCoordinatorChange|MemberLeavingAndRejoining)/,
  // Each of these would take a third of a slice's time or more.
  /ThrottledDelivery|MultipleBrokers|FromDifferentGroups|WithTwoMembers|GroupSequentialConsumption|MaxSizeConfig/,
];

/**
 * Returns the smoke tests, and every SLICES-th of the other methods. A slice therefore spans many classes.
 * Known differences are left out. The invocations of a method stay together, because a JVM runs them all.
 */
export function selectSlice(number: number): string[] {
  const smoke = readTests('short');
  const methods = [...Map.groupBy(SUITES.flatMap(readTests), methodName).values()];
  const isExcluded = (test: string): boolean =>
    smoke.includes(test) ||
    NOT_IN_SLICES.some((pattern) => pattern.test(test)) ||
    DIFFERENCES.some((difference) => difference.test === shortName(test));
  const eligible = methods.filter((tests) => !tests.some(isExcluded));
  return [...smoke, ...eligible.filter((_, index) => index % SLICES === number % SLICES).flat()];
}

/** `commit` gives a number that differs between commits, but not between checkouts. It is 0 without Git. */
export function parseSlice(text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  if (text !== 'commit') throw new Error(`${text}: expected a number or "commit"`);
  const options = { cwd: import.meta.dirname, encoding: 'utf8' } as const;
  const { status, stdout } = spawnSync('git', ['rev-parse', 'HEAD^{tree}'], options);
  return status === 0 ? Number.parseInt(stdout.slice(0, 4), 16) : 0;
}

/**
 * Some tests assume that several requests complete within the default assignment interval of one second.
 * A longer interval removes that race on a busy machine. The tests expect the same responses either way.
 */
const EXTRA_CONFIGS: readonly (readonly [test: RegExp, config: string])[] = [
  [
    /#test(OnlineMigrationWith\w+AssignmentStrategy|DowngradeMigrationPolicy)/,
    'group.consumer.assignment.interval.ms=15000',
  ],
  [
    /ShareGroupHeartbeatRequestTest#test(GroupCoordinatorChange|MemberLeavingAndRejoining)/,
    'group.share.assignment.interval.ms=8000',
  ],
];

/** Broker configs that the runner adds for a test, each `key=value`. */
export const extraConfigs = (test: string): string[] =>
  EXTRA_CONFIGS.filter(([pattern]) => pattern.test(test)).map(([, config]) => config);
