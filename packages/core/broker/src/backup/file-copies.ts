// Keeps a copy of the connectors' files in the backup. file-index.ts has the format.
//
//   scan the directory --> upload the new pieces --> publish the state, which the next point gets
//          ^                      | a file has vanished
//          +----------------------+
//
// A point is taken before the scan, so its files are never older than its offsets. If the uploads take long,
// the points continue with the earlier files, and the backup's age shows that.
//
// Invariants:
// - Only a complete, consistent state is published.
// - A piece that has left the state never returns, and a new one has a later time than the state. So a piece
//   is garbage if it is as old as the oldest point's scan, and that point lacks it.
// - A piece has bytes of only one file, so a deleted file leaves the store when its last cycle does.
import { forEachConcurrent, sleep } from '@moldau/primitives';
import type { Clock, Disk, Random } from '@moldau/runtime';
import { FileTree, type FileVersion, readPart } from '@moldau/runtime/file-tree';
import type { BackupStore } from './backup-store.ts';
import {
  type CopiedFile,
  digestPiece,
  FileIndex,
  type IndexSource,
  listPieces,
  MAX_PIECE_BYTES,
  type Piece,
  pieceKey,
  readFileIndex,
  type Revision,
  scanTimeOf,
} from './file-index.ts';
import { BackupError, damageError, type StoredFiles, type StoredManifest, sumBytes } from './manifest.ts';

/** How long a point waits for its files. */
const MAX_WAIT_MS = 2000;
const MAX_ATTEMPTS = 20;
const MAX_CONCURRENT_FILES = 4;
/** A file that has grown counts as appended to if this much of its former end is unchanged. */
const COMPARED_BYTES = 64 * 1024;
const NAME_BYTES = 12;
const REMOVED_PER_REQUEST = 1000;
/** A backup without a key omits the files from which a connector can read a private key. */
const SECRET_FILE = /\.(?:key|pem|p8|p12|pfx|jks|keystore|keytab)$/i;

export interface FileCopiesOptions {
  readonly store: BackupStore;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
  /** The connectors' directory. */
  readonly root: string;
  readonly signal: AbortSignal;
  readonly onUploaded: (bytes: number) => void;
  readonly onFailure: (error: unknown) => void;
}

export class FileCopies implements IndexSource {
  readonly files: Map<string, CopiedFile>;
  revision: Revision = { paths: [] };
  /** When the scan of `files` began, in ms since the Unix epoch. It only rises. 0 before the first scan. */
  scanMs: number;
  /** Set while the latest attempt has failed. */
  error: string | undefined;
  readonly #options: FileCopiesOptions;
  readonly #tree: FileTree;
  readonly #stopped = new AbortController();
  readonly #signal: AbortSignal;
  /** The paths that can differ from `files`, and what has been uploaded for them. */
  readonly #pending = new Map<string, CopiedFile | undefined>();
  /** The pending paths that have changed since their upload. */
  readonly #unchecked = new Set<string>();
  /** The names of the pieces of `files` that the store has lost. */
  readonly #lost = new Set<string>();
  /** No piece of a stored point has a later time. */
  readonly #storedScanMs: number;
  #inherited: { readonly stored: StoredFiles; readonly index: FileIndex } | undefined;
  #running: Promise<void> | undefined;
  /** These are monotonic times. */
  #requestedMs = Infinity;
  #completeMs: number;
  /** The oldest cycle when the garbage was last deleted. */
  #sweptCycle: number | undefined;

  /**
   * @param heads the last manifests of the cycles, oldest first
   * @param onDamage called if the newest list cannot be read. All files are then uploaded again.
   * @throws ObjectStoreError
   */
  static async open(
    options: FileCopiesOptions,
    heads: readonly StoredManifest[],
    onDamage: (cycle: number, error: unknown) => void,
  ): Promise<FileCopies> {
    const storedScanMs = Math.max(0, ...heads.map(({ point }) => point?.files?.scanMs ?? 0));
    const head = heads.findLast(({ point }) => point !== null);
    const stored = head?.point?.files;
    const files =
      stored &&
      (await readFileIndex(options.store, head.cycle, stored.index).catch((error: unknown) =>
        onDamage(head.cycle, error),
      ));
    if (stored === undefined || files === undefined)
      return new FileCopies(options, new Map(), 0, storedScanMs);
    const copies = new FileCopies(options, files, stored.scanMs, storedScanMs);
    copies.#inherited = { stored, index: FileIndex.resume(copies, stored) };
    return copies;
  }

  private constructor(
    options: FileCopiesOptions,
    files: Map<string, CopiedFile>,
    scanMs: number,
    storedScanMs: number,
  ) {
    const { disk, clock, root, signal } = options;
    this.#options = options;
    this.#tree = new FileTree(disk, clock, root);
    this.#signal = AbortSignal.any([signal, this.#stopped.signal]);
    this.files = files;
    this.scanMs = scanMs;
    this.#storedScanMs = storedScanMs;
    this.#completeMs = clock.monotonic() - (scanMs === 0 ? 0 : Math.max(0, clock.now() - scanMs));
    for (const path of files.keys()) this.#pending.set(path, undefined);
  }

  /** The monotonic time since which the copy can lack changes. Infinity if the latest update is complete. */
  get behindSinceMs(): number {
    return this.#completeMs >= this.#requestedMs ? Infinity : this.#completeMs;
  }

  /** Returns the index of an earlier process if a point names it, but only at the first call. */
  takeIndex(stored: StoredFiles | undefined): FileIndex | undefined {
    const inherited = this.#inherited;
    this.#inherited = undefined;
    return JSON.stringify(inherited?.stored) === JSON.stringify(stored) ? inherited?.index : undefined;
  }

  /** Copies the changes. If that takes long, it continues after the call. Never rejects. */
  async update(): Promise<void> {
    const { clock } = this.#options;
    this.#requestedMs = clock.monotonic();
    if (this.#running !== undefined) return;
    const ended = new AbortController();
    this.#running = this.#run().finally(() => {
      this.#running = undefined;
      ended.abort();
    });
    await sleep(clock, MAX_WAIT_MS, ended.signal);
  }

  stop(): void {
    this.#stopped.abort();
  }

  /**
   * Returns an error if the store has lost a piece. The next update uploads it again.
   * @throws ObjectStoreError
   */
  async findDamage(): Promise<BackupError | undefined> {
    const files = [...this.files];
    const sizes = files.length === 0 ? undefined : await listPieces(this.#options.store);
    let damage: BackupError | undefined;
    for (const [path, { pieces }] of files)
      for (const { name, storedBytes } of pieces) {
        if (sizes!.get(name) === storedBytes) continue;
        damage ??= damageError(pieceKey(name), sizes!.has(name) ? 'has a wrong size' : 'is missing');
        this.#lost.add(name);
        this.#requestedMs = Infinity;
        if (!this.#pending.has(path)) this.#pending.set(path, undefined);
      }
    return damage;
  }

  /**
   * Deletes the pieces that only expired cycles had.
   * @param oldest the last manifest of the oldest cycle that has a point
   * @throws BackupError or ObjectStoreError
   */
  async sweep(oldest: StoredManifest): Promise<void> {
    const { store } = this.#options;
    const { cycle, point } = oldest;
    if (cycle === this.#sweptCycle) return;
    const sizes = await listPieces(store);
    if (sizes.size > 0) {
      // An earlier cycle whose last manifest is damaged still has points.
      if ((await store.listCycles())[0] !== cycle) return;
      const { firstTimeMs, timeMs } = point!;
      const first = timeMs <= firstTimeMs ? { head: oldest } : await store.findAtTime(oldest, firstTimeMs);
      if ('damage' in first && first.damage !== undefined) throw first.damage;
      const { scanMs = 0, index = [] } = first.head?.point?.files ?? {};
      // A former owner can have stored that point after this one had read its list.
      for (const files of [await readFileIndex(store, cycle, index), this.files])
        for (const { pieces } of files.values()) for (const { name } of pieces) sizes.delete(name);
      const keys = [...sizes.keys()].filter((name) => scanTimeOf(name) <= scanMs).map(pieceKey);
      for (let start = 0; start < keys.length; start += REMOVED_PER_REQUEST) {
        this.#signal.throwIfAborted();
        await store.objects.remove(keys.slice(start, start + REMOVED_PER_REQUEST));
      }
    }
    this.#sweptCycle = cycle;
  }

  async #run(): Promise<void> {
    try {
      for (let attempts = 1; !(await this.#copyChanges()); attempts++)
        if (attempts === MAX_ATTEMPTS)
          throw new BackupError('NO_POINT', `The files in ${this.#options.root} vanish before their upload.`);
      this.error = undefined;
    } catch (error) {
      if (this.#signal.aborted) return;
      this.#options.onFailure(error);
      this.error = (error as Error).message;
    }
  }

  /** Returns false if a file has vanished before its upload. */
  async #copyChanges(): Promise<boolean> {
    const { clock, store } = this.#options;
    this.#signal.throwIfAborted();
    const startMs = clock.monotonic();
    const scanMs = Math.max(Math.floor(clock.now()), this.scanMs + 1, this.#storedScanMs + 1);
    await this.#tree.scan();
    for (const path of this.#tree.takeChanges()) {
      if (!this.#pending.has(path)) this.#pending.set(path, undefined);
      this.#unchecked.add(path);
    }
    const isCopied = (path: string): boolean => store.cipher.secret !== undefined || !SECRET_FILE.test(path);
    // A table soon deletes its metadata files, and keeps the others for an hour.
    const rank = (path: string): number => (path.endsWith('.json') ? 0 : 1);
    const paths = [...this.#pending.keys()].sort((a, b) => rank(a) - rank(b));
    const lost = new Set(this.#lost);
    let isComplete = true;
    const errors: unknown[] = [];
    await forEachConcurrent(paths, MAX_CONCURRENT_FILES, async (path) => {
      const version = isCopied(path) ? this.#tree.files.get(path) : undefined;
      if (version === undefined) return void this.#pending.set(path, undefined);
      const uploaded = this.#pending.get(path);
      if (errors.length > 0 || (uploaded && !this.#unchecked.has(path) && !hasAny(uploaded, lost))) return;
      try {
        const copy = await this.#copyFile(path, version, uploaded ?? this.files.get(path), scanMs, lost);
        if (copy === undefined) {
          isComplete = false;
          return await this.#tree.recheck(path);
        }
        this.#pending.set(path, copy);
        this.#unchecked.delete(path);
      } catch (error) {
        errors.push(error);
      }
    });
    if (errors.length > 0) throw errors[0];
    // An audit can have found a lost piece meanwhile.
    if (!isComplete || this.#lost.size > lost.size) return false;
    this.#publish();
    this.scanMs = scanMs;
    this.#completeMs = startMs;
    return true;
  }

  #publish(): void {
    const paths: string[] = [];
    for (const [path, file] of this.#pending) {
      if (JSON.stringify(file) === JSON.stringify(this.files.get(path))) continue;
      if (file === undefined) this.files.delete(path);
      else this.files.set(path, file);
      paths.push(path);
    }
    if (paths.length > 0 || this.scanMs === 0) this.revision = this.revision.next = { paths };
    this.#pending.clear();
    this.#unchecked.clear();
    this.#lost.clear();
  }

  /** Returns undefined if the file has vanished or shrunk since the scan. */
  async #copyFile(
    path: string,
    version: FileVersion,
    earlier: CopiedFile | undefined,
    scanMs: number,
    lost: ReadonlySet<string>,
  ): Promise<CopiedFile | undefined> {
    const { bytes, modifiedMs, content } = version;
    if (content !== undefined) return { bytes, content, pieces: [] };
    const usable = earlier === undefined || hasAny(earlier, lost) ? undefined : earlier;
    if (modifiedMs !== undefined && usable?.modifiedMs === modifiedMs && usable.bytes === bytes)
      return usable;
    const pieces =
      usable !== undefined && (await this.#startsWith(path, usable, bytes)) ? [...usable.pieces] : [];
    let position = sumBytes(pieces);
    // Without this, a file that grows slowly would get a piece for each point.
    while (position < bytes && pieces.length > 0) {
      const last = pieces.at(-1)!.bytes;
      if (last > bytes - position || last + bytes - position > MAX_PIECE_BYTES) break;
      position -= pieces.pop()!.bytes;
    }
    while (position < bytes) {
      const part = await this.#read(path, position, Math.min(MAX_PIECE_BYTES, bytes - position));
      if (part === undefined) return undefined;
      pieces.push(await this.#upload(part, scanMs));
      position += part.length;
    }
    return { bytes, modifiedMs, pieces };
  }

  async #startsWith(path: string, earlier: CopiedFile, bytes: number): Promise<boolean> {
    if (earlier.bytes > bytes) return false;
    const firstCompared = earlier.bytes === bytes ? 0 : earlier.bytes - COMPARED_BYTES;
    let position = 0;
    for (const piece of earlier.pieces) {
      if (position + piece.bytes > firstCompared) {
        const part = await this.#read(path, position, piece.bytes);
        if (part === undefined || digestPiece(part) !== piece.digest) return false;
      }
      position += piece.bytes;
    }
    return true;
  }

  #read(path: string, position: number, bytes: number): Promise<Uint8Array | undefined> {
    this.#signal.throwIfAborted();
    return readPart(this.#options.disk, `${this.#options.root}/${path}`, position, bytes);
  }

  async #upload(content: Uint8Array, scanMs: number): Promise<Piece> {
    const { store, random, onUploaded } = this.#options;
    const name = `${scanMs}-${Buffer.from(random.bytes(NAME_BYTES)).toString('hex')}`;
    const body = store.cipher.seal(pieceKey(name), content);
    const storedBytes = body.reduce((sum, { length }) => sum + length, 0);
    await store.objects.put(pieceKey(name), body, { signal: this.#signal });
    onUploaded(storedBytes);
    return { name, bytes: content.length, storedBytes, digest: digestPiece(content) };
  }
}

const hasAny = ({ pieces }: CopiedFile, names: ReadonlySet<string>): boolean =>
  pieces.some(({ name }) => names.has(name));
