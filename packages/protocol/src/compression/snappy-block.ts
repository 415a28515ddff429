// A JavaScript codec for raw Snappy blocks, used when the native library is unavailable. Integers are
// little-endian.
//
//   size       varint: the decompressed size
//   elements   the low 2 bits of the first byte give the type
//     0  literals   upper 6 bits: length - 1. Values 60 to 63 mean that it is in the next 1 to 4 bytes
//     1  copy       bits 2-4: length - 4. Bits 5-7 and the next byte: distance
//     2  copy       upper 6 bits: length - 1. Next 2 bytes: distance
//     3  copy       upper 6 bits: length - 1. Next 4 bytes: distance
//
// Invariants: the decoder never reads or writes outside the declared size, for any input.

import { findMatches } from './matches.ts';

const MAX_COPY = 64;
const MAX_SHORT_LITERALS = 60;

function writeLiterals(output: Uint8Array, out: number, literals: Uint8Array): number {
  const last = literals.length - 1;
  if (last < 0) return out;
  if (last < MAX_SHORT_LITERALS) output[out++] = last << 2;
  else {
    output[out++] = (last < 256 ? 60 : 61) << 2;
    output[out++] = last & 0xff;
    if (last >= 256) output[out++] = last >> 8;
  }
  output.set(literals, out);
  return out + literals.length;
}

/** @param bytes at most 64 KiB */
export function compressSnappyBlock(bytes: Uint8Array): Uint8Array {
  const output = new Uint8Array(32 + bytes.length + Math.ceil(bytes.length / 6));
  let out = 0;
  let size = bytes.length;
  for (; size >= 0x80; size >>>= 7) output[out++] = (size & 0x7f) | 0x80;
  output[out++] = size;
  let written = 0;
  findMatches(bytes, 0, bytes.length, bytes.length, (at, distance, length) => {
    out = writeLiterals(output, out, bytes.subarray(written, at));
    written = at + length;
    for (let left = length; left > 0; left -= MAX_COPY) {
      output[out++] = ((Math.min(left, MAX_COPY) - 1) << 2) | 2;
      output[out++] = distance & 0xff;
      output[out++] = distance >> 8;
    }
  });
  out = writeLiterals(output, out, bytes.subarray(written));
  return output.slice(0, out);
}

/**
 * Decompresses a raw block. The caller must first validate the declared size.
 *
 * @throws Error if the block is corrupt
 */
export function decompressSnappyBlock(bytes: Uint8Array): Uint8Array {
  let at = 0;
  const readLittleEndian = (count: number): number => {
    if (count > bytes.length - at) throw new Error('truncated element');
    let value = 0;
    for (let index = 0; index < count; index++) value += bytes[at++]! * 2 ** (8 * index);
    return value;
  };
  let size = 0;
  for (let shift = 0, byte = 0x80; byte >= 0x80; shift += 7) size += ((byte = readLittleEndian(1)) & 0x7f) * 2 ** shift;
  const output = new Uint8Array(size);
  let out = 0;
  while (at < bytes.length) {
    const tag = bytes[at++]!;
    const kind = tag & 3;
    const upper = tag >> 2;
    if (kind === 0) {
      const length = 1 + (upper < MAX_SHORT_LITERALS ? upper : readLittleEndian(upper - MAX_SHORT_LITERALS + 1));
      if (length > bytes.length - at || length > size - out) throw new Error(`invalid run of ${length} literals at position ${at}`);
      output.set(bytes.subarray(at, at + length), out);
      at += length;
      out += length;
      continue;
    }
    const length = kind === 1 ? (upper & 7) + 4 : upper + 1;
    const distance = kind === 1 ? ((upper & 0x38) << 5) | readLittleEndian(1) : readLittleEndian(kind === 2 ? 2 : 4);
    if (distance === 0 || distance > out || length > size - out)
      throw new Error(`invalid copy of ${length} bytes from distance ${distance} at position ${at}`);
    // Copy byte by byte, because the source may overlap the destination to encode a repetition.
    for (const end = out + length; out < end; out++) output[out] = output[out - distance]!;
  }
  if (out !== size) throw new Error(`decompressed to ${out} bytes, not ${size}`);
  return output;
}
