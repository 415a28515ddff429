// Lists, reads and deletes the objects of a backup. manifest.ts describes their layout.
//
// Invariants:
// - An object is verified before it is returned, and its size is checked before it is downloaded.
// - Only entire generations are deleted, and only if a later one has a point that is at least as old as the
//   retention period. The newest restorable point is therefore never deleted.
import { crc32c } from '@moldau/protocol/records';
import { type ObjectStore, ObjectStoreError, type StoredObject } from '@moldau/runtime';
import {
  BackupError,
  CHECKPOINT_INTERVAL,
  damageError,
  dataKey,
  type DataObject,
  decodeManifest,
  generationPrefix,
  isDamage,
  type Manifest,
  manifestKey,
  MAX_MANIFEST_BYTES,
  type PartitionCopy,
} from './manifest.ts';

const MAX_CONCURRENT_DOWNLOADS = 16;
const MAX_DOWNLOAD_BYTES = 48 * 1024 * 1024;
/** A broker supports far fewer partitions. The limit bounds the memory for a forged backup. */
const MAX_COPIES = 2_000_000;

/** The state of a generation after one of its manifests. */
export interface GenerationState {
  readonly manifest: Manifest;
  readonly copies: ReadonlyMap<string, PartitionCopy>;
}

export interface Download<Result> {
  readonly bytes: number;
  load(): Promise<Result>;
}

interface ListedManifest {
  readonly sequence: number;
  readonly bytes: number;
}

/** Every method can throw an ObjectStoreError. Those that read objects can also throw a BackupError. */
export class BackupStore {
  readonly objects: ObjectStore;

  constructor(objects: ObjectStore) {
    this.objects = objects;
  }

  /** Lists the generations that have any object, oldest first. */
  async listGenerations(): Promise<number[]> {
    const generations = new Set<number>();
    for (let after: string | undefined; ;) {
      const page = await this.objects.list('generations/', after);
      const last = page.at(-1)?.key;
      if (last === undefined) return [...generations];
      for (const { key } of page) {
        const digits = /^generations\/(\d{6})\//.exec(key)?.[1];
        if (digits !== undefined) generations.add(Number(digits));
      }
      // Skip the remaining objects of the last generation on this page.
      const next = last.replace(/^(generations\/\d{6}\/).*/s, '$1~');
      after = next > last ? next : last;
    }
  }

  /** Returns the generation's last manifest, if any. `hasGaps` is true if an earlier one is missing. */
  async readHead(generation: number): Promise<{ manifest: Manifest; hasGaps: boolean } | undefined> {
    let last: ListedManifest | undefined;
    let count = 0;
    for await (last of this.#listManifests(generation, 0)) count += 1;
    if (last === undefined) return undefined;
    return { manifest: await this.#readManifest(generation, last), hasGaps: count !== last.sequence + 1 };
  }

  /** Yields the manifests from the sequence `from` to `to`. Without `to`, it ends with the last one. */
  readManifests(generation: number, from: number, to?: number): AsyncGenerator<Manifest> {
    return downloadInOrder(this.#planManifestDownloads(generation, from, to));
  }

  async readState(generation: number, sequence: number): Promise<GenerationState> {
    const copies = new Map<string, PartitionCopy>();
    const checkpoint = sequence - (sequence % CHECKPOINT_INTERVAL);
    let manifest: Manifest | undefined;
    for await (manifest of this.readManifests(generation, checkpoint, sequence)) {
      for (const copy of manifest.copies) copies.set(copy.key, copy);
      if (copies.size > MAX_COPIES)
        throw damageError(manifestKey(generation, manifest.sequence), 'lists too many partitions');
    }
    return { manifest: manifest!, copies };
  }

  async readData(generation: number, object: DataObject): Promise<Uint8Array> {
    const key = dataKey(generation, object);
    const bytes = await this.#download(key, object.bytes);
    if (bytes.length !== object.bytes || crc32c(bytes) !== object.crc)
      throw damageError(key, 'has a wrong checksum');
    return bytes;
  }

  /** Deletes the generations that no restore to `oldestMs` or later needs, and returns their numbers. */
  async expire(oldestMs: number): Promise<number[]> {
    const generations = await this.listGenerations();
    let expiredCount = 0;
    for (let index = 1; index < generations.length; index++) {
      const head = await this.readHead(generations[index]!).catch(ignoreDamage);
      if (head === undefined || head.hasGaps || head.manifest.point === null) continue;
      if (head.manifest.point.firstTimeMs > oldestMs) break;
      expiredCount = index;
    }
    const expired = generations.slice(0, expiredCount);
    for (const generation of expired) {
      await this.#removeAll(`${generationPrefix(generation)}manifests/`);
      await this.#removeAll(generationPrefix(generation));
    }
    return expired;
  }

  async #removeAll(prefix: string): Promise<void> {
    for await (const page of this.#listPages(prefix)) await this.objects.remove(page.map(({ key }) => key));
  }

  async *#planManifestDownloads(
    generation: number,
    from: number,
    to: number | undefined,
  ): AsyncGenerator<Download<Manifest>> {
    let expected = from;
    let hasGap = false;
    for await (const listed of this.#listManifests(generation, from)) {
      hasGap = listed.sequence !== expected;
      if (hasGap) break;
      yield { bytes: listed.bytes, load: () => this.#readManifest(generation, listed) };
      if (expected === to) return;
      expected += 1;
    }
    if (!hasGap && to === undefined) return;
    // The error takes the manifest's place, so that the caller gets all earlier manifests.
    const error = damageError(manifestKey(generation, expected), 'is missing');
    yield { bytes: 0, load: () => Promise.reject(error) };
  }

  async *#listManifests(generation: number, from: number): AsyncGenerator<ListedManifest> {
    const prefix = `${generationPrefix(generation)}manifests/`;
    const after = from === 0 ? undefined : manifestKey(generation, from - 1);
    for await (const page of this.#listPages(prefix, after)) {
      for (const { key, bytes } of page) {
        const path = key.slice(prefix.length);
        if (/^\d{7}\/\d{3}$/.test(path)) yield { sequence: Number(path.replace('/', '')), bytes };
      }
    }
  }

  async *#listPages(prefix: string, after?: string): AsyncGenerator<readonly StoredObject[]> {
    for (let page = await this.objects.list(prefix, after); page.length > 0;) {
      yield page;
      page = await this.objects.list(prefix, page.at(-1)!.key);
    }
  }

  async #readManifest(generation: number, { sequence, bytes }: ListedManifest): Promise<Manifest> {
    const key = manifestKey(generation, sequence);
    if (bytes === 0 || bytes > MAX_MANIFEST_BYTES) throw damageError(key, `has ${bytes} bytes`);
    return decodeManifest(await this.#download(key, bytes), generation, sequence);
  }

  async #download(key: string, length: number): Promise<Uint8Array> {
    try {
      return await this.objects.get(key, { start: 0, length });
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'NOT_FOUND')
        throw damageError(key, 'is missing', error);
      throw error;
    }
  }
}

/** Runs several downloads at a time, within a memory limit, and yields their results in order. */
export async function* downloadInOrder<Result>(
  downloads: AsyncIterable<Download<Result>>,
): AsyncGenerator<Result> {
  const running: { readonly bytes: number; readonly result: Promise<Result> }[] = [];
  let runningBytes = 0;
  for await (const download of downloads) {
    while (
      running.length === MAX_CONCURRENT_DOWNLOADS ||
      (running.length > 0 && runningBytes + download.bytes > MAX_DOWNLOAD_BYTES)
    ) {
      const oldest = running.shift()!;
      yield await oldest.result;
      runningBytes -= oldest.bytes;
    }
    const result = download.load();
    // The error is thrown when it is this download's turn.
    result.catch(() => {});
    running.push({ bytes: download.bytes, result });
    runningBytes += download.bytes;
  }
  for (const { result } of running) yield await result;
}

export function ignoreDamage(error: unknown): undefined {
  if (!isDamage(error)) throw error;
}

/** @throws BackupError `TOO_LARGE` if a restore would reject an object of this size */
export function checkObjectSize(content: string, bytes: number, maxBytes: number): void {
  if (bytes > maxBytes)
    throw new BackupError(
      'TOO_LARGE',
      `Cannot back up ${content} of ${bytes} bytes, because the limit is ${maxBytes} bytes.`,
    );
}
