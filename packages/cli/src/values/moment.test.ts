import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryParseTime } from './moment.ts';

const NOW = Date.parse('2026-11-24T12:00:00Z');

test('parses ISO 8601, Unix timestamps and relative times', () => {
  assert.equal(tryParseTime('2026-11-24T10:00:00Z', NOW), NOW - 7_200_000);
  assert.equal(tryParseTime('2026-11-24T10:00', NOW), new Date(2026, 10, 24, 10).getTime());
  assert.equal(tryParseTime('2026-11-24', NOW), new Date(2026, 10, 24).getTime());
  assert.equal(tryParseTime('1700000000000', NOW), 1_700_000_000_000);
  assert.equal(tryParseTime('now', NOW), NOW);
  assert.equal(tryParseTime('-90m', NOW), NOW - 5_400_000);
  assert.equal(tryParseTime('now-1d', NOW), NOW - 86_400_000);
});

test('returns undefined for invalid times', () => {
  for (const text of ['', 'yesterday', '2026', '12', '-', '-x', '2026-13-45T00:00']) {
    assert.equal(tryParseTime(text, NOW), undefined, text);
  }
});
