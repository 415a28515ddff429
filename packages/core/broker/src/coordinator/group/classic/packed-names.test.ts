import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { PackedNames } from './packed-names.ts';

test('PackedNames contains exactly the names of the original set', () => {
  const names = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', 'ü', '😀'), maxLength: 3 }));
  fc.assert(
    fc.property(names, names, (included, others) => {
      const packed = new PackedNames(new Set(included));
      for (const name of [...included, ...others]) assert.equal(packed.has(name), included.includes(name));
    }),
  );
});
