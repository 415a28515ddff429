// A windowed join of two streams. Every pair with the same key and timestamps at most one second apart must
// appear once.
import { SeededRandom } from '@moldau/runtime/simulated/seeded-random.ts';
import type { ReadRecord, TopicRecord } from '../crash/topic-tool.ts';
import type { StreamsCase } from './streams-case.ts';

/** Must match StreamsProgram.java. */
const WINDOW_MS = 1000;
const KEYS = 50;
/** Timestamp step between the records of one side. It gives each record about two join partners. */
const MS_PER_RECORD = 20;

export function windowedJoin(records: number, partitions: number, seed: number, now: number): StreamsCase {
  const random = new SeededRandom(seed);
  const side = (name: string): TopicRecord[] =>
    Array.from({ length: records }, (_, index) => {
      const key = random.integer(KEYS);
      // Slightly out of timestamp order.
      const timestamp = now + index * MS_PER_RECORD + random.integer(5 * MS_PER_RECORD);
      return { partition: key % partitions, timestamp, key: `k${key}`, value: `${name}${index}` };
    });
  const [left, right] = [side('l'), side('r')];
  const expected = expectedPairs(left, right);
  return {
    program: 'join',
    inputs: [
      { topic: 'left', records: left },
      { topic: 'right', records: right },
    ],
    output: 'pairs',
    outputCount: expected.size,
    findViolations: (output) => checkPairs(output, expected),
  };
}

function expectedPairs(left: readonly TopicRecord[], right: readonly TopicRecord[]): Set<string> {
  const byKey = Map.groupBy(right, ({ key }) => key);
  const pairs = new Set<string>();
  for (const one of left) {
    for (const other of byKey.get(one.key) ?? []) {
      if (Math.abs(one.timestamp - other.timestamp) <= WINDOW_MS) pairs.add(`${one.value}|${other.value}`);
    }
  }
  return pairs;
}

function checkPairs(output: readonly ReadRecord[], expected: ReadonlySet<string>): string[] {
  const violations: string[] = [];
  const found = new Set<string>();
  for (const { value, partition, offset } of output) {
    if (found.has(value)) violations.push(`the pair ${value} is duplicated at ${partition}:${offset}`);
    else if (!expected.has(value)) violations.push(`${value} at ${partition}:${offset} is not a valid pair`);
    found.add(value);
  }
  for (const pair of expected) if (!found.has(pair)) violations.push(`the pair ${pair} is missing`);
  return violations;
}
