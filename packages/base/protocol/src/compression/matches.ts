// Finds repeated byte sequences for the LZ4 and Snappy encoders.
//
//   input   a b c d e f g a b c d e x          a match at position 7, with length 5 and distance 7
//
// The search is greedy, like that of the reference compressors. A hash table stores the last position of each
// four-byte sequence. The step size grows while no match is found, so incompressible data is cheap.

const HASH_BITS = 14;
const MIN_MATCH = 4;
/** The step size grows by one byte after every 2^SKIP_SHIFT misses. */
const SKIP_SHIFT = 5;

/**
 * The hash table. For each hash, it holds the position (relative to the block start) at which the hash was
 * last seen, plus 1. An entry of 0 means never seen. All calls can share the table because they are
 * synchronous.
 */
const lastSeen = new Uint32Array(1 << HASH_BITS);

/** Reports that the `length` bytes at `at` also occur `distance` bytes earlier. */
export type OnMatch = (at: number, distance: number, length: number) => void;

/**
 * Reports non-overlapping matches in order. The input range must be at most 64 KiB, so that distances fit
 * into 16 bits.
 *
 * @param lastBegin the last allowed start position of a match
 * @param lastEnd the last allowed end position of a match
 */
export function findMatches(
  input: Uint8Array,
  start: number,
  lastBegin: number,
  lastEnd: number,
  onMatch: OnMatch,
): void {
  lastSeen.fill(0);
  const lastSearchPosition = Math.min(lastBegin, lastEnd - MIN_MATCH);
  let misses = 0;
  for (let at = start; at <= lastSearchPosition;) {
    const value = readWord(input, at);
    const hash = Math.imul(value, 0x9e3779b1) >>> (32 - HASH_BITS);
    const candidate = start + lastSeen[hash]! - 1;
    lastSeen[hash] = at - start + 1;
    if (candidate < start || readWord(input, candidate) !== value) {
      at += 1 + (misses++ >> SKIP_SHIFT);
      continue;
    }
    let length = MIN_MATCH;
    while (at + length < lastEnd && input[candidate + length] === input[at + length]) length++;
    onMatch(at, at - candidate, length);
    at += length;
    misses = 0;
  }
}

function readWord(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}
