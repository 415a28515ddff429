import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseDeclaredTopics } from './declared-topics.ts';

test('parses a map of topics across several documents', () => {
  const text = `
topics:
  orders:
    partitions: 12
    configs: { retention.ms: 60000, cleanup.policy: [compact, delete], segment.ms: null }
  old: { absent: true }
  plain:
---
topics: { second: { replicationFactor: 3 } }
`;
  assert.deepEqual(parseDeclaredTopics(text, 'topics.yaml'), [
    {
      topic: 'orders',
      partitions: 12,
      configs: { 'retention.ms': '60000', 'cleanup.policy': 'compact,delete', 'segment.ms': null },
    },
    { topic: 'old', absent: true },
    { topic: 'plain' },
    { topic: 'second', replicationFactor: 3 },
  ]);
});

test('parses a list of named topics', () => {
  assert.deepEqual(
    parseDeclaredTopics('topics:\n- name: orders\n  partitions: 3\n- name: old\n  absent: true\n', 'f'),
    [
      { topic: 'orders', partitions: 3 },
      { topic: 'old', absent: true },
    ],
  );
});

test('rejects an invalid file and names the invalid field', () => {
  const invalidFiles: readonly (readonly [string, RegExp])[] = [
    ['topics: [a', /topics.yaml is not valid YAML/],
    ['orders: {}', /has no "topics:"/],
    ['topics: [ { nam: a } ]', /entry 1 of "topics:" has no name/],
    ['topics: { a: { partition: 3 } }', /topic a: unknown field "partition". Valid fields: partitions/],
    ['topics: { a: { partitions: 0 } }', /topic a: partitions must be a positive integer/],
    ['topics: { a: { configs: { retention: { ms: 1 } } } }', /configs: retention must be a single value/],
    ['topics: { a: {} }\n---\ntopics: { a: {} }', /declares topic a twice/],
  ];
  for (const [text, expected] of invalidFiles)
    assert.throws(() => parseDeclaredTopics(text, 'topics.yaml'), expected, text);
});
