import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseStartPosition, resolveStartOffset } from './start-position.ts';

const NOW = 1_764_000_000_000;

test('parses keywords, offsets and times', () => {
  assert.deepEqual(parseStartPosition('earliest', NOW), { at: 'earliest' });
  assert.deepEqual(parseStartPosition('100', NOW), { at: 'offset', offset: 100 });
  assert.deepEqual(parseStartPosition('offset:17640000000000', NOW), {
    at: 'offset',
    offset: 17_640_000_000_000,
  });
  assert.deepEqual(parseStartPosition('1764000000000', NOW), { at: 'time', time: NOW });
  assert.deepEqual(parseStartPosition('-5m', NOW), { at: 'time', time: NOW - 300_000 });
  assert.throws(() => parseStartPosition('first', NOW), /not a valid start position/);
});

test("clamps the start offset to the partition's range", () => {
  const ends = { start: 10, end: 20, fromTime: undefined };
  assert.equal(resolveStartOffset({ at: 'earliest' }, ends), 10);
  assert.equal(resolveStartOffset({ at: 'latest' }, ends), 20);
  assert.deepEqual(
    [5, 15, 50].map((offset) => resolveStartOffset({ at: 'offset', offset }, ends)),
    [10, 15, 20],
  );
  assert.equal(resolveStartOffset({ at: 'time', time: 1 }, { ...ends, fromTime: 12 }), 12);
  assert.equal(resolveStartOffset({ at: 'time', time: 1 }, { ...ends, fromTime: -1 }), 20);
});
