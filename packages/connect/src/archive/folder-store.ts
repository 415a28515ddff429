// Stores an archive in a local directory.
//
// Invariants: an operation that has resolved survives a power failure, even if an earlier attempt did the work.

import { randomUUID } from 'node:crypto';
import type { Disk } from '@moldau/runtime';
import { checkSize, type FileStore } from './file-store.ts';

const MAX_CACHED_DIRECTORIES = 10_000;

export class DirectoryStore implements FileStore {
  readonly #disk: Disk;
  readonly #root: string;
  /** Directories whose creation is known to be durable. */
  readonly #durable = new Set<string>();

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

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    const target = this.#path(path);
    const directory = await this.#makeParent(target);
    // Process ids are not unique across containers that share a volume.
    const draft = `${target}.${randomUUID()}.draft`;
    const file = await this.#disk.open(draft, { mode: 'create' });
    try {
      await file.writeDurably([content], 0);
    } finally {
      await file.close();
    }
    let created = true;
    try {
      await this.#disk.link(draft, target);
    } catch (error) {
      if (!(await this.#disk.exists(target))) throw error;
      created = false;
    } finally {
      await this.#disk.remove(draft);
    }
    await this.#disk.syncDirectory(directory);
    return created;
  }

  async sync(path: string): Promise<void> {
    const directory = parentDirectory(this.#path(path));
    if (await this.#disk.exists(directory)) await this.#disk.syncDirectory(directory);
  }

  async read(path: string): Promise<Uint8Array> {
    const file = await this.#disk.open(this.#path(path), { mode: 'read' });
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
    return (await this.#disk.list(path)).map(({ name }) => name);
  }

  async remove(paths: readonly string[]): Promise<void> {
    for (const path of paths) await this.#disk.remove(this.#path(path));
  }

  #path(path: string): string {
    return `${this.#root}/${path}`;
  }

  async #rename(from: string, to: string): Promise<void> {
    const directory = await this.#makeParent(to);
    // An earlier attempt, or the partition's next owner, may have renamed it.
    if ((await this.#disk.exists(from)) || !(await this.#disk.exists(to))) await this.#disk.rename(from, to);
    await this.#disk.syncDirectory(directory);
  }

  /** Creates the directory of a file, and syncs its ancestors up to the archive. */
  async #makeParent(file: string): Promise<string> {
    const directory = parentDirectory(file);
    // A retention job may have removed the directory since it was cached.
    if (this.#durable.has(directory) && (await this.#disk.exists(directory))) return directory;
    this.#durable.delete(directory);
    await this.#disk.makeDirectory(directory);
    for (let current = directory; current.length > this.#root.length; current = parentDirectory(current))
      await this.#disk.syncDirectory(parentDirectory(current));
    if (this.#durable.size >= MAX_CACHED_DIRECTORIES) this.#durable.clear();
    this.#durable.add(directory);
    return directory;
  }
}

function parentDirectory(path: string): string {
  return path.slice(0, path.lastIndexOf('/'));
}
