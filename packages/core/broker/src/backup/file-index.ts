// The list of the connectors' files that a point has. Each cycle stores it in data objects of its own:
//
//   [["archive/clicks/data/...parquet", { bytes, modifiedMs, pieces }], ["a/removed/file", null], ...]
//
// A point names several such objects, and a later entry replaces an earlier one. They form layers, each much
// smaller than the one before it. A change therefore writes few entries, and a restore reads few objects.
//
// The content is in pieces, which all cycles share. A name starts with the time of the scan that uploaded it:
//
//   files/17992/1799200000000-<random>
//
// Invariants:
// - `readFileIndex` returns only paths that stay in their directory, because a backup is untrusted input.
// - The writer's state changes only after its manifest is stored.
import { hash } from 'node:crypto';
import { type FileVersion, isInnerPath, MAX_FILES } from '@moldau/runtime/file-tree';
import { type BackupStore, downloadInOrder } from './backup-store.ts';
import { damageError, dataKey, type DataObject, type StoredFiles } from './manifest.ts';

const FILES_PREFIX = 'files/';
export const MAX_PIECE_BYTES = 8 * 1024 * 1024;
/** More than a cipher adds. */
const MAX_SEAL_BYTES = 256;
const OBJECT_ENTRIES = 5000;
/** A layer is merged with the one before it, unless that has this many times its entries. */
const LAYER_RATIO = 4;
const PIECE_NAME = /^\d{1,16}-[0-9a-f]{24}$/;

export interface Piece {
  readonly name: string;
  readonly bytes: number;
  /** The size of the sealed object. */
  readonly storedBytes: number;
  /** The SHA-256 of the content. */
  readonly digest: string;
}

export interface CopiedFile extends FileVersion {
  /** Empty if the entry has the content. */
  readonly pieces: readonly Piece[];
}

/** One link in the list of changes, which only grows at its end. */
export interface Revision {
  readonly paths: readonly string[];
  next?: Revision;
}

export interface IndexSource {
  readonly files: ReadonlyMap<string, CopiedFile>;
  readonly revision: Revision;
  readonly scanMs: number;
}

interface Layer {
  /** Undefined for the first layer, which has all files. */
  readonly paths: ReadonlySet<string> | undefined;
  readonly size: number;
  readonly objects: readonly DataObject[];
}

/** What a cycle has stored of the list. An instance never changes. */
export class FileIndex {
  readonly revision: Revision;
  readonly #scanMs: number;
  readonly #layers: readonly Layer[];

  private constructor({ revision, scanMs }: Omit<IndexSource, 'files'>, layers: readonly Layer[]) {
    this.revision = revision;
    this.#scanMs = scanMs;
    this.#layers = layers;
  }

  /** Continues an index that has exactly the files of `source`. */
  static resume(source: IndexSource, { index }: StoredFiles): FileIndex {
    return new FileIndex(source, [{ paths: undefined, size: source.files.size, objects: index }]);
  }

  /** Uploads what has changed since `earlier`, or the whole list. */
  static async write(
    source: IndexSource,
    earlier: FileIndex | undefined,
    upload: (content: Uint8Array) => Promise<DataObject>,
  ): Promise<FileIndex> {
    const { files, revision, scanMs } = source;
    const layers = earlier === undefined ? [] : [...earlier.#layers];
    if (earlier?.revision === revision) return new FileIndex(source, layers);
    const changed = new Set<string>();
    for (let each = earlier?.revision.next; each !== undefined; each = each.next)
      for (const path of each.paths) changed.add(path);
    while (layers.length > 0 && layers.at(-1)!.size < LAYER_RATIO * changed.size)
      for (const path of layers.pop()!.paths ?? []) changed.add(path);
    const paths = layers.length === 0 ? undefined : changed;
    // The files can change during the uploads.
    const entries = Array.from(paths ?? files.keys(), (path) => [path, files.get(path) ?? null]);
    const objects: DataObject[] = [];
    for (let start = 0; start < entries.length; start += OBJECT_ENTRIES)
      objects.push(await upload(Buffer.from(JSON.stringify(entries.slice(start, start + OBJECT_ENTRIES)))));
    return new FileIndex({ revision, scanMs }, [...layers, { paths, size: entries.length, objects }]);
  }

  get stored(): StoredFiles {
    return { scanMs: this.#scanMs, index: this.#layers.flatMap(({ objects }) => objects) };
  }
}

/** @throws BackupError or ObjectStoreError */
export async function readFileIndex(
  store: BackupStore,
  cycle: number,
  index: readonly DataObject[],
): Promise<Map<string, CopiedFile>> {
  const files = new Map<string, CopiedFile>();
  const downloads = index.map((object) => {
    const key = dataKey(cycle, object);
    const load = async () => ({ key, entries: decodeEntries(await store.download(key, object.bytes), key) });
    return { bytes: object.bytes, load };
  });
  for await (const { key, entries } of downloadInOrder(downloads)) {
    for (const [path, file] of entries)
      if (file === null) files.delete(path);
      else files.set(path, file);
    if (files.size > 2 * MAX_FILES) throw damageError(key, 'lists too many files');
  }
  return files;
}

/** @throws BackupError or ObjectStoreError */
export async function readPiece(store: BackupStore, piece: Piece): Promise<Uint8Array> {
  const key = pieceKey(piece.name);
  const content = await store.download(key, piece.storedBytes);
  if (content.length === piece.bytes && digestPiece(content) === piece.digest) return content;
  throw damageError(key, 'does not match the list of files');
}

/**
 * Returns the sizes of the stored pieces by their names.
 * @throws ObjectStoreError
 */
export async function listPieces({ objects }: BackupStore): Promise<Map<string, number>> {
  const sizes = new Map<string, number>();
  for (let page = await objects.list(FILES_PREFIX); page.length > 0;) {
    for (const { key, bytes } of page) {
      const name = key.slice(key.lastIndexOf('/') + 1);
      if (PIECE_NAME.test(name) && pieceKey(name) === key) sizes.set(name, bytes);
    }
    page = await objects.list(FILES_PREFIX, page.at(-1)!.key);
  }
  return sizes;
}

export const scanTimeOf = (pieceName: string): number => Number.parseInt(pieceName, 10);

/** The slash keeps the directories of a backup on a file system small. */
export const pieceKey = (name: string): string =>
  `${FILES_PREFIX}${Math.floor(scanTimeOf(name) / 1e8)}/${name}`;

export const digestPiece = (content: Uint8Array): string => hash('sha256', content, 'base64url');

function decodeEntries(content: Uint8Array, key: string): readonly [string, CopiedFile | null][] {
  let entries: [string, CopiedFile | null][];
  try {
    entries = JSON.parse(new TextDecoder().decode(content)) as typeof entries;
  } catch (error) {
    throw damageError(key, 'is not JSON', error);
  }
  const isValid =
    Array.isArray(entries) &&
    entries.every(
      (entry) => Array.isArray(entry) && isInnerPath(entry[0]) && (entry[1] === null || isFile(entry[1])),
    );
  if (isValid) return entries;
  throw damageError(key, 'has an invalid file or path');
}

function isFile(file: CopiedFile): boolean {
  if (typeof file !== 'object' || !Array.isArray(file.pieces) || !file.pieces.every(isPiece)) return false;
  const { bytes, modifiedMs = 0, content = '' } = file;
  const pieces: readonly Piece[] = file.pieces;
  return (
    typeof modifiedMs === 'number' &&
    typeof content === 'string' &&
    (content === '' || pieces.length === 0) &&
    bytes === pieces.reduce((sum, piece) => sum + piece.bytes, Buffer.from(content, 'base64').length)
  );
}

const isPiece = (piece: Piece | null): boolean =>
  typeof piece?.name === 'string' &&
  PIECE_NAME.test(piece.name) &&
  typeof piece.digest === 'string' &&
  [piece.bytes, piece.storedBytes].every(
    (bytes) => Number.isInteger(bytes) && bytes > 0 && bytes <= MAX_PIECE_BYTES + MAX_SEAL_BYTES,
  );
