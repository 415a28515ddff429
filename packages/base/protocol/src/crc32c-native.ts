// Computes CRC-32C in Node with a native library that uses SSE 4.2 or the ARM CRC instructions.
//
// A native call costs as much as checksumming 200 bytes in JavaScript, so short inputs use JavaScript. The
// library takes 6 MB of memory, so it is not loaded until the first large input. If the library is
// unavailable, all inputs use JavaScript.

import { crc32Library } from './compression/native-library.ts';
import { crc32cEngine as tableCrc32c } from './crc32c-table.ts';

/** Inputs shorter than this many bytes are faster in JavaScript. */
export const NATIVE_CRC_MIN_SIZE = 192;
/**
 * The minimum input size in bytes that causes the library to be loaded. Such an input takes about 4 µs in
 * JavaScript.
 */
export const NATIVE_CRC_LOAD_THRESHOLD = 4096;

type Crc32c = (bytes: Uint8Array, previous: number) => number;

let nativeCrc32c: Crc32c | undefined;
/** The library is also loaded once it would have been faster for this many bytes of smaller inputs. */
let bytesUntilLoad = 1024 * 1024;

function fallbackCrc32c(bytes: Uint8Array, previous: number): number {
  return tableCrc32c(bytes, 0, bytes.length, previous);
}

export function crc32cEngine(bytes: Uint8Array, start: number, end: number, previous: number): number {
  const size = end - start;
  if (size < NATIVE_CRC_MIN_SIZE) return tableCrc32c(bytes, start, end, previous);
  if (nativeCrc32c === undefined) {
    bytesUntilLoad -= size;
    if (size < NATIVE_CRC_LOAD_THRESHOLD && bytesUntilLoad > 0)
      return tableCrc32c(bytes, start, end, previous);
    nativeCrc32c = crc32Library()?.crc32c ?? fallbackCrc32c;
  }
  const isFullRange = start === 0 && end === bytes.length;
  return nativeCrc32c(isFullRange ? bytes : bytes.subarray(start, end), previous);
}
