// The tests to run: those of Apache's test jars that pass against an external Kafka 4.3.1.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export const SUITES = ['clients', 'wire'] as const;
type Suite = (typeof SUITES)[number];

/** The names in tests/LIST.txt, each `package.Class#method(invocation)`. `short` has the smoke tests. */
export function readTests(list: Suite | 'short'): string[] {
  const text = readFileSync(join(import.meta.dirname, 'tests', `${list}.txt`), 'utf8');
  return text.split('\n').filter((line) => line !== '');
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
