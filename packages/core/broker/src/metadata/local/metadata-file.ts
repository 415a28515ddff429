// One file of the metadata log: a snapshot followed by changes, one frame per group commit. In this example,
// `@N` is the metadata version after the frame:
//   [file header][snapshot @40][changes @43][changes @44][mark @44]
// The header and snapshot are written to a temporary file that is then renamed. Each frame of changes takes
// one write and one fsync. After the fsync, a mark is written: an empty frame that records that everything
// before it is durable. The mark is not synced, and the next frame overwrites it.
//
// Recovery: at most one frame is in flight, so an invalid frame is normally a torn write at the end of the
// log. If a valid frame or mark follows it, however, the invalid frame was once durable and the file is
// corrupt. The mark therefore distinguishes a corrupt last frame from a torn one.
// Invariants:
// - Durable data is never truncated.
// - The file is not modified until it has been read completely without finding corruption.
import type { Disk, DiskFile } from '@moldau/runtime';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import { ImageDraft } from '../../metadata-image/apply-change.ts';
import { MetadataError } from '../metadata-store.ts';
import { decodeSnapshot, encodeSnapshotChunks } from '../../metadata-image/snapshot.ts';
import {
  FILE_HEADER_BYTES,
  FRAME_HEADER_BYTES,
  decodeFileHeader,
  decodeFrame,
  encodeFileHeader,
  encodeFrame,
  encodeFrameHeader,
  findFrame,
} from './metadata-frame.ts';

const FILE_NAME_PATTERN = /^(\d{20})\.metadata$/;
const TEMP_SUFFIX = '.new';

/**
 * Creates a file that starts with a snapshot of `image`. Writes and syncs a temporary file, renames that file
 * and syncs the directory.
 * @param beforeRename called just before the rename. If a failure occurs after this call, it is unknown
 *   whether a restart will find the old file or the new one.
 */
export async function createMetadataFile(
  disk: Disk,
  directory: string,
  image: MetadataImage,
  beforeRename?: () => void,
): Promise<{ file: DiskFile; end: number }> {
  const path = `${directory}/${metadataFileName(image.version)}`;
  const tempPath = `${path}${TEMP_SUFFIX}`;
  await disk.remove(tempPath);
  let end: number;
  // Only the owner may read the file, because the metadata contains SCRAM credentials and password configs.
  const tempFile = await disk.open(tempPath, { mode: 'create', ownerOnly: true });
  try {
    end = await writeSnapshot(tempFile, image);
    await tempFile.close();
  } catch (error) {
    await tempFile.close().catch(() => undefined);
    await disk.remove(tempPath).catch(() => undefined);
    throw error;
  }
  beforeRename?.();
  await disk.rename(tempPath, path);
  await disk.syncDirectory(directory);
  const file = await disk.open(path, { mode: 'write' });
  return { file, end };
}

/** A file is named after the version of its snapshot, so names sort by age. */
function metadataFileName(version: number): string {
  return `${String(version).padStart(20, '0')}.metadata`;
}

/** Lists the metadata files, newest first, and any leftover temporary files. */
export async function listMetadataFiles(
  disk: Disk,
  directory: string,
): Promise<{ files: string[]; unfinished: string[] }> {
  const names = (await disk.list(directory))
    .filter((entry) => entry.kind === 'file')
    .map((entry) => entry.name);
  return {
    files: names
      .filter((name) => FILE_NAME_PATTERN.test(name))
      .sort()
      .reverse(),
    unfinished: names.filter((name) => name.endsWith(`.metadata${TEMP_SUFFIX}`)),
  };
}

export interface RecoveredFile {
  readonly image: MetadataImage;
  /** The position for the next frame. */
  readonly end: number;
  /** The end position of the snapshot. */
  readonly snapshotEnd: number;
  /**
   * The number of bytes at the end of the file that were never durable and must be truncated. A valid mark is
   * not included in this number.
   */
  readonly tornBytes: number;
  /**
   * The last frame of changes, if no mark proves that it is durable. The caller must write this frame again,
   * because its fsync might have failed. After a failed fsync, the page cache holds bytes that are not on the
   * device, and no later fsync writes them.
   */
  readonly unproven: { readonly bytes: Uint8Array; readonly position: number } | undefined;
}

/**
 * Reads and validates the whole file without modifying it.
 * @throws MetadataError `CORRUPT` with the path and position
 */
export async function recoverMetadataFile(file: DiskFile): Promise<RecoveredFile> {
  const bytes = await readAll(file);
  const corruptError: CorruptErrorFactory = (position, problem, cause) =>
    new MetadataError(
      'CORRUPT',
      `The metadata log ${file.path} is corrupt at byte ${position}: ${problem}. Nothing was ` +
        'changed. Restore the file from a backup, and keep this one for analysis.',
      { cause },
    );
  const { draft, snapshotEnd } = readHeaderAndSnapshot(bytes, corruptError);
  const { end, lastFrameStart, markEnd } = readChanges(bytes, snapshotEnd, draft, corruptError);
  const isProven = markEnd !== undefined || end === snapshotEnd;
  return {
    image: draft.finish(),
    end,
    snapshotEnd,
    tornBytes: bytes.length - (markEnd ?? end),
    unproven: isProven ? undefined : { bytes: bytes.subarray(lastFrameStart, end), position: lastFrameStart },
  };
}

type CorruptErrorFactory = (position: number, problem: string, cause?: unknown) => MetadataError;

/** Reads the file header and the snapshot. */
function readHeaderAndSnapshot(
  bytes: Buffer,
  corruptError: CorruptErrorFactory,
): { readonly draft: ImageDraft; readonly snapshotEnd: number } {
  const header = decodeFileHeader(bytes);
  if ('problem' in header) throw corruptError(0, header.problem);
  const first = decodeFrame(bytes, FILE_HEADER_BYTES);
  if ('problem' in first) throw corruptError(FILE_HEADER_BYTES, first.problem);
  if (first.kind !== 'snapshot' || first.sequence !== header.sequence) {
    throw corruptError(FILE_HEADER_BYTES, `expected the snapshot of version ${header.sequence}`);
  }
  const draft = new ImageDraft(
    wrapErrors(
      () => decodeSnapshot(first.payload),
      (error) => corruptError(FILE_HEADER_BYTES, `the snapshot cannot be read (${error.message})`, error),
    ),
  );
  if (draft.version !== header.sequence) {
    throw corruptError(
      FILE_HEADER_BYTES,
      `the snapshot has version ${draft.version}, not ${header.sequence}`,
    );
  }
  return { draft, snapshotEnd: first.end };
}

/**
 * Applies the frames starting at `from` to `draft`. Returns the start and end of the last valid frame of
 * changes. If a mark follows that frame, also returns the end of the mark.
 */
function readChanges(
  bytes: Buffer,
  from: number,
  draft: ImageDraft,
  corruptError: CorruptErrorFactory,
): { readonly end: number; readonly lastFrameStart: number; readonly markEnd: number | undefined } {
  let at = from;
  let lastFrameStart = from;
  while (at < bytes.length) {
    const position = at;
    const frame = decodeFrame(bytes, position);
    if ('problem' in frame) {
      const later = findFrame(bytes, position);
      if (later === undefined) break;
      throw corruptError(
        position,
        `${frame.problem}, but a valid frame follows at byte ${later.position}, so this data was once durable`,
      );
    }
    if (frame.kind === 'mark') {
      if (frame.sequence === draft.version) return { end: position, lastFrameStart, markEnd: frame.end };
      throw corruptError(
        position,
        `the log ends at version ${draft.version}, but version ${frame.sequence} was once durable`,
      );
    }
    if (frame.kind === 'snapshot') throw corruptError(position, 'unexpected second snapshot');
    wrapErrors(
      () => applyFrame(draft, frame.payload),
      (error) => corruptError(position, `the changes cannot be applied (${error.message})`, error),
    );
    if (draft.version !== frame.sequence) {
      throw corruptError(
        position,
        `the changes lead to version ${draft.version}, but the frame header has ${frame.sequence}`,
      );
    }
    lastFrameStart = position;
    at = frame.end;
  }
  return { end: at, lastFrameStart, markEnd: undefined };
}

/**
 * Encodes the frame of one group commit.
 * @param changes the JSON encoding of each change
 */
export function encodeChanges(changes: readonly string[], sequence: number): Uint8Array {
  return encodeFrame('changes', sequence, Buffer.from(`[${changes.join(',')}]`));
}

/**
 * Writes the snapshot in chunks, yielding to the event loop between them. Resolves with the snapshot's end
 * position once the snapshot is durable.
 */
async function writeSnapshot(file: DiskFile, image: MetadataImage): Promise<number> {
  const chunks: Uint8Array[] = [];
  let end = FILE_HEADER_BYTES + FRAME_HEADER_BYTES;
  for (const chunk of encodeSnapshotChunks(image)) {
    await file.write([chunk], end);
    chunks.push(chunk);
    end += chunk.length;
  }
  await file.write(
    [encodeFileHeader(image.version), encodeFrameHeader('snapshot', image.version, chunks)],
    0,
  );
  await file.sync();
  return end;
}

function applyFrame(draft: ImageDraft, payload: Uint8Array): void {
  const changes = JSON.parse(Buffer.from(payload).toString('utf8')) as unknown;
  if (!Array.isArray(changes)) {
    throw new TypeError('the payload is not a list of changes');
  }
  for (const change of changes as MetadataChange[]) {
    draft.apply(change);
  }
}

function wrapErrors<Result>(action: () => Result, toError: (error: Error) => MetadataError): Result {
  try {
    return action();
  } catch (error) {
    throw toError(error instanceof Error ? error : new Error(String(error)));
  }
}

async function readAll(file: DiskFile): Promise<Buffer> {
  const bytes = Buffer.alloc(await file.size());
  let filled = 0;
  while (filled < bytes.length) {
    const count = await file.read(bytes.subarray(filled), filled);
    if (count === 0) {
      break;
    }
    filled += count;
  }
  return bytes.subarray(0, filled);
}
