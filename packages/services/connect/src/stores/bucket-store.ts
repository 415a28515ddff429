// Keeps the files of an export or an archive in a bucket.
//
// Invariants:
// - claim() uses a conditional write, so only one worker can claim a path. The sink writes nothing before it
//   has verified that the store has conditional writes.
// - Only write() replaces an object with different bytes. A write that has failed can still arrive later.

import assert from 'node:assert/strict';
import {
  type Disk,
  MissingBucketError,
  type ObjectStore,
  ObjectStoreError,
  probeObjectStore,
} from '@moldau/runtime';
import type { BucketOptions } from '@moldau/runtime/node/buckets';
import { RetriableError, type SinkContext } from '../api/connector.ts';
import type { ConfigDef } from '../config/config-def.ts';
import { AccessError } from '../toolkit/access-error.ts';
import { ConfinedDisk } from '../toolkit/allowed-files.ts';
import { caHint, loadCa } from '../toolkit/http-client.ts';
import { asSentence, probeDestination } from '../toolkit/retry.ts';
import { checkSize, classify, type FileStore } from './file-store.ts';

/** The default of `flush.bytes` for a bucket. Each object is read into memory before it is uploaded. */
export const BUCKET_FLUSH_BYTES = 33_554_432;

/** A topic's commit files are in `_moldau/TOPIC`, and no topic has this name. */
export const PROBE_DIRECTORY = '_moldau/+probe';

/** A smaller object is read with one request. */
const FIRST_READ_BYTES = 256 * 1024;

interface ExportBucket {
  readonly options: Omit<BucketOptions, 'clock' | 'random'>;
  readonly stagingDirectory: string;
  /** The config to name if the store is unreachable. */
  readonly locationConfig: string;
  /** Ends the message if the store refuses the sink. */
  readonly hint: string;
}

/** The options of an ExportSink that depend on where it is stored. */
interface ExportStorage {
  readonly store: () => Promise<FileStore>;
  readonly closeStore: () => Promise<void>;
  readonly stagingParent: string;
  readonly disk: Disk;
}

/**
 * Stores files as objects in a bucket. Objects cannot be renamed, so move() copies the object
 * and deletes the original.
 */
export class BucketStore implements FileStore {
  readonly #disk: Disk | undefined;
  readonly #bucket: ObjectStore;

  /** @param disk the disk with the staged files. Only `upload()` needs it. */
  constructor(disk: Disk | undefined, bucket: ObjectStore) {
    this.#disk = disk;
    this.#bucket = bucket;
  }

  async upload(stagedPath: string, to: string, expectedBytes: number): Promise<void> {
    assert(this.#disk !== undefined);
    const file = await this.#disk.open(stagedPath, { mode: 'read' });
    try {
      const content = new Uint8Array(await file.size());
      let size = 0;
      for (let length = 1; length > 0 && size < content.length; size += length)
        length = await file.read(content.subarray(size), size);
      checkSize(stagedPath, size, expectedBytes);
      // The object store verifies the upload's checksum.
      await this.#bucket.put(to, [content]);
    } finally {
      await file.close();
    }
  }

  async move(from: string, to: string): Promise<void> {
    let content: Uint8Array;
    try {
      content = await this.#readLarge(from);
    } catch (error) {
      // An earlier attempt, or the partition's next owner, might already have moved the object.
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

  write(path: string, content: Uint8Array): Promise<void> {
    return this.#bucket.put(path, [content]);
  }

  async read(path: string): Promise<Uint8Array | undefined> {
    try {
      const start = await this.#bucket.get(path, { start: 0, length: FIRST_READ_BYTES });
      // The copy frees the rest of the buffer.
      return start.length < FIRST_READ_BYTES ? new Uint8Array(start) : await this.#readLarge(path);
    } catch (error) {
      if (error instanceof ObjectStoreError && error.code === 'NOT_FOUND') return undefined;
      throw error;
    }
  }

  async list(directory: string): Promise<readonly string[]> {
    const names: string[] = [];
    for await (const path of this.listTree(directory)) names.push(path.slice(directory.length + 1));
    return names.filter((name) => !name.includes('/'));
  }

  async *listTree(directory: string): AsyncIterable<string> {
    let after: string | undefined;
    for (;;) {
      const page = await this.#bucket.list(`${directory}/`, after);
      if (page.length === 0) return;
      yield* page.map(({ key }) => key);
      after = page.at(-1)!.key;
    }
  }

  remove(paths: readonly string[]): Promise<void> {
    return this.#bucket.remove(paths);
  }

  /** Only a read of a known length gets a timeout that grows with the file. */
  async #readLarge(path: string): Promise<Uint8Array> {
    const length = (await this.#bucket.list(path)).find(({ key }) => key === path)?.bytes ?? 0;
    return await this.#bucket.get(path, length === 0 ? undefined : { start: 0, length });
  }
}

/** Opens and probes the bucket. If it is unreachable, the export retries when it needs the store. */
export async function connectExportBucket(
  { config, clock, random, logger, dryRun, allowedPaths }: SinkContext<ConfigDef>,
  { options, stagingDirectory, locationConfig, hint }: ExportBucket,
): Promise<ExportStorage> {
  const { openBucket } = await import('@moldau/runtime/node/buckets');
  const { mustExist = false } = options;
  let bucket: Promise<ObjectStore> | undefined;
  const open = async (): Promise<ObjectStore> =>
    await openBucket({
      ...options,
      ca: await loadCa(config, allowedPaths),
      // A file cannot be split, so a slow connection needs more time for it.
      timeoutGrowth: 4,
      mustExist: mustExist || dryRun !== undefined,
      clock,
      random,
    });
  const connectToBucket = (): Promise<ObjectStore> =>
    open().catch((error: unknown) => {
      bucket = undefined;
      if (!(error instanceof ObjectStoreError)) throw error;
      if (error.code === 'UNAVAILABLE')
        throw new RetriableError(`${error.message} ("${locationConfig}")${caHint(error)}`, { cause: error });
      throw new AccessError(`${asSentence(error.message)} ${hint}`, { cause: error });
    });
  const connectAndProbe = async (): Promise<ObjectStore> => {
    const store = await connectToBucket();
    try {
      // A dry run writes nothing.
      if (dryRun === undefined)
        await probeObjectStore(store, { clock, random }, { directory: PROBE_DIRECTORY });
      return store;
    } catch (error) {
      bucket = undefined;
      store.close();
      throw classify(error);
    }
  };
  await probeDestination(() => (bucket ??= connectAndProbe()), { logger, dryRun }).catch((error: Error) => {
    // A dry run does not create the bucket, but the task will.
    if (mustExist || dryRun === undefined || !(error.cause instanceof MissingBucketError)) throw error;
  });
  const disk = new ConfinedDisk(stagingDirectory, allowedPaths);
  return {
    store: async () => new BucketStore(disk, await (bucket ??= connectAndProbe())),
    closeStore: async () => (await bucket?.catch(() => undefined))?.close(),
    stagingParent: stagingDirectory,
    disk,
  };
}
