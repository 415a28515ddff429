import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { CHUNK_BYTES, RecordCounter } from './record-counter.ts';

/** Each batch has three offsets, and a read returns four batches. */
function createLog(hasRecords: readonly boolean[]) {
  const batches = hasRecords.map((has, index) => ({
    firstOffset: 3 * index,
    lastOffset: 3 * index + 2,
    records: has ? 3 : 0,
    bytes: CHUNK_BYTES / 4,
  }));
  return async (offset: number) => batches.slice(Math.floor(offset / 3), Math.floor(offset / 3) + 4);
}

test('counts any ranges exactly, whatever it has counted before', () => {
  const log = fc.array(fc.boolean(), { minLength: 30, maxLength: 30 });
  const queries = fc.array(fc.uniqueArray(fc.nat(90)));
  return fc.assert(
    fc.asyncProperty(log, queries, async (hasRecords, allBounds) => {
      const counter = new RecordCounter();
      for (const bounds of allBounds.map((each) => each.toSorted((a, b) => a - b))) {
        const ranges = bounds.flatMap((end, at) =>
          at % 2 === 1 ? { firstOffset: bounds[at - 1]!, lastOffset: end - 1 } : [],
        );
        const offsets = [...Array(90).keys()].filter(
          (offset) =>
            hasRecords[Math.floor(offset / 3)]! &&
            ranges.some((range) => range.firstOffset <= offset && offset <= range.lastOffset),
        );
        assert.deepEqual(await counter.count(ranges, 0, createLog(hasRecords)), {
          records: offsets.length,
          firstOffset: offsets[0],
          isExact: true,
        });
      }
    }),
    { numRuns: 30 },
  );
});

test('reports an upper bound for a large backlog, and continues with the next call', async () => {
  const read = createLog(Array.from({ length: 800 }, (_, index) => index % 2 === 0));
  const counter = new RecordCounter();
  const count = () => counter.count([{ firstOffset: 0, lastOffset: 2399 }], 0, read);
  assert.partialDeepStrictEqual(await count(), { records: 1632, isExact: false });
  assert.partialDeepStrictEqual(await count(), { records: 1200, isExact: true });
});
