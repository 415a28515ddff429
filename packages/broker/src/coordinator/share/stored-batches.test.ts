import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { layOver, type StoredBatch } from './stored-batches.ts';

test('combineBatches matches a per-record model', () => {
  const batch = fc
    .record({
      firstOffset: fc.nat(30),
      length: fc.integer({ min: 1, max: 9 }),
      deliveryState: fc.constantFrom(0, 2, 4),
      deliveryCount: fc.nat(2),
    })
    .map(({ length, ...rest }): StoredBatch => ({ ...rest, lastOffset: rest.firstOffset + length - 1 }));
  const writes = fc.array(fc.record({ batches: fc.array(batch, { maxLength: 4 }), ahead: fc.nat(6) }), {
    maxLength: 6,
  });
  fc.assert(
    fc.property(writes, (all) => {
      let known: readonly StoredBatch[] = [];
      let start = 0;
      const records = new Map<number, string>();
      for (const { batches, ahead } of all) {
        start += ahead;
        known = layOver(known, batches, start);
        for (const { firstOffset, lastOffset, deliveryState, deliveryCount } of batches)
          for (let offset = firstOffset; offset <= lastOffset; offset++)
            records.set(offset, `${deliveryState} ${deliveryCount}`);
        for (const offset of records.keys()) if (offset < start) records.delete(offset);
      }
      const told = known.flatMap(({ firstOffset, lastOffset, deliveryState, deliveryCount }) =>
        Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => [
          firstOffset + i,
          `${deliveryState} ${deliveryCount}`,
        ]),
      );
      assert.deepEqual(
        told,
        [...records].toSorted(([one], [other]) => one - other),
      );
      for (const [at, { firstOffset, deliveryState, deliveryCount }] of known.entries()) {
        const before = known[at - 1];
        const alike = before?.deliveryState === deliveryState && before.deliveryCount === deliveryCount;
        assert.ok(!alike || before.lastOffset + 1 < firstOffset, 'adjacent batches with the same state are coalesced');
      }
    }),
  );
});

test('combining many batches does not take quadratic time', () => {
  let looks = 0;
  const batches = Array.from({ length: 1000 }, (_, i) => ({
    get firstOffset() {
      looks++;
      return 2 * i;
    },
    lastOffset: 2 * i,
    deliveryState: 2,
    deliveryCount: 1,
  }));
  const [first, ...later] = batches;
  const repeated = Array.from({ length: 1000 }, () => first!);
  assert.equal(layOver(later, repeated, 0).length, 1000);
  assert.ok(looks < 100_000, String(looks));
});
