import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import fc from 'fast-check';
import { crc32cEngine } from '../crc32c-table.ts';
import { BatchVerifier } from './batch-verifier.ts';

function createBatch(size: number, seed: number): Buffer {
  const bytes = Buffer.alloc(size, `batch ${seed}`);
  bytes.writeInt32BE(size - 12, 8);
  bytes.writeUInt32BE(crc32cEngine(bytes, 21, size, 0), 17);
  return bytes;
}

function createLog(sizes: readonly number[]): { bytes: Buffer; starts: number[] } {
  let end = 0;
  return { bytes: Buffer.concat(sizes.map(createBatch)), starts: sizes.map((size) => (end += size) - size) };
}

function isIntact(bytes: Buffer, at: number): boolean {
  if (at + 61 > bytes.length) return false;
  const end = at + 12 + bytes.readInt32BE(at + 8);
  if (end < at + 61 || end > bytes.length) return false;
  return crc32cEngine(bytes, at + 21, end, 0) === bytes.readUInt32BE(at + 17);
}

function assertMatchesSingleChecks(bytes: Buffer, positions: readonly number[]): void {
  const original = Buffer.from(bytes);
  const verifier = new BatchVerifier(bytes);
  for (const at of positions) assert.equal(verifier.hasValidCrc(at), isIntact(original, at), `byte ${at}`);
  assert.ok(bytes.equals(original));
}

function swap(bytes: Buffer, a: number, b: number, length: number): void {
  const saved = Buffer.from(bytes.subarray(a, a + length));
  bytes.copyWithin(a, b, b + length);
  saved.copy(bytes, b);
}

/** Each function damages the batches that start at `a` and `b`. */
const DAMAGES: Record<string, (bytes: Buffer, a: number, b: number, n: number) => unknown> = {
  flippedBit: (bytes, _a, _b, n) => (bytes[(n >> 3) % bytes.length]! ^= 1 << (n & 7)),
  swappedCrcs: (bytes, a, b) => swap(bytes, a + 17, b + 17, 4),
  swappedContents: (bytes, a, b) => swap(bytes, a + 21, b + 21, 40),
  swappedBatches: (bytes, a, b) => swap(bytes, a, b, 61),
  tornWrite: (bytes, a, _b, n) => bytes.subarray(a + (n % 61), a + 512).fill(0),
  joinedBatches: (bytes, a, b) => bytes.writeInt32BE(b - a - 12, a + 8),
};

describe('BatchVerifier', () => {
  it('agrees with single checks when any bit flips, in one batch or in several', () => {
    for (let bit = 0; bit < 70 * 8; bit++) {
      for (const damaged of [[0], [1], [2], [0, 1], [0, 2], [0, 1, 2]]) {
        const { bytes, starts } = createLog([70, 70, 70]);
        for (const i of damaged) bytes[starts[i]! + (bit >> 3)]! ^= 1 << (bit & 7);
        assertMatchesSingleChecks(bytes, starts);
      }
    }
  });

  it('agrees with single checks for swapped, torn and truncated batches', () => {
    const size = fc.oneof(
      { weight: 20, arbitrary: fc.constantFrom(61, 4096) },
      { weight: 20, arbitrary: fc.integer({ min: 61, max: 4200 }) },
      { weight: 1, arbitrary: fc.constant(70_000) },
    );
    const sizes = fc.array(size, { minLength: 1, maxLength: 60, size: 'max' });
    const damage = fc.tuple(fc.constantFrom(...Object.keys(DAMAGES)), fc.nat(), fc.nat(), fc.nat());
    fc.assert(
      fc.property(sizes, fc.array(damage, { maxLength: 3 }), fc.nat(100), (list, damages, cut) => {
        const { bytes, starts } = createLog(list);
        for (const [name, a, b, n] of damages)
          DAMAGES[name]!(bytes, starts[a % starts.length]!, starts[b % starts.length]!, n);
        assertMatchesSingleChecks(bytes.subarray(0, bytes.length - cut), starts);
      }),
    );
  });

  it('verifies in any order, and rejects a position within a verified batch', () => {
    assertMatchesSingleChecks(createLog([100, 100, 100]).bytes, [0, 200, 100, 100, 101, 0, 50, 300]);
  });

  it('does not fall back to single checks for an intact run', (t) => {
    const { bytes, starts } = createLog(Array.from({ length: 20 }, (_, i) => 3000 + i));
    // A large input loads the native library, which needs a view for each checksum.
    assert.ok(new BatchVerifier(createBatch(5000, 0)).hasValidCrc(0));
    const subarray = t.mock.method(Buffer.prototype, 'subarray');
    const verifier = new BatchVerifier(bytes);
    assert.ok(starts.every((at) => verifier.hasValidCrc(at)));
    assert.equal(subarray.mock.callCount(), 1);
  });
});
