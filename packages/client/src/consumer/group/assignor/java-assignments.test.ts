// Compares the assignors with Java's, using golden cases from test/client/group/java/JavaAssignments.java.
// With differing subscriptions, cooperative-sticky only has to be as balanced as Java's.

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

import { assignorOf } from './assignors.ts';
import type { GroupTopics, MemberSubscription } from './assignor.ts';
import type { TopicPartition } from '../../../record.ts';

interface GoldenCase {
  readonly assignor: 'range' | 'roundrobin' | 'cooperative-sticky';
  /** For each topic, the rack numbers of each partition. */
  readonly topics: Readonly<Record<string, string>>;
  /** Member id, static flag, rack, topics, owned partitions, generation and Java's assignment. */
  readonly members: readonly (readonly [string, 0 | 1, string | null, string, string, number, string])[];
}

const CASES = readFileSync(new URL('java-assignments.golden.jsonl', import.meta.url), 'utf8')
  .trimEnd()
  .split('\n')
  .map((line) => JSON.parse(line) as GoldenCase);

const partitionsFrom = (text: string): TopicPartition[] =>
  text === ''
    ? []
    : text.split(' ').map((name) => {
        const [topic, partition] = name.split('-');
        return { topic: `topic-${topic}`, partition: Number(partition) };
      });

const textOf = (partitions: readonly TopicPartition[]): string =>
  partitions
    .map(({ topic, partition }) => `${topic.slice('topic-'.length)}-${partition}`)
    .toSorted((a, b) => a.localeCompare(b, 'en', { numeric: true }))
    .join(' ');

function topicsOf(golden: GoldenCase): GroupTopics {
  return new Map(
    Object.entries(golden.topics).map(([topic, racks]) => [
      `topic-${topic}`,
      racks.split(',').map((of) => of.split('').map((rack) => `rack-${rack}`)),
    ]),
  );
}

const membersOf = (golden: GoldenCase): MemberSubscription[] =>
  golden.members.map(([memberId, isStatic, rack, topics, owned, generation]) => ({
    memberId,
    groupInstanceId: isStatic === 1 ? `instance-${memberId}` : null,
    topics: topics.split('').map((topic) => `topic-${topic}`),
    owned: partitionsFrom(owned),
    generation,
    userData: null,
    rack,
  }));

const squares = (texts: readonly string[]): number =>
  texts.reduce((sum, text) => sum + partitionsFrom(text).length ** 2, 0);

for (const name of ['range', 'roundrobin', 'cooperative-sticky'] as const) {
  test(`${name} matches the Java assignor`, () => {
    const cases = CASES.filter((golden) => golden.assignor === name);
    assert.ok(cases.length > 10, 'the golden file has cases');
    for (const golden of cases) {
      const members = membersOf(golden);
      const assignment = assignorOf(name).assign(topicsOf(golden), members);
      const ours = golden.members.map(([memberId]) => textOf(assignment.get(memberId)!));
      const javas = golden.members.map((member) => member[6]);
      const alike = new Set(golden.members.map((member) => member[3])).size === 1;
      if (name === 'cooperative-sticky' && !alike) {
        assert.ok(squares(ours) <= squares(javas), `${ours.join(' | ')} is as balanced as ${javas.join(' | ')}`);
      } else {
        assert.deepEqual(ours, javas, JSON.stringify(golden));
      }
    }
  });
}
