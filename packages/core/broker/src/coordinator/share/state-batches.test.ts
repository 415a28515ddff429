import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { combineBatches, type StateBatch } from './state-batches.ts';

test('combineBatches matches a per-record model', () => {
  const batch = fc
    .record({
      firstOffset: fc.nat(30),
      length: fc.integer({ min: 1, max: 9 }),
      deliveryState: fc.constantFrom(0, 2, 4),
      deliveryCount: fc.nat(2),
    })
    .map(({ length, ...rest }): StateBatch => ({ ...rest, lastOffset: rest.firstOffset + length - 1 }));
  const writes = fc.array(fc.record({ batches: fc.array(batch, { maxLength: 4 }), ahead: fc.nat(6) }), {
    maxLength: 6,
  });
  fc.assert(
    fc.property(writes, (all) => {
      let stored: readonly StateBatch[] = [];
      let start = 0;
      const records = new Map<number, string>();
      for (const { batches, ahead } of all) {
        start += ahead;
        stored = combineBatches(stored, batches, start);
        for (const { firstOffset, lastOffset, deliveryState, deliveryCount } of batches)
          for (let offset = firstOffset; offset <= lastOffset; offset++)
            records.set(offset, `${deliveryState} ${deliveryCount}`);
        for (const offset of records.keys()) if (offset < start) records.delete(offset);
      }
      const actual = stored.flatMap(({ firstOffset, lastOffset, deliveryState, deliveryCount }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => [
          firstOffset + i,
          `${deliveryState} ${deliveryCount}`,
        ]),
      );
      assert.deepEqual(
        actual,
        [...records].toSorted(([a], [b]) => a - b),
      );
      for (const [at, { firstOffset, deliveryState, deliveryCount }] of stored.entries()) {
        const before = stored[at - 1];
        const isSameState = before?.deliveryState === deliveryState && before.deliveryCount === deliveryCount;
        assert.ok(
          !isSameState || before.lastOffset + 1 < firstOffset,
          'adjacent batches with the same state are coalesced',
        );
      }
    }),
  );
});

test('combining many batches does not take quadratic time', () => {
  let accesses = 0;
  const batches = Array.from({ length: 1000 }, (_, i) => ({
    get firstOffset() {
      accesses++;
      return 2 * i;
    },
    lastOffset: 2 * i,
    deliveryState: 2,
    deliveryCount: 1,
  }));
  const [first, ...later] = batches;
  const repeated = Array.from({ length: 1000 }, () => first!);
  assert.equal(combineBatches(later, repeated, 0).length, 1000);
  assert.ok(accesses < 100_000, String(accesses));
});
