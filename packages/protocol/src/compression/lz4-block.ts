// Decodes one LZ4 block. A block is a series of sequences. The last sequence ends after its literals.
//
//   token      4 bits of literal length, 4 bits of match length minus 4.
//              15 means that more length bytes follow, up to the first that is not 255
//   literals   copied to the output
//   offset     uint16, little-endian, at least 1: the distance back to the start of the match
//   match      copied from earlier output. It repeats if it overlaps the bytes being written
//
// We decode in JavaScript instead of a native library, because decoding must stop exactly at the output
// limit, whatever the block declares.

const MIN_MATCH = 4;
/** Up to this many bytes, a loop is faster than `copyWithin` or `set`. */
const SHORT_COPY = 24;

/** The reason why a block cannot be decoded. */
export type Lz4BlockFailure = 'corrupt' | 'output-full';

/** The input position at which decoding of a block resumes. */
export interface Lz4Pause {
  /** The start of the next sequence, or the end of the block when decoding is complete. */
  at: number;
}

/**
 * Decodes `input[at, end)` into `output`, starting at `start`. Never writes past `limit` or reads matches
 * before `historyStart`. Returns the output position after the last written byte.
 *
 * If `pause` is given, returns early once the output reaches `pauseAt`, and stores the input position in
 * `pause`.
 */
export function decodeLz4Block(
  input: Uint8Array,
  at: number,
  end: number,
  output: Uint8Array,
  start: number,
  limit: number,
  historyStart: number,
  pause?: Lz4Pause,
  pauseAt = Infinity,
): number | Lz4BlockFailure {
  let out = start;
  while (at < end) {
    const token = input[at++]!;
    let literals = token >> 4;
    if (literals === 15) {
      let byte = 255;
      while (byte === 255) {
        if (at >= end) return 'corrupt';
        byte = input[at++]!;
        literals += byte;
      }
    }
    if (literals > end - at) return 'corrupt';
    if (literals > limit - out) return 'output-full';
    if (literals <= SHORT_COPY)
      for (let copied = 0; copied < literals; copied++) output[out++] = input[at++]!;
    else {
      output.set(input.subarray(at, at + literals), out);
      out += literals;
      at += literals;
    }
    if (at === end) {
      if (pause !== undefined) pause.at = at;
      return out;
    }

    if (end - at < 2) return 'corrupt';
    const offset = input[at]! | (input[at + 1]! << 8);
    at += 2;
    if (offset === 0 || offset > out - historyStart) return 'corrupt';
    let length = (token & 15) + MIN_MATCH;
    if (length === 15 + MIN_MATCH) {
      let byte = 255;
      while (byte === 255) {
        if (at >= end) return 'corrupt';
        byte = input[at++]!;
        length += byte;
      }
    }
    if (length > limit - out) return 'output-full';
    out = copyMatch(output, out, offset, length);
    if (out >= pauseAt && pause !== undefined && at < end) {
      pause.at = at;
      return out;
    }
  }
  // A block must end with literals (possibly zero of them), not with a match.
  return 'corrupt';
}

function copyMatch(output: Uint8Array, out: number, offset: number, length: number): number {
  if (length <= SHORT_COPY) {
    for (let from = out - offset, last = out + length; out < last;) output[out++] = output[from++]!;
    return out;
  }
  // Each iteration doubles the amount that the next one can copy.
  const from = out - offset;
  const last = out + length;
  while (out < last) {
    const size = Math.min(out - from, last - out);
    output.copyWithin(out, from, from + size);
    out += size;
  }
  return out;
}
