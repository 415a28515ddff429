import assert from 'node:assert/strict';
import { it } from 'node:test';

import { decodeEntries, encodeEntries } from './journal.ts';
import type { CommitRow } from './sequencer.ts';
import { runsOf, settlementOf } from './settlement.ts';

const KB = 1024;

function row(baseOffset: number, length: number, more: Partial<CommitRow> = {}): CommitRow {
  const place = { object: undefined, position: 0 };
  return { number: 7, baseOffset, nextOffset: baseOffset + 1, maxTimestamp: -1, length, ...place, ...more };
}

it('journal entries round-trip through encoding', () => {
  const rows = [
    row(2 ** 52, 5, { maxTimestamp: 1.7e12 }),
    row(3, 9, { number: 2 ** 31 - 1, object: 'b', position: 2 ** 24 }),
  ];
  assert.deepEqual(decodeEntries(encodeEntries(rows, ['a', 'b']), ['a', 'b']), rows);
});

it('combines small commits into rows of at most 256 KB, and exposes a gap through the offset count', () => {
  const entries = [0, 1, 2, 4].map((baseOffset, turn) => ({
    writer: 'w',
    turn,
    rows: [row(baseOffset, 100 * KB)],
    bytes: new Uint8Array(100 * KB).fill(turn),
  }));
  const { heads, rows, inline, places } = settlementOf(entries, runsOf(entries));
  assert.deepEqual(
    rows.map(({ baseOffset, nextOffset, position, length }) => [baseOffset, nextOffset, position, length]),
    [
      [0, 2, 0, 200 * KB],
      [2, 3, 200 * KB, 100 * KB],
      [4, 5, 300 * KB, 100 * KB],
    ],
  );
  assert.deepEqual(heads, [{ number: 7, baseOffset: 0, nextOffset: 5, length: 400 * KB, offsets: 4 }]);
  assert.deepEqual([inline.length, places.length], [4, 4]);
});
