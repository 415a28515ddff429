import assert from 'node:assert/strict';
import { test } from 'node:test';
import { buildBatch, openBatch } from '@moldau/protocol/records';
import fc from 'fast-check';
import { LoadedRecords } from './loaded-records.ts';

type Entry = readonly [key: string, value: string | null];

const text = (bytes: Uint8Array | undefined): string | undefined => bytes && Buffer.from(bytes).toString();

/** Returns whether each record was accepted. It then overwrites the batch, as its reader may. */
function addBatch(loaded: LoadedRecords, entries: readonly Entry[]): boolean[] {
  const records = entries.map(([key, value]) => ({
    timestamp: 0,
    key: Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
  }));
  const batch = buildBatch({ records });
  const cursor = openBatch(batch, 0);
  const accepted = entries.map(() => cursor.next() && loaded.add(cursor));
  batch.fill(0);
  return accepted;
}

test('returns the latest accepted value of each key once, and then returns its memory', () => {
  // The last two have the same hash.
  const key = fc.constantFrom('', 'a', 'ab', 'é', 'declinate', 'macallums');
  const batch = fc.array(fc.tuple(key, fc.option(fc.string())), { minLength: 1 });
  fc.assert(
    fc.property(fc.array(batch), fc.array(key), fc.nat(3000), (batches, taken, freeBytes) => {
      const budget = { freeBytes };
      const loaded = new LoadedRecords(budget);
      const accepted = batches.flatMap((entries) => addBatch(loaded, entries));
      assert.ok(budget.freeBytes >= 0);
      const expected = new Map(batches.flat().slice(0, accepted.filter(Boolean).length));
      for (const each of taken) {
        assert.equal(text(loaded.take(each)), expected.get(each) ?? undefined);
        expected.delete(each);
      }
      const rest = [...loaded.takeNext(2), ...loaded.takeNext(Infinity)];
      assert.deepEqual(
        rest.map(([each, value]) => [each, text(value)]),
        [...expected].filter(([, value]) => value !== null),
      );
      assert.equal(budget.freeBytes, freeBytes);
    }),
  );
});
