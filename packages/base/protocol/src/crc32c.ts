// CRC-32C (Castagnoli), the checksum of record batches and of all data that Moldau writes to disk.
//
// package.json maps `#crc32c-engine` to a native library in Node and to plain JavaScript elsewhere.
// `crc32c.test.ts` checks that both give the same results.

import { crc32cEngine } from '#crc32c-engine';

/**
 * Returns the CRC-32C of `bytes[start, end)` as an unsigned 32-bit integer.
 *
 * @param previous the checksum of the preceding bytes, for incremental computation
 */
export function crc32c(bytes: Uint8Array, start = 0, end = bytes.length, previous = 0): number {
  return crc32cEngine(bytes, start, end, previous);
}
