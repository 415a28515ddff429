// Converts the newest file of the metadata log. The older ones are only a fallback, and are removed.
//
// The layout is the same in all formats. Only the version in the header and the JSON differ.
//
//   header   "MOLDMETA", uint32 version, uint32 CRC-32C of the other bytes, uint64 sequence, 8 zero bytes
//   frame    ff 4d 46 01, uint32 CRC-32C of the rest, uint32 payload length, uint8 kind, 3 zero bytes,
//            uint64 sequence, JSON payload
//   file     header, snapshot (kind 1), changes (kind 2) ..., and maybe a mark (kind 3) or a torn frame
//
// The version is 1 or 2 in a data directory of format 1, and 3 in formats 2 and 3.
//
// Invariant: an invalid frame is dropped only if no valid one follows, which would prove that it was durable.
import { crc32c } from '@moldau/protocol/records';
import {
  MetadataMigrationError,
  migrateChanges,
  migrateSnapshot,
  planFinalChanges,
} from '../metadata/migrate-metadata.ts';
import { DataMigrationError, listNames, readBytes, type StepContext } from './plan.ts';

const FILE_MAGIC = 'MOLDMETA';
const FRAME_MAGIC = Buffer.from([0xff, 0x4d, 0x46, 0x01]);
const HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
const TARGET_VERSION = 3;
const SNAPSHOT = 1;
const CHANGES = 2;
const MARK = 3;

interface Frame {
  readonly kind: number;
  readonly sequence: number;
  readonly payload: Buffer;
}

export async function planMetadataLog(context: StepContext, from: 1 | 2): Promise<void> {
  const { directory, plan } = context;
  const names = (await listNames(context, 'metadata')).filter((name) => /^\d{20}\.metadata$/.test(name));
  const newest = names.pop();
  if (newest === undefined) return;
  const path = `metadata/${newest}`;
  const bytes = (await readBytes(context, path))!;
  try {
    plan.files.set(path, convert(context, readFrames(bytes), from));
  } catch (cause) {
    if (!(cause instanceof SyntaxError || cause instanceof MetadataMigrationError)) throw cause;
    throw new DataMigrationError(
      `the metadata log ${directory}/${path} is corrupt. Restore it from a backup. Cause: ${cause.message}`,
      { cause },
    );
  }
  plan.removals.push(...names.map((name) => `metadata/${name}`));
}

function convert({ plan, nowMs }: StepContext, [first, ...rest]: readonly Frame[], from: 1 | 2): Buffer {
  const notify = (message: string): void => void plan.notices.add(message);
  const snapshot: unknown = JSON.parse(first!.payload.toString());
  const commits = rest.map(({ payload }) => JSON.parse(payload.toString()) as unknown[]);
  const frames = [
    encodeFrame(SNAPSHOT, first!.sequence, migrateSnapshot(snapshot, from, notify)),
    ...rest.map(({ sequence }, i) =>
      encodeFrame(CHANGES, sequence, migrateChanges(commits[i]!, from, notify)),
    ),
  ];
  const final = planFinalChanges(snapshot, commits.flat(), nowMs, notify);
  const sequence = (rest.at(-1) ?? first!).sequence + final.length;
  if (final.length > 0) frames.push(encodeFrame(CHANGES, sequence, final));
  return Buffer.concat([
    encodeHeader(first!.sequence, TARGET_VERSION),
    ...frames,
    encodeFrame(MARK, sequence),
  ]);
}

/**
 * Returns the snapshot and the frames of changes.
 * @throws SyntaxError if the file is corrupt
 */
function readFrames(bytes: Buffer): Frame[] {
  const snapshot = decodeFrame(bytes, HEADER_BYTES);
  const header = bytes.subarray(0, HEADER_BYTES);
  if (
    snapshot?.kind !== SNAPSHOT ||
    ![1, 2, 3].some((v) => header.equals(encodeHeader(snapshot.sequence, v)))
  )
    throw new SyntaxError('its header or its snapshot is invalid');
  const frames = [snapshot];
  for (let at = HEADER_BYTES; ;) {
    const previous = frames.at(-1)!;
    at += FRAME_HEADER_BYTES + previous.payload.length;
    const frame = decodeFrame(bytes, at);
    if (frame?.kind === CHANGES) frames.push(frame);
    else if (frame === undefined && !hasFrameAfter(bytes, at)) return frames;
    else if (frame?.kind === MARK && frame.sequence === previous.sequence) return frames;
    else throw new SyntaxError(`the frame at byte ${at} is invalid, but was once durable`);
  }
}

function decodeFrame(bytes: Buffer, at: number): Frame | undefined {
  const start = at + FRAME_HEADER_BYTES;
  if (start > bytes.length || !FRAME_MAGIC.equals(bytes.subarray(at, at + 4))) return undefined;
  const end = start + bytes.readUInt32BE(at + 8);
  if (end > bytes.length || crc32c(bytes, at + 8, end) !== bytes.readUInt32BE(at + 4)) return undefined;
  const sequence = Number(bytes.readBigUInt64BE(at + 16));
  return { kind: bytes[at + 12]!, sequence, payload: bytes.subarray(start, end) };
}

function hasFrameAfter(bytes: Buffer, from: number): boolean {
  for (let at = bytes.indexOf(FRAME_MAGIC, from + 1); at >= 0; at = bytes.indexOf(FRAME_MAGIC, at + 1))
    if (decodeFrame(bytes, at) !== undefined) return true;
  return false;
}

function encodeHeader(sequence: number, version: number): Buffer {
  const header = Buffer.alloc(HEADER_BYTES);
  header.write(FILE_MAGIC, 'latin1');
  header.writeUInt32BE(version, 8);
  header.writeBigUInt64BE(BigInt(sequence), 16);
  header.writeUInt32BE(crc32c(Buffer.concat([header.subarray(0, 12), header.subarray(16)])), 12);
  return header;
}

function encodeFrame(kind: number, sequence: number, value?: unknown): Buffer {
  const payload = Buffer.from(value === undefined ? '' : JSON.stringify(value));
  const frame = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), payload]);
  FRAME_MAGIC.copy(frame);
  frame.writeUInt32BE(payload.length, 8);
  frame.writeUInt8(kind, 12);
  frame.writeBigUInt64BE(BigInt(sequence), 16);
  frame.writeUInt32BE(crc32c(frame, 8), 4);
  return frame;
}
