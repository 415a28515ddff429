// The binary format of the metadata log: a file header followed by frames. All numbers are big-endian. The
// columns are offset and size.
//
//   file header, 32 bytes
//    0  8  "MOLDMETA"
//    8  4  format version
//   12  4  CRC-32C of bytes 0-11 and 16-31
//   16  8  sequence of the snapshot that follows
//   24  8  zero
//
//   frame, 24 bytes plus the payload
//    0  4  magic ff 4d 46 01
//    4  4  CRC-32C from byte 8 to the end of the payload
//    8  4  payload length
//   12  1  kind: 1 snapshot, 2 changes, 3 mark
//   13  3  zero
//   16  8  sequence: the image version after this frame
//   24  n  payload, UTF-8 JSON
//
// Invariant: the magic starts with 0xff, which never occurs in UTF-8, so no payload or torn fragment of one
// contains a frame start. `findFrame` relies on this to search past an invalid frame.
import { crc32c } from '@moldau/protocol/records';

const FORMAT_VERSION = 3;
export const FILE_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;

const FILE_MAGIC = Buffer.from('MOLDMETA', 'latin1');
const FRAME_MAGIC = Buffer.from([0xff, 0x4d, 0x46, 0x01]);

const FRAME_KINDS = ['snapshot', 'changes', 'mark'] as const;

/**
 * - `snapshot`: a complete image.
 * - `changes`: one group commit.
 * - `mark`: records that everything up to its sequence is durable. It has no payload.
 */
export type FrameKind = (typeof FRAME_KINDS)[number];

export interface Frame {
  readonly kind: FrameKind;
  readonly sequence: number;
  readonly payload: Uint8Array;
  /** The position of the next frame. */
  readonly end: number;
}

export function encodeFileHeader(sequence: number): Uint8Array {
  const header = Buffer.alloc(FILE_HEADER_BYTES);
  FILE_MAGIC.copy(header, 0);
  header.writeUInt32BE(FORMAT_VERSION, 8);
  header.writeBigUInt64BE(BigInt(sequence), 16);
  header.writeUInt32BE(fileHeaderChecksum(header), 12);
  return header;
}

/** Returns the sequence of the snapshot that follows, or the reason why the header is invalid. */
export function decodeFileHeader(
  bytes: Buffer,
): { readonly sequence: number } | { readonly problem: string } {
  if (bytes.length < FILE_HEADER_BYTES) {
    return { problem: `the file ends within its header (${bytes.length} of ${FILE_HEADER_BYTES} bytes)` };
  }
  if (!bytes.subarray(0, FILE_MAGIC.length).equals(FILE_MAGIC)) {
    return { problem: 'this is not a metadata log (it does not begin with MOLDMETA)' };
  }
  if (bytes.readUInt32BE(12) !== fileHeaderChecksum(bytes)) {
    return { problem: 'the checksum of the file header does not match' };
  }
  const version = bytes.readUInt32BE(8);
  if (version !== FORMAT_VERSION) {
    return {
      problem:
        `the file has format version ${version}, but this release reads version ` +
        `${FORMAT_VERSION}; use the release that wrote it`,
    };
  }
  return { sequence: Number(bytes.readBigUInt64BE(16)) };
}

export function encodeFrame(kind: FrameKind, sequence: number, payload: Uint8Array): Uint8Array {
  return Buffer.concat([encodeFrameHeader(kind, sequence, [payload]), payload]);
}

/**
 * Encodes a frame header, whose checksum also covers the payload.
 * @param payload the payload as a list of chunks
 */
export function encodeFrameHeader(
  kind: FrameKind,
  sequence: number,
  payload: readonly Uint8Array[],
): Uint8Array {
  const header = Buffer.alloc(FRAME_HEADER_BYTES);
  const length = payload.reduce((sum, chunk) => sum + chunk.length, 0);
  FRAME_MAGIC.copy(header, 0);
  header.writeUInt32BE(length, 8);
  header.writeUInt8(FRAME_KINDS.indexOf(kind) + 1, 12);
  header.writeBigUInt64BE(BigInt(sequence), 16);
  const checksum = payload.reduce((crc, chunk) => crc32c(chunk, 0, chunk.length, crc), crc32c(header, 8));
  header.writeUInt32BE(checksum, 4);
  return header;
}

/** Returns the frame at position `at`, or the reason why it is invalid. */
export function decodeFrame(bytes: Buffer, at: number): Frame | { readonly problem: string } {
  if (bytes.length - at < FRAME_HEADER_BYTES) {
    return { problem: `the frame header is truncated to ${bytes.length - at} bytes` };
  }
  if (!bytes.subarray(at, at + FRAME_MAGIC.length).equals(FRAME_MAGIC)) {
    return { problem: 'the frame magic is missing' };
  }
  const payloadAt = at + FRAME_HEADER_BYTES;
  const end = payloadAt + bytes.readUInt32BE(at + 8);
  if (end > bytes.length) {
    return { problem: `the frame would end at ${end}, past the end of the file (${bytes.length})` };
  }
  if (crc32c(bytes.subarray(at + 8, end)) !== bytes.readUInt32BE(at + 4)) {
    return { problem: 'the checksum of the frame does not match' };
  }
  const kind = FRAME_KINDS[bytes.readUInt8(at + 12) - 1];
  if (kind === undefined) {
    return { problem: `the frame has an unknown kind (${bytes.readUInt8(at + 12)})` };
  }
  return {
    kind,
    sequence: Number(bytes.readBigUInt64BE(at + 16)),
    payload: bytes.subarray(payloadAt, end),
    end,
  };
}

/**
 * Returns the first valid frame that starts after `at`, together with the frame's position. Returns undefined
 * if there is none.
 */
export function findFrame(
  bytes: Buffer,
  at: number,
): { readonly position: number; readonly frame: Frame } | undefined {
  let position = bytes.indexOf(FRAME_MAGIC, at + 1);
  while (position >= 0) {
    const frame = decodeFrame(bytes, position);
    if (!('problem' in frame)) {
      return { position, frame };
    }
    position = bytes.indexOf(FRAME_MAGIC, position + 1);
  }
  return undefined;
}

function fileHeaderChecksum(header: Uint8Array): number {
  const covered = Buffer.alloc(FILE_HEADER_BYTES - 4);
  covered.set(header.subarray(0, 12), 0);
  covered.set(header.subarray(16, FILE_HEADER_BYTES), 12);
  return crc32c(covered);
}
