import assert from 'node:assert/strict';
import { test } from 'node:test';
import { findLastRecordOffsets, type ReadOffsets } from './last-records.ts';

/** Simulates partitions that have records at exactly these offsets. */
function createReader(...records: readonly (readonly number[])[]): { read: ReadOffsets; readCount: number } {
  const source = {
    readCount: 0,
    read: async (ranges: Parameters<ReadOffsets>[0], count: number) => {
      source.readCount++;
      return ranges.map(({ partition, start, end }) =>
        records[partition]!.filter((offset) => offset >= start && offset < end).slice(-count),
      );
    },
  };
  return source;
}

const partition = (number: number, start: number, end: number) => ({
  topic: 't',
  partition: number,
  start,
  end,
});

test('does not count transaction markers or compaction gaps as records', async () => {
  const { read } = createReader([0, 1, 2, 3, 5], [0, 40, 41, 90], [7]);
  const partitions = [partition(0, 0, 9), partition(1, 0, 100), partition(2, 5, 8)];
  assert.deepEqual(await findLastRecordOffsets(partitions, 3, read), [2, 40, 5]);
});

test('needs one read for a partition without gaps and none for an empty partition', async () => {
  const source = createReader([0, 1, 2, 3, 4, 5], []);
  assert.deepEqual(
    await findLastRecordOffsets([partition(0, 0, 6), partition(1, 9, 9)], 2, source.read),
    [4, 9],
  );
  assert.equal(source.readCount, 1);
});
