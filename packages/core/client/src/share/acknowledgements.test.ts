import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { ACKNOWLEDGE_TYPES, Acknowledgements, type AcknowledgeType } from './acknowledgements.ts';

test('merges consecutive offsets into one batch and collapses equal types', () => {
  const all = new Acknowledgements();
  for (const offset of [6, 5, 9]) all.add(offset, 'accept');
  all.add(7, 'gap');
  all.add(8, 'release');
  all.add(20, 'accept');
  all.add(21, 'accept');
  assert.deepEqual(all.batches(), [
    { firstOffset: 5, lastOffset: 9, acknowledgeTypes: [1, 1, 0, 2, 1] },
    { firstOffset: 20, lastOffset: 21, acknowledgeTypes: [1] },
  ]);
});

test('keeps the last acknowledgement of an offset', () => {
  const all = new Acknowledgements();
  all.add(1, 'renew');
  assert.equal(all.hasRenewals, true);
  all.add(1, 'accept');
  assert.equal(all.hasRenewals, false);
  assert.deepEqual(all.batches(), [{ firstOffset: 1, lastOffset: 1, acknowledgeTypes: [1] }]);
});

test('encodes exactly the added acknowledgements', () => {
  const kinds = Object.keys(ACKNOWLEDGE_TYPES) as AcknowledgeType[];
  fc.assert(
    fc.property(fc.dictionary(fc.nat(40).map(String), fc.constantFrom(...kinds)), (added) => {
      const all = new Acknowledgements();
      for (const [offset, kind] of Object.entries(added)) all.add(Number(offset), kind);
      const decoded: Record<string, number> = {};
      for (const { firstOffset, lastOffset, acknowledgeTypes } of all.batches()) {
        const { length } = acknowledgeTypes;
        assert.ok(length === 1 || length === lastOffset - firstOffset + 1);
        for (let offset = firstOffset; offset <= lastOffset; offset++) {
          decoded[offset] = acknowledgeTypes[length === 1 ? 0 : offset - firstOffset]!;
        }
      }
      const expected = Object.entries(added).map(([offset, kind]) => [offset, ACKNOWLEDGE_TYPES[kind]]);
      assert.deepEqual(decoded, Object.fromEntries(expected));
    }),
  );
});
