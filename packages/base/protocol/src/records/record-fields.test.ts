import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { headersSize, writeHeaders } from './record-fields.ts';

test('encodes a header key as TextEncoder does, including lone surrogates', () => {
  const units = fc.array(
    fc.oneof(fc.nat(0x7f), fc.nat(0x7ff), fc.nat(0xffff), fc.integer({ min: 0xd800, max: 0xdfff })),
    { maxLength: 20 },
  );
  fc.assert(
    fc.property(units, (codes) => {
      const headers = [{ key: String.fromCharCode(...codes), value: null }];
      const key = new TextEncoder().encode(headers[0]!.key);
      const bytes = new Uint8Array(headersSize(headers));
      assert.equal(writeHeaders(bytes, 0, headers), bytes.length);
      assert.deepEqual(bytes, Uint8Array.of(2, 2 * key.length, ...key, 1));
    }),
    // More keys than the cache holds.
    { numRuns: 1000 },
  );
});
