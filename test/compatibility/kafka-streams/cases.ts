// The test cases: the input of each Streams application and the output that it must produce despite faults.
import { SeededRandom } from '@moldau/runtime/simulated';
import type { ReadRecord, TopicRecord } from '../../robustness/crash/topic-tool.ts';

export interface StreamsCase {
  /** The first argument of StreamsProgram.java. */
  readonly program: string;
  /** Input topics, named by the suffix after the run's prefix. */
  readonly inputs: readonly { readonly topic: string; readonly records: readonly TopicRecord[] }[];
  readonly output: string;
  readonly outputCount: number;
  /** Returns a description of each error in the output. */
  findViolations(output: readonly ReadRecord[]): string[];
}

const WORDS_PER_LINE = 5;
const VOCABULARY = 300;

/**
 * Word count: emits a word's running count for each occurrence. With exactly-once processing, each word's
 * counts are 1, 2, 3 and so on. A gap means a lost update, and a repeat means a duplicate.
 */
export function wordCount(lines: number, partitions: number, seed: number, now: number): StreamsCase {
  const random = new SeededRandom(seed);
  const expected = new Map<string, number>();
  const records: TopicRecord[] = [];
  for (let line = 0; line < lines; line++) {
    const words = Array.from({ length: WORDS_PER_LINE }, () => {
      // Skew the word frequencies, as in real text.
      const word = `w${random.integer(1 + random.integer(VOCABULARY))}`;
      expected.set(word, (expected.get(word) ?? 0) + 1);
      return word;
    });
    records.push({ partition: line % partitions, timestamp: now, key: String(line), value: words.join(' ') });
  }
  return {
    program: 'word-count',
    inputs: [{ topic: 'lines', records }],
    output: 'counts',
    outputCount: lines * WORDS_PER_LINE,
    findViolations: (output) => checkCounts(output, expected),
  };
}

function checkCounts(output: readonly ReadRecord[], expected: ReadonlyMap<string, number>): string[] {
  const violations: string[] = [];
  const counted = new Map<string, number>();
  for (const { key, value, partition, offset } of output) {
    const next = (counted.get(key) ?? 0) + 1;
    if (Number(value) !== next)
      violations.push(`${key} has the count ${value} at ${partition}:${offset}, expected ${next}`);
    counted.set(key, Number(value));
  }
  for (const [word, count] of expected) {
    const last = counted.get(word) ?? 0;
    if (last !== count) violations.push(`${word} occurred ${count} times, but its last count is ${last}`);
  }
  return violations;
}

/** Must match StreamsProgram.java. */
const WINDOW_MS = 1000;
const KEYS = 50;
/** Timestamp step between the records of one side. It gives each record about two join partners. */
const MS_PER_RECORD = 20;

/**
 * A windowed join of two streams. Every pair with the same key and timestamps at most one second apart must
 * appear once.
 */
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
