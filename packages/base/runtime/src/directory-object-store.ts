// An ObjectStore in a directory, usually on another disk or a network file system. A key is a relative path.
//
// An object is written and synced in `.tmp/`, and then linked to its name. Linking fails if the name exists,
// which provides the conditional write.
//
// Invariants:
// - Only one disk call runs at a time, so a file system that hangs occupies only one thread of the pool.
// - It deletes only the given keys, its own temporary files and empty directories.
// - A write leaves MIN_FREE_BYTES free, in case the file system is that of the broker's own data.
import { Mutex } from '@moldau/primitives';
import type { Clock } from './clock.ts';
import { type Disk, DiskError } from './disk.ts';
import {
  assertObjectKey,
  isObjectKey,
  type ObjectRange,
  type ObjectStore,
  ObjectStoreError,
  type PutOptions,
  type StoredObject,
} from './object-store.ts';
import type { Random } from './random.ts';
import { makeDurableDirectory } from './small-files.ts';

const TEMPORARY_DIRECTORY = '.tmp';
const TEMPORARY_NAME = /^\d+-[\da-f]{16}$/;
/** A temporary file of this age was left by a crash. */
const STALE_AFTER_MS = 3_600_000;
const MAX_KEYS_PER_LIST = 1000;
const MIN_FREE_BYTES = 1024 ** 3;
/** On a small file system, only this fraction has to stay free. */
const MIN_FREE_FRACTION = 0.1;

interface DirectoryDeps {
  /** Outside a simulation, it must be a SharedDirectoryDisk. */
  readonly disk: Disk;
  readonly clock: Clock;
  readonly random: Random;
}

export class DirectoryObjectStore implements ObjectStore {
  readonly name: string;
  readonly #deps: DirectoryDeps;
  readonly #disk: Disk;
  readonly #mutex = new Mutex();
  /** The directories that this process has made durable. */
  readonly #durableDirectories = new Set<string>();

  /** @param directory an absolute path. The first write creates the directory. */
  constructor(directory: string, deps: DirectoryDeps) {
    this.name = directory;
    this.#deps = deps;
    this.#disk = deps.disk;
  }

  put(key: string, body: readonly Uint8Array[], { ifAbsent = false }: PutOptions = {}): Promise<void> {
    assertObjectKey(key);
    return this.#run(async () => {
      const path = `${this.name}/${key}`;
      await this.#prepareDirectory(parentOf(path));
      const temporary = await this.#writeTemporaryFile(body);
      try {
        await (ifAbsent ? this.#link(temporary, path) : this.#disk.rename(temporary, path));
      } finally {
        await this.#disk.remove(temporary);
      }
      await this.#disk.syncDirectory(parentOf(path));
    });
  }

  get(key: string, range?: ObjectRange): Promise<Uint8Array> {
    assertObjectKey(key);
    return this.#run(async () => {
      const path = `${this.name}/${key}`;
      const file = await this.#disk.open(path, { mode: 'read' }).catch((cause: unknown) => {
        throw isNotFound(cause)
          ? new ObjectStoreError('NOT_FOUND', `${path} does not exist`, { cause })
          : cause;
      });
      try {
        const bytes = range?.into ?? new Uint8Array(range?.length ?? (await file.size()));
        let length = 0;
        while (length < bytes.length) {
          const count = await file.read(bytes.subarray(length), (range?.start ?? 0) + length);
          if (count === 0) break;
          length += count;
        }
        return bytes.subarray(0, length);
      } finally {
        await file.close();
      }
    });
  }

  async remove(keys: readonly string[]): Promise<void> {
    keys.forEach(assertObjectKey);
    for (const key of keys) await this.#run(() => this.#disk.remove(`${this.name}/${key}`));
    for (const directory of new Set(keys.map(parentOf))) await this.#run(() => this.#prune(directory));
  }

  list(prefix: string, after = ''): Promise<readonly StoredObject[]> {
    return this.#run(async () => {
      const found: StoredObject[] = [];
      await this.#collect('', prefix, after, found);
      return found;
    });
  }

  close(): void {
    // No file stays open.
  }

  #run<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#mutex.run(work).catch((cause: unknown) => {
      if (!(cause instanceof DiskError)) throw cause;
      // The file system might have been unmounted or emptied.
      this.#durableDirectories.clear();
      throw new ObjectStoreError('UNAVAILABLE', cause.message, { cause });
    });
  }

  async #prepareDirectory(path: string): Promise<void> {
    if (this.#durableDirectories.has(path)) return;
    await makeDurableDirectory(this.#disk, path);
    this.#durableDirectories.add(path);
  }

  async #writeTemporaryFile(body: readonly Uint8Array[]): Promise<string> {
    const { clock, random } = this.#deps;
    const directory = `${this.name}/${TEMPORARY_DIRECTORY}`;
    await this.#prepareDirectory(directory);
    for (const { name, kind } of await this.#disk.list(directory))
      if (
        kind === 'file' &&
        TEMPORARY_NAME.test(name) &&
        Number.parseInt(name, 10) < clock.now() - STALE_AFTER_MS
      )
        await this.#disk.remove(`${directory}/${name}`);
    await this.#checkSpace(body.reduce((sum, { length }) => sum + length, 0));
    const path = `${directory}/${Math.floor(clock.now())}-${Buffer.from(random.bytes(8)).toString('hex')}`;
    const file = await this.#disk.open(path, { mode: 'create', ownerOnly: true });
    try {
      await file.writeDurably(body, 0);
    } catch (error) {
      await this.#disk.remove(path);
      throw error;
    } finally {
      await file.close();
    }
    return path;
  }

  async #checkSpace(bytes: number): Promise<void> {
    const { free, total } = await this.#disk.space(this.name);
    const minFree = Math.floor(Math.min(MIN_FREE_BYTES, total * MIN_FREE_FRACTION));
    if (free - bytes < minFree)
      throw new ObjectStoreError(
        'UNAVAILABLE',
        `Cannot write to ${this.name}: its file system has ${free} bytes free, and ${minFree} must stay free`,
      );
  }

  async #link(temporary: string, path: string): Promise<void> {
    try {
      await this.#disk.link(temporary, path);
    } catch (cause) {
      if (!(await this.#disk.exists(path))) throw cause;
      throw new ObjectStoreError('EXISTS', `${path} already exists`, { cause });
    }
  }

  /** Removes the directory of a key, and its parents, as far as they are empty. */
  async #prune(directory: string): Promise<void> {
    for (let key = directory; key !== ''; key = parentOf(key)) {
      const path = `${this.name}/${key}`;
      await this.#disk.removeTree(path, { onlyIfEmpty: true });
      if (await this.#disk.exists(path)) return;
      this.#durableDirectories.delete(path);
    }
  }

  /** @param base empty, or the key of a directory with a final slash */
  async #collect(base: string, prefix: string, after: string, found: StoredObject[]): Promise<void> {
    const entries = (await this.#disk.list(`${this.name}/${base}`).catch(ignoreNotFound)) ?? [];
    const keys = entries
      .filter(
        ({ name, kind }) => kind !== 'other' && name !== TEMPORARY_DIRECTORY && isObjectKey(base + name),
      )
      .map(({ name, kind }) => `${base}${name}${kind === 'directory' ? '/' : ''}`);
    for (const key of keys.sort()) {
      if (found.length === MAX_KEYS_PER_LIST) return;
      if (key.endsWith('/')) {
        const matchesPrefix = key.startsWith(prefix) || prefix.startsWith(key);
        if (matchesPrefix && (key > after || after.startsWith(key)))
          await this.#collect(key, prefix, after, found);
      } else if (key.startsWith(prefix) && key > after) {
        const bytes = await this.#disk.fileSize(`${this.name}/${key}`).catch(ignoreNotFound);
        if (bytes !== undefined) found.push({ key, bytes });
      }
    }
  }
}

const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));

const isNotFound = (error: unknown): boolean => error instanceof DiskError && error.code === 'NOT_FOUND';

function ignoreNotFound(error: unknown): undefined {
  if (!isNotFound(error)) throw error;
}
