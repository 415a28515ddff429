// Writes the connectors' files of a point into a directory that only the restore uses.
//
// All points share the objects of a file, so no other point can replace a damaged one. The restore then omits
// that file and names it, instead of withholding all records and all other files.
//
// Invariant: a file is complete and durable, or it is missing and has a warning.
import {
  BackupError,
  type BackupStore,
  type CopiedFile,
  digestPiece,
  type Download,
  downloadInOrder,
  isDamage,
  type OnDownload,
  type Piece,
  readFileIndex,
  readPiece,
  type StoredManifest,
} from '@moldau/broker/backup';
import type { Disk } from '@moldau/runtime';
import { readPart, syncParents } from '@moldau/runtime/file-tree';
import { describeOlderFiles } from './find-point.ts';

const MAX_NAMED_FILES = 20;

export interface RestoredFiles {
  readonly count: number;
  readonly downloadedBytes: number;
  readonly warnings: readonly string[];
}

interface FilesRequest {
  readonly store: BackupStore;
  readonly manifest: StoredManifest;
  readonly disk: Disk;
  /** It is missing, or has what an interrupted restore of the same point has written. */
  readonly root: string;
  readonly onProgress: OnDownload;
}

interface Part {
  readonly path: string;
  readonly position: number;
  /** Set if the content was downloaded. */
  readonly piece?: Piece;
  readonly content: Uint8Array | BackupError;
}

/** @throws BackupError, ObjectStoreError or DiskError */
export async function restoreFiles(request: FilesRequest): Promise<RestoredFiles> {
  const { store, manifest, disk, root, onProgress } = request;
  const files = await readFileIndex(store, manifest.cycle, manifest.point!.files?.index ?? []);
  const totalBytes = files.values().reduce((sum, { bytes }) => sum + bytes, 0);
  const isResumed = await disk.exists(root);
  const damaged = new Map<string, BackupError>();
  let downloadedBytes = 0;
  for await (const { path, position, piece, content } of downloadInOrder(
    planParts(request, files, isResumed),
  )) {
    const fullPath = `${root}/${path}`;
    if (content instanceof BackupError) {
      damaged.set(path, content);
      continue;
    }
    await disk.makeDirectory(fullPath.slice(0, fullPath.lastIndexOf('/')));
    const file = await disk.open(fullPath, { mode: 'create' });
    try {
      await file.write([content], position);
      await file.sync();
    } finally {
      await file.close();
    }
    onProgress((downloadedBytes += piece?.bytes ?? 0), totalBytes);
  }
  for (const path of damaged.keys()) await disk.remove(`${root}/${path}`);
  await syncParents(disk, root, files.keys());
  const warnings = [...damaged]
    .slice(0, MAX_NAMED_FILES)
    .map(([path, { message }]) => `The file connect/${path} was not restored. ${message}`);
  if (damaged.size > MAX_NAMED_FILES) warnings.push(`In all, ${damaged.size} files were not restored.`);
  return {
    count: files.size - damaged.size,
    downloadedBytes,
    warnings: [...describeOlderFiles(manifest), ...warnings],
  };
}

function* planParts(
  { store, disk, root }: FilesRequest,
  files: ReadonlyMap<string, CopiedFile>,
  isResumed: boolean,
): Generator<Download<Part>> {
  const load = async (path: string, position: number, piece: Piece): Promise<Part> => {
    const existing = isResumed ? await readPart(disk, `${root}/${path}`, position, piece.bytes) : undefined;
    // The earlier attempt can have ended before its sync, so the bytes are written again.
    if (existing !== undefined && digestPiece(existing) === piece.digest)
      return { path, position, content: existing };
    const content = await readPiece(store, piece).catch((error: unknown) => {
      if (isDamage(error)) return error;
      throw error;
    });
    return { path, position, piece, content };
  };
  for (const [path, { pieces, content = '' }] of files) {
    if (pieces.length === 0)
      yield { bytes: 0, load: async () => ({ path, position: 0, content: Buffer.from(content, 'base64') }) };
    let end = 0;
    for (const piece of pieces) {
      const position = end;
      yield { bytes: piece.storedBytes, load: () => load(path, position, piece) };
      end += piece.bytes;
    }
  }
}
