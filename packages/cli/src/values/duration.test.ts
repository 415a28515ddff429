import assert from 'node:assert/strict';
import { test } from 'node:test';
import { tryParseDuration, parseDuration } from './duration.ts';

test('parses every unit, combined units and plain milliseconds', () => {
  assert.deepEqual(
    ['0', '1500', '500ms', '30s', '1.5m', '2h', '7d', '1w', '1h30m'].map(tryParseDuration),
    [0, 1500, 500, 30_000, 90_000, 7_200_000, 604_800_000, 604_800_000, 5_400_000],
  );
});

test('rejects invalid durations and gives examples', () => {
  for (const text of ['', 's', '-5s', '5 s', '5x', '1h-3m', '99999999999999999999w']) {
    assert.equal(tryParseDuration(text), undefined, text);
  }
  assert.throws(() => parseDuration('soon'), /500ms, 30s/);
});
