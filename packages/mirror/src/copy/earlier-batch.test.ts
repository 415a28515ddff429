import assert from 'node:assert/strict';
import { test } from 'node:test';
import { partitionKey } from '@moldau/primitives';
import type { MirroredLog } from '@moldau/protocol/mirror';
import { buildBatch, setBatchBaseOffset } from '@moldau/protocol/records';
import type { Site } from '../site/site.ts';
import { findDifferentBatch } from './earlier-batch.ts';

const AT = { topic: 'state', partition: 0, leader: 0, leaderEpoch: 0 };
const OFFSETS = [0, 1, 2, 3, 4];

const reader = (offsets: readonly number[], value: string) => async (from: number) => {
  const offset = offsets.find((each) => each >= from);
  if (offset === undefined) return undefined;
  const bytes = buildBatch({ records: [{ value: Buffer.from(value), timestamp: 0 }] });
  setBatchBaseOffset(bytes, 0, offset);
  return bytes;
};

test('compares the latest batch that both logs have, whatever each has compacted', async () => {
  const subsets = Array.from({ length: 2 ** OFFSETS.length }, (_, mask) =>
    OFFSETS.filter((offset) => (mask >> offset) % 2 === 1),
  );
  for (const ours of subsets)
    for (const theirs of subsets)
      for (const value of ['same', 'other']) {
        const log = { flush() {}, startOffset: 0, endOffset: 6, readBatch: reader(ours, 'same') };
        const source = {
          offsets: () => new Map([[partitionKey(AT), 0]]),
          readBatch: (_: unknown, offset: number) => reader([...theirs, 6], value)(offset),
        };
        assert.equal(
          await findDifferentBatch(log as unknown as MirroredLog, source as unknown as Site, AT, {}),
          value === 'same' ? undefined : ours.findLast((offset) => theirs.includes(offset)),
        );
      }
});
