// The storage of an export or an archive: a directory, HDFS or a bucket. Paths are relative to the store, and
// use `/`. An export keeps its own metadata in `_moldau/`, which Hive and Spark skip because the name starts
// with an underscore.
//
// Invariants:
// - Every operation can be repeated after an error, even if the failed call took effect.
// - Once an operation of DirectoryStore has resolved, its effect survives a power failure. This also holds if
//   an earlier, failed attempt had already made the change.

import { randomUUID } from 'node:crypto';
import { access, constants, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { TableStore } from '@moldau/archive-format/table-store';
import { type Disk, DiskError, makeDurableDirectory, ObjectStoreError } from '@moldau/runtime';
import { ConnectorFailure, RetriableError } from '../api/connector.ts';
import { AccessError } from '../toolkit/access-error.ts';

export interface FileStore extends TableStore {
  /** Copies or moves a complete local file to `to`, and verifies that `bytes` bytes have arrived. */
  upload(staged: string, to: string, bytes: number): Promise<void>;
  /** Renames a file, atomically for readers. Succeeds if the file has already been renamed. */
  move(from: string, to: string): Promise<void>;
  /**
   * Makes an earlier `move()` or `claim()` of `path` durable. Needed only if the result of those calls can
   * become visible before it is durable.
   */
  sync?(path: string): Promise<void>;
  /** Yields the paths of the files in a directory and its subdirectories. */
  listTree(directory: string): AsyncIterable<string>;
}

/** System errors that a retry cannot fix. */
const PERMANENT_SYSTEM_CODES: ReadonlySet<unknown> = new Set([
  'ENAMETOOLONG',
  'ENOTDIR',
  'EISDIR',
  'EINVAL',
  'ELOOP',
]);

/** A directory also denies access while its volume is not mounted. */
const DENIED_SYSTEM_CODES: ReadonlySet<unknown> = new Set(['EACCES', 'EPERM']);

/**
 * Converts a disk or object store error to a RetriableError or ConnectorFailure. Returns other errors
 * unchanged.
 */
export function classify(error: unknown): unknown {
  if (!(error instanceof DiskError || error instanceof ObjectStoreError)) return error;
  const systemCode = (error.cause as { code?: unknown } | undefined)?.code;
  if (error.code === 'NON_RETRIABLE' || DENIED_SYSTEM_CODES.has(systemCode))
    return new AccessError(error.message, { cause: error });
  const permanent = error.code === 'DENIED' || PERMANENT_SYSTEM_CODES.has(systemCode);
  return new (permanent ? ConnectorFailure : RetriableError)(error.message, { cause: error });
}

export function rethrowClassified(error: unknown): never {
  throw classify(error);
}

/**
 * Throws IncompleteFile unless a file has the expected size. After this failure, the file must be rebuilt
 * from the records.
 */
export function checkSize(path: string, actual: number, expected: number): void {
  if (actual !== expected) throw new IncompleteFile(`${path} has ${actual} bytes instead of ${expected}.`);
}

export class IncompleteFile extends RetriableError {
  override readonly name = 'IncompleteFile';
}

const MAX_CACHED_DIRECTORIES = 10_000;

/** Stores files in a local directory. */
export class DirectoryStore implements FileStore {
  readonly #disk: Disk;
  readonly #root: string;
  /** Directories whose creation is known to be durable. */
  readonly #durableDirectories = new Set<string>();

  constructor(disk: Disk, root: string) {
    this.#disk = disk;
    this.#root = root;
  }

  async upload(staged: string, to: string, bytes: number): Promise<void> {
    await this.#rename(staged, this.#path(to));
    checkSize(this.#path(to), await this.#disk.fileSize(this.#path(to)), bytes);
  }

  async move(from: string, to: string): Promise<void> {
    await this.#rename(this.#path(from), this.#path(to));
  }

  async write(path: string, content: Uint8Array): Promise<void> {
    const target = this.#path(path);
    const directory = await this.#makeParent(target);
    await this.#withDraft(target, content, (draft) => this.#disk.rename(draft, target));
    await this.#disk.syncDirectory(directory);
  }

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    const target = this.#path(path);
    const directory = await this.#makeParent(target);
    let created = true;
    await this.#withDraft(target, content, (draft) =>
      this.#disk.link(draft, target).catch(async (error: unknown) => {
        if (!(await this.#disk.exists(target))) throw error;
        created = false;
      }),
    );
    await this.#disk.syncDirectory(directory);
    return created;
  }

  async sync(path: string): Promise<void> {
    const directory = parentDirectory(this.#path(path));
    if (await this.#disk.exists(directory)) await this.#disk.syncDirectory(directory);
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    const file = await this.#disk.open(this.#path(path), { mode: 'read' }).catch((error: unknown) => {
      if (!(error instanceof DiskError && error.code === 'NOT_FOUND')) throw error;
    });
    if (file === undefined) return undefined;
    try {
      const content = new Uint8Array(await file.size());
      const length = await file.read(content, 0);
      return content.subarray(0, length);
    } finally {
      await file.close();
    }
  }

  async list(directory: string): Promise<readonly string[]> {
    const path = this.#path(directory);
    if (!(await this.#disk.exists(path))) return [];
    return (await this.#disk.list(path)).filter(({ kind }) => kind !== 'directory').map(({ name }) => name);
  }

  async *listTree(directory: string): AsyncIterable<string> {
    if (!(await this.#disk.exists(this.#path(directory)))) return;
    for (const { name, kind } of await this.#disk.list(this.#path(directory)))
      if (kind === 'directory') yield* this.listTree(`${directory}/${name}`);
      else yield `${directory}/${name}`;
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) await this.#disk.remove(this.#path(path));
    for (const directory of new Set(paths.map((path) => parentDirectory(this.#path(path)))))
      if (await this.#disk.exists(directory)) await this.#disk.syncDirectory(directory);
  }

  /** Writes a durable file beside `target`, and removes its name after `publish`. */
  async #withDraft(
    target: string,
    content: Uint8Array,
    publish: (draft: string) => Promise<void>,
  ): Promise<void> {
    // Use a random name, because process ids are not unique across containers that share a volume.
    const draft = `${target}.${randomUUID()}.draft`;
    const file = await this.#disk.open(draft, { mode: 'create' });
    try {
      try {
        await file.writeDurably([content], 0);
      } finally {
        await file.close();
      }
      await publish(draft);
    } finally {
      await this.#disk.remove(draft);
    }
  }

  #path(path: string): string {
    return `${this.#root}/${path}`;
  }

  async #rename(from: string, to: string): Promise<void> {
    const directory = await this.#makeParent(to);
    // An earlier attempt, or the partition's next owner, may already have renamed the file.
    if ((await this.#disk.exists(from)) || !(await this.#disk.exists(to))) await this.#disk.rename(from, to);
    await this.#disk.syncDirectory(directory);
  }

  /** Creates the parent directory of `file`, and syncs its ancestors. Returns the parent directory. */
  async #makeParent(file: string): Promise<string> {
    const directory = parentDirectory(file);
    // A retention job may have removed the directory since it was cached.
    if (this.#durableDirectories.has(directory) && (await this.#disk.exists(directory))) return directory;
    this.#durableDirectories.delete(directory);
    await this.#disk.makeDirectory(directory);
    for (let current = directory; current.length > this.#root.length; current = parentDirectory(current))
      await this.#disk.syncDirectory(parentDirectory(current));
    await makeDurableDirectory(this.#disk, this.#root);
    if (this.#durableDirectories.size >= MAX_CACHED_DIRECTORIES) this.#durableDirectories.clear();
    this.#durableDirectories.add(directory);
    return directory;
  }
}

/**
 * Checks that a local directory is writable, or can be created.
 *
 * @param config the name of the config that holds the directory
 */
export async function requireWritable(directory: string, config: string): Promise<void> {
  try {
    if (!(await stat(directory)).isDirectory()) throw new Error(`${directory} is not a directory`);
    await access(directory, constants.W_OK | constants.X_OK);
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code === 'ENOENT' && dirname(directory) !== directory)
      return requireWritable(dirname(directory), config);
    throw new ConnectorFailure(
      `The worker cannot write to "${config}". Choose another path, or make ${directory} a directory that ` +
        "the worker's user can write to",
      { cause },
    );
  }
}

function parentDirectory(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}
