import assert from 'node:assert/strict';
import { it } from 'node:test';
import { decodeEntries, encodeEntries, groupIntoRuns, planMaterialization } from './journal.ts';
import type { CommitRow } from './sequencer.ts';

const KB = 1024;

function row(baseOffset: number, length: number, overrides: Partial<CommitRow> = {}): CommitRow {
  const location = { object: undefined, position: 0 };
  return {
    logId: 7,
    baseOffset,
    nextOffset: baseOffset + 1,
    maxTimestamp: -1,
    length,
    ...location,
    ...overrides,
  };
}

it('journal entries round-trip through encoding', () => {
  const rows = [
    row(2 ** 52, 5, { maxTimestamp: 1.7e12 }),
    row(3, 9, { logId: 2 ** 31 - 1, object: 'b', position: 2 ** 24 }),
  ];
  assert.deepEqual(decodeEntries(encodeEntries(rows, ['a', 'b']), ['a', 'b']), rows);
});

it('combines small commits into rows of at most 256 KB, and exposes a gap through the offset count', () => {
  const entries = [0, 1, 2, 4].map((baseOffset, fencingToken) => ({
    writer: 'w',
    fencingToken,
    rows: [row(baseOffset, 100 * KB)],
    bytes: new Uint8Array(100 * KB).fill(fencingToken),
  }));
  const { heads, rows, inline, positions } = planMaterialization(entries, groupIntoRuns(entries));
  assert.deepEqual(
    rows.map(({ baseOffset, nextOffset, position, length }) => [baseOffset, nextOffset, position, length]),
    [
      [0, 2, 0, 200 * KB],
      [2, 3, 200 * KB, 100 * KB],
      [4, 5, 300 * KB, 100 * KB],
    ],
  );
  assert.deepEqual(heads, [{ logId: 7, baseOffset: 0, nextOffset: 5, length: 400 * KB, offsets: 4 }]);
  assert.deepEqual([inline.length, positions.length], [4, 4]);
});
