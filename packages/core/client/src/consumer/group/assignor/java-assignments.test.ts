// Compares the assignors with Java's, using golden cases from
// test/features/client/group/java/JavaAssignments.java. With differing subscriptions, cooperative-sticky only
// has to be as balanced as Java's.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { resolveAssignor } from './assignors.ts';
import type { GroupTopics, MemberSubscription } from './assignor.ts';
import type { TopicPartition } from '../../../record.ts';

interface GoldenCase {
  readonly assignor: 'range' | 'roundrobin' | 'cooperative-sticky';
  /** For each topic, the rack numbers of each partition. */
  readonly topics: Readonly<Record<string, string>>;
  /** Member id, static flag, rack, topics, owned partitions, generation and Java's assignment. */
  readonly members: readonly (readonly [string, 0 | 1, string | null, string, string, number, string])[];
}

const CASES = readFileSync(
  new URL('../../../../test-support/golden/java-assignments.golden.jsonl', import.meta.url),
  'utf8',
)
  .trimEnd()
  .split('\n')
  .map((line) => JSON.parse(line) as GoldenCase);

const parsePartitions = (text: string): TopicPartition[] =>
  text === ''
    ? []
    : text.split(' ').map((name) => {
        const [topic, partition] = name.split('-');
        return { topic: `topic-${topic}`, partition: Number(partition) };
      });

const formatPartitions = (partitions: readonly TopicPartition[]): string =>
  partitions
    .map(({ topic, partition }) => `${topic.slice('topic-'.length)}-${partition}`)
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .join(' ');

function parseTopics(golden: GoldenCase): GroupTopics {
  return new Map(
    Object.entries(golden.topics).map(([topic, racks]) => [
      `topic-${topic}`,
      racks.split(',').map((digits) => digits.split('').map((rack) => `rack-${rack}`)),
    ]),
  );
}

const parseMembers = (golden: GoldenCase): MemberSubscription[] =>
  golden.members.map(([memberId, isStatic, rack, topics, owned, generation]) => ({
    memberId,
    groupInstanceId: isStatic === 1 ? `instance-${memberId}` : null,
    topics: topics.split('').map((topic) => `topic-${topic}`),
    owned: parsePartitions(owned),
    generation,
    userData: null,
    rack,
  }));

const sumOfSquares = (texts: readonly string[]): number =>
  texts.reduce((sum, text) => sum + parsePartitions(text).length ** 2, 0);

for (const name of ['range', 'roundrobin', 'cooperative-sticky'] as const) {
  test(`${name} matches the Java assignor`, () => {
    const cases = CASES.filter((golden) => golden.assignor === name);
    assert.ok(cases.length > 10, 'the golden file has cases');
    for (const golden of cases) {
      const members = parseMembers(golden);
      const assignment = resolveAssignor(name).assign(parseTopics(golden), members);
      const actual = golden.members.map(([memberId]) => formatPartitions(assignment.get(memberId)!));
      const expected = golden.members.map((member) => member[6]);
      const sameSubscriptions = new Set(golden.members.map((member) => member[3])).size === 1;
      if (name === 'cooperative-sticky' && !sameSubscriptions) {
        assert.ok(
          sumOfSquares(actual) <= sumOfSquares(expected),
          `${actual.join(' | ')} is as balanced as ${expected.join(' | ')}`,
        );
      } else {
        assert.deepEqual(actual, expected, JSON.stringify(golden));
      }
    }
  });
}
