// Follows the files in the connectors' directory, which another process writes, for a backup or a move.
//
// A table (a directory with `metadata/`) and an export (one with `_moldau/`) are scanned until two scans in a
// row agree. Their writers never change a file and never use a name again, so the result is a state that the
// directory has had. The sink continues from it as it does after a crash.
//
// Invariants:
// - A scan opens no file but a table's hint. It lists only the directories whose time has changed, and does
//   not look at the known files of a table or an export. Once a day, it looks at everything.
// - Symbolic links are neither followed nor reported.
// - Every change is reported by `takeChanges`, even if its scan has failed.
import { MoldauError } from '@moldau/primitives';
import type { Clock } from './clock.ts';
import { type Disk, DiskError } from './disk.ts';
import { readFileIfExists } from './small-files.ts';

/** In the data directory. */
export const CONNECT_DIRECTORY = 'connect';
/** The names that start with this belong to a move, and are never copied. */
export const MOVE_FILE_PREFIX = '.moldau-move';
export const MAX_FILES = 2_000_000;
const MAX_PATH_LENGTH = 4096;
const MAX_SCANS = 50;
const FULL_SCAN_INTERVAL_MS = 86_400_000;
/** A later change within this time can get the same timestamp from the file system. */
const TIMESTAMP_STEP_MS = 2000;
/** A larger file is not read again only because its timestamp was recent. */
const SMALL_FILE_BYTES = 1024 * 1024;
/** When such a directory changes, its files are checked too, in case someone has replaced a whole table. */
const SMALL_DIRECTORY_FILES = 32;
const MAX_HINT_BYTES = 32;
const HINT = /(?:^|\/)metadata\/version-hint\.text$/;
const TABLE_FILE = /\.(?:parquet|avro|metadata\.json)$/;
const DRAFT = /\.[\da-f-]{36}\.draft$/;

export interface FileVersion {
  readonly bytes: number;
  /** Undefined if only the content shows whether the file has changed. */
  readonly modifiedMs?: number | undefined;
  /** In Base64. Only a table's hint has it, which must not name a later version than the scan has found. */
  readonly content?: string | undefined;
}

interface Directory {
  modifiedMs: number | undefined;
  files: ReadonlySet<string>;
  /** The files that can change while the directory does not. */
  mutable: readonly string[];
  readonly directories: Map<string, Directory>;
}

type Layout = 'table' | 'export' | undefined;

export class FileTree {
  readonly root: string;
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #top = newDirectory();
  readonly #files = new Map<string, FileVersion>();
  #changed = new Set<string>();
  /** Counts the changes that a consistent state must not overlap. */
  #commits = 0;
  #fullScanMs = -Infinity;
  #isFullScan = false;

  constructor(disk: Disk, clock: Clock, root: string) {
    this.#disk = disk;
    this.#clock = clock;
    this.root = root;
  }

  /** By their relative paths. They are consistent from the end of a successful scan until the next scan. */
  get files(): ReadonlyMap<string, FileVersion> {
    return this.#files;
  }

  /** Returns the paths that were added, changed or removed since the last call. */
  takeChanges(): ReadonlySet<string> {
    const changed = this.#changed;
    this.#changed = new Set();
    return changed;
  }

  /** @throws DiskError, or MoldauError if there are too many files, or a table never stops changing */
  async scan(): Promise<void> {
    const startMs = this.#clock.monotonic();
    this.#isFullScan =
      this.#disk.modifiedMs !== undefined && startMs - this.#fullScanMs >= FULL_SCAN_INTERVAL_MS;
    await this.#scanDirectory(this.#top, '', undefined);
    if (this.#isFullScan) this.#fullScanMs = startMs;
  }

  /**
   * Looks at a file again, which has turned out to differ from its version.
   * @throws DiskError
   */
  async recheck(path: string): Promise<void> {
    if (this.#files.has(path)) await this.#check(path, false);
  }

  /** @param prefix empty, or a path with a slash at its end */
  async #scanDirectory(directory: Directory, prefix: string, outer: Layout): Promise<void> {
    for (let scans = 1; ; scans++) {
      const commits = this.#commits;
      await this.#scanFiles(directory, prefix, outer);
      const { directories } = directory;
      const layout = directories.has('_moldau') ? 'export' : directories.has('metadata') ? 'table' : outer;
      for (const [name, child] of directories) await this.#scanDirectory(child, `${prefix}${name}/`, layout);
      if (outer !== undefined || layout === undefined || this.#commits === commits) return;
      if (scans === MAX_SCANS)
        throw new MoldauError(
          'INVALID_STATE',
          `The files in ${this.root}/${prefix} change faster than they can be listed. Let their sink commit ` +
            'less often.',
        );
    }
  }

  async #scanFiles(directory: Directory, prefix: string, layout: Layout): Promise<void> {
    const path = `${this.root}/${prefix}`.slice(0, -1);
    const modifiedMs = await unlessMissing(this.#disk.modifiedMs?.(path));
    const isMutable = (name: string): boolean =>
      layout === undefined || HINT.test(prefix + name) || (layout === 'table' && !TABLE_FILE.test(name));
    if (modifiedMs !== undefined && modifiedMs === directory.modifiedMs && !this.#isFullScan) {
      for (const name of directory.mutable) await this.#check(prefix + name, true);
      return;
    }
    const trustedMs = this.#isRecent(modifiedMs) ? undefined : modifiedMs;
    const entries = ((await unlessMissing(this.#disk.list(path))) ?? []).filter(
      ({ name }) => !name.startsWith(MOVE_FILE_PREFIX) && !DRAFT.test(name) && name !== 'lost+found',
    );
    const namesOf = (wanted: string) =>
      new Set(entries.flatMap(({ name, kind }) => (kind === wanted ? name : [])));
    const files = namesOf('file');
    const directories = namesOf('directory');
    for (const name of directory.files) if (!files.has(name)) this.#remove(prefix + name);
    for (const [name, child] of directory.directories)
      if (!directories.has(name)) {
        this.#removeAll(child, `${prefix}${name}/`);
        directory.directories.delete(name);
      }
    for (const name of directories)
      if (!directory.directories.has(name)) directory.directories.set(name, newDirectory());
    directory.modifiedMs = undefined;
    directory.files = files;
    directory.mutable = [...files].filter(isMutable);
    const checksAll = this.#isFullScan || (modifiedMs !== undefined && files.size <= SMALL_DIRECTORY_FILES);
    for (const name of files)
      if (checksAll || isMutable(name) || !this.#files.has(prefix + name))
        await this.#check(prefix + name, isMutable(name));
    directory.modifiedMs = trustedMs;
  }

  async #check(path: string, isMutable: boolean): Promise<void> {
    const version = await unlessMissing(this.#describe(path, isMutable));
    if (version === undefined) return this.#remove(path);
    const known = this.#files.get(path);
    if (known === undefined && this.#files.size >= MAX_FILES)
      throw new MoldauError(
        'INVALID_STATE',
        `${this.root} has more than ${MAX_FILES} files. Write the exports to a bucket, or remove old files.`,
      );
    const isSame =
      known?.bytes === version.bytes &&
      known.modifiedMs === version.modifiedMs &&
      known.content === version.content;
    if (isSame && (!isMutable || (version.modifiedMs ?? version.content) !== undefined)) return;
    if (known === undefined || known.content !== version.content) this.#commits++;
    this.#files.set(path, version);
    this.#changed.add(path);
  }

  async #describe(path: string, isMutable: boolean): Promise<FileVersion | undefined> {
    const fullPath = `${this.root}/${path}`;
    const modifiedMs = await this.#disk.modifiedMs?.(fullPath);
    const bytes = await this.#disk.fileSize(fullPath);
    if (HINT.test(path) && bytes <= MAX_HINT_BYTES) {
      const content = await readFileIfExists(this.#disk, fullPath);
      return content && { bytes: content.length, content: Buffer.from(content).toString('base64') };
    }
    return isMutable && bytes <= SMALL_FILE_BYTES && this.#isRecent(modifiedMs)
      ? { bytes }
      : { bytes, modifiedMs };
  }

  #isRecent(modifiedMs: number | undefined): boolean {
    return modifiedMs === undefined || Math.abs(this.#clock.now() - modifiedMs) < TIMESTAMP_STEP_MS;
  }

  #remove(path: string): void {
    if (!this.#files.delete(path)) return;
    this.#changed.add(path);
    this.#commits++;
  }

  #removeAll({ files, directories }: Directory, prefix: string): void {
    for (const name of files) this.#remove(prefix + name);
    for (const [name, child] of directories) this.#removeAll(child, `${prefix}${name}/`);
  }
}

/** Whether a path from a backup or from another node stays in the directory that it is relative to. */
export function isInnerPath(path: unknown): path is string {
  if (typeof path !== 'string' || path.length > MAX_PATH_LENGTH || path.includes('\0')) return false;
  // Windows has a second separator, and ignores the dots and spaces at the end of a name.
  const invalid = process.platform === 'win32' ? /^$|[\\:]|[. ]$/ : /^\.{0,2}$/;
  return !path.split('/').some((name) => invalid.test(name));
}

/**
 * Resolves to undefined if the file is missing or shorter.
 * @throws DiskError
 */
export async function readPart(
  disk: Disk,
  path: string,
  position: number,
  bytes: number,
): Promise<Uint8Array | undefined> {
  const file = await unlessMissing(disk.open(path, { mode: 'read' }));
  if (file === undefined) return undefined;
  try {
    const content = new Uint8Array(bytes);
    for (let done = 0; done < bytes;) {
      const count = await file.read(content.subarray(done), position + done);
      if (count === 0) return undefined;
      done += count;
    }
    return content;
  } finally {
    await file.close();
  }
}

/** Makes the names of these files durable, and those of their directories below `root`. */
export async function syncParents(disk: Disk, root: string, paths: Iterable<string>): Promise<void> {
  const directories = new Set<string>();
  for (const path of paths)
    for (let end = path.length; end !== -1;) {
      end = path.lastIndexOf('/', end - 1);
      directories.add(end === -1 ? root : `${root}/${path.slice(0, end)}`);
    }
  for (const directory of directories) await unlessMissing(disk.syncDirectory(directory));
}

async function unlessMissing<Result>(call: Promise<Result> | undefined): Promise<Result | undefined> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof DiskError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  }
}

const newDirectory = (): Directory => ({
  modifiedMs: undefined,
  files: new Set(),
  mutable: [],
  directories: new Map(),
});
