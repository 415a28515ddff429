import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { PackedNames } from './packed-names.ts';

test('PackedNames contains exactly the names of the original set', () => {
  const names = fc.array(fc.string({ unit: fc.constantFrom('a', 'b', 'ü', '😀'), maxLength: 3 }));
  fc.assert(
    fc.property(names, names, (kept, others) => {
      const packed = new PackedNames(new Set(kept));
      for (const name of [...kept, ...others]) assert.equal(packed.has(name), kept.includes(name));
    }),
  );
});
