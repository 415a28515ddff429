import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyComparison, type Side } from './key-comparison.ts';

const record = (offset: number, producerId?: number, isTombstone = false) => ({
  key: 'k',
  offset,
  timestamp: 1,
  isTombstone,
  producerId,
});

test('keeps the latest committed version and one for each open transaction', () => {
  const keys = new KeyComparison(true);
  const add = (offset: number, producerId?: number): number => {
    keys.addRecord('target', record(offset, producerId));
    return keys.size;
  };
  assert.deepEqual([add(0), add(1), add(2, 7), add(3, 7), add(4, 8)], [1, 1, 3, 3, 5]);
  keys.addMarker(['target'], 8, 'abort');
  assert.deepEqual([keys.findOffset('target'), keys.findOffset('source')], [3, undefined]);
  keys.addMarker(['target'], 7, 'commit');
  assert.equal(add(5, 7), 3);
});

test('forgets a key only if its transactions have the same state in both logs', () => {
  const keys = new KeyComparison(true);
  const isForgottenAfter = (sides: Side[]): boolean => {
    keys.addMarker(sides, 7, 'commit');
    keys.forgetIfEqual('k');
    return keys.isEmpty;
  };
  for (const side of ['target', 'source'] as const) keys.addRecord(side, record(0, 7));
  keys.addMarker(['target', 'source'], 9, 'commit');
  assert.equal(keys.hasUnmatchedMarker, false);
  assert.deepEqual([isForgottenAfter(['target']), isForgottenAfter(['source'])], [false, true]);
  assert.deepEqual([keys.size, keys.hasUnmatchedMarker], [0, true]);
});

test('a committed tombstone equals no record only if the whole logs are compared', () => {
  for (const [isWhole, producerId, isEqual] of [
    [true, undefined, true],
    [false, undefined, false],
    [true, 7, false],
  ] as const) {
    const keys = new KeyComparison(isWhole);
    keys.addRecord('source', record(0, producerId, true));
    keys.forgetIfEqual('k');
    assert.equal(keys.isEmpty, isEqual);
  }
});
