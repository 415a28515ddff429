import assert from 'node:assert/strict';
import { test } from 'node:test';
import { formatProgress, type TopicHealth } from './health.ts';

const topic = (fields: Partial<TopicHealth>): TopicHealth => ({
  topic: 'jobs',
  lagMs: 0,
  stalledMs: 0,
  neverCommitted: false,
  ...fields,
});

test("summarizes the worst of a group's topics", () => {
  assert.equal(formatProgress([]), undefined);
  assert.equal(formatProgress([topic({ neverCommitted: true })]), 'up to date');
  assert.equal(formatProgress([topic({}), topic({ lagMs: 5000 })]), '5 s behind');
  assert.equal(formatProgress([topic({ lagMs: 5000, neverCommitted: true })]), 'never committed, 5 s behind');
  assert.equal(
    formatProgress([topic({ lagMs: 720_000, stalledMs: 180_000 }), topic({ lagMs: 5000 })]),
    'stalled for 3 min, 12 min behind',
  );
});
