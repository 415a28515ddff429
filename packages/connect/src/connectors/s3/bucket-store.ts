// Stores an archive in a bucket. Objects cannot be renamed, so a move copies the object and deletes the original.
//
// Invariants: a conditional write lets only one worker claim a name. A key is never written with different bytes.

import type { Disk, ObjectStore } from '@moldau/runtime';
import { ObjectStoreError } from '@moldau/runtime';
import { checkSize, type FileStore } from '../../archive/file-store.ts';

export class BucketStore implements FileStore {
  readonly #disk: Disk;
  readonly #bucket: ObjectStore;

  constructor(disk: Disk, bucket: ObjectStore) {
    this.#disk = disk;
    this.#bucket = bucket;
  }

  async upload(staged: string, to: string, bytes: number): Promise<void> {
    const file = await this.#disk.open(staged, { mode: 'read' });
    try {
      const content = new Uint8Array(await file.size());
      let size = 0;
      for (let length = 1; length > 0 && size < content.length; size += length)
        length = await file.read(content.subarray(size), size);
      checkSize(staged, size, bytes);
      // The store verifies the upload's checksum.
      await this.#bucket.put(to, [content]);
    } finally {
      await file.close();
    }
  }

  async move(from: string, to: string): Promise<void> {
    let content: Uint8Array;
    try {
      content = await this.#bucket.get(from);
    } catch (error) {
      // An earlier attempt, or the partition's next owner, may have moved it.
      const isMissing = error instanceof ObjectStoreError && error.code === 'NOT_FOUND';
      if (isMissing && (await this.#bucket.list(to)).some(({ key }) => key === to)) return;
      throw error;
    }
    await this.#bucket.put(to, [content]);
    await this.#bucket.remove([from]);
  }

  async claim(path: string, content: Uint8Array): Promise<boolean> {
    try {
      await this.#bucket.put(path, [content], { ifAbsent: true });
      return true;
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'EXISTS') return false;
      throw error;
    }
  }

  read(path: string): Promise<Uint8Array> {
    return this.#bucket.get(path);
  }

  async list(directory: string): Promise<readonly string[]> {
    const names: string[] = [];
    let after: string | undefined;
    for (;;) {
      const page = await this.#bucket.list(`${directory}/`, after);
      if (page.length === 0) return names;
      names.push(...page.map(({ key }) => key.slice(directory.length + 1)));
      after = page.at(-1)!.key;
    }
  }

  remove(paths: readonly string[]): Promise<void> {
    return this.#bucket.remove(paths);
  }
}
