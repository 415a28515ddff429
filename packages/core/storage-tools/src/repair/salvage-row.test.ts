import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  batchBaseOffset,
  batchIsControl,
  batchLastOffset,
  batchProducerId,
  batchRecordCount,
} from '@moldau/protocol/records';
import { bindToObject } from '@moldau/broker/test-support/internals';
import { verifyRow } from '@moldau/broker/cluster-storage';
import { batchAt } from '@moldau/broker/test-support/storage';
import { salvageRow, type UnreadableRow } from './repair-cluster-partition.ts';

const OBJECT = '00000000-0000-0000-0000-000000000001';

/** Three batches of 200 bytes with offsets 10-12, 13-15 and 16-18. */
function storedRow(object: string | undefined): UnreadableRow {
  const buffers = [10, 13, 16].map((offset) => batchAt(offset, { records: 3 }).bytes);
  const bytes = Buffer.concat(
    object === undefined ? buffers : bindToObject(object, [{ partition: 1, buffers }]),
  );
  const row = { baseOffset: 10, nextOffset: 19, maxTimestamp: 5, length: 600, level: 1, object } as const;
  return { partition: 1, row, bytes, leaderEpoch: 0, aborted: [] };
}

function salvage(unreadable: UnreadableRow): { layout: string[]; lost: number[][] } {
  const { batches, lost } = salvageRow(unreadable);
  const bytes = Buffer.concat(batches);
  verifyRow(1, { ...unreadable.row, length: bytes.length, object: undefined, position: 0 }, bytes);
  const kind = (batch: Uint8Array): string => {
    if (batchIsControl(batch, 0)) return `marker of ${batchProducerId(batch, 0)}`;
    return batchRecordCount(batch, 0) === 0 ? 'empty' : 'data';
  };
  return {
    layout: batches.map(
      (batch) => `${batchBaseOffset(batch, 0)}-${batchLastOffset(batch, 0)} ${kind(batch)}`,
    ),
    lost: lost.map(({ firstOffset, lastOffset }) => [firstOffset, lastOffset]),
  };
}

describe('salvageRow', () => {
  it('loses only the corrupt batch, wherever the flipped bit is', () => {
    for (let at = 200; at < 400; at++) {
      const unreadable = storedRow(OBJECT);
      unreadable.bytes[at]! ^= 1;
      const expected = { layout: ['10-12 data', '13-15 empty', '16-18 data'], lost: [[13, 15]] };
      assert.deepEqual(salvage(unreadable), expected, `byte ${at}`);
    }
  });

  it('keeps only the intact prefix of a row that is stored inline', () => {
    const unreadable = storedRow(undefined);
    unreadable.bytes[300]! ^= 1;
    assert.deepEqual(salvage(unreadable), { layout: ['10-12 data', '13-18 empty'], lost: [[13, 18]] });
  });

  it('recreates the abort markers of a missing object', () => {
    const aborted = [{ producerId: 7, firstOffset: 2, lastOffset: 14, lastStableOffset: 15 }];
    assert.deepEqual(salvage({ ...storedRow(OBJECT), bytes: new Uint8Array(), aborted }), {
      layout: ['10-13 empty', '14-14 marker of 7', '15-18 empty'],
      lost: [[10, 18]],
    });
  });
});
