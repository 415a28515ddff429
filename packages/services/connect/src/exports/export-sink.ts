// The destination of an export sink (files, S3 or HDFS). Each partition has its own writer. The writers
// share a staging directory and a memory budget.
//
// A running connector builds files in its own staging directory before it publishes them, and locks that
// directory. The operating system releases the lock when the process exits, even after a crash.
//
//     staging.dir/moldau-staging-4c1f.../lock  held: a running connector owns the directory
//     staging.dir/moldau-staging-9a07.../lock  free: the next connector that starts deletes it
//
// Invariants:
// - A staging directory that cannot be locked is never deleted. On a file system without locks, the
//   directories of killed workers therefore remain.

import type { TopicPartition } from '@moldau/client';
import { type Disk, DiskError, type DiskLock } from '@moldau/runtime';
import type { Destination } from '../api/destination-api.ts';
import type { BufferingSinkWriter, Ownership } from '../api/writer-api.ts';
import { DestinationGuard } from '../sink/history/destination-guard.ts';
import { createOwnerFiles } from '../stores/owner-files.ts';
import { ExportChain } from './export-chain.ts';
import { type ExportOptions, ExportWriter } from './export-writer.ts';
import { type FileStore, rethrowClassified } from '../stores/file-store.ts';

/** `staging.dir` can be a directory such as /var/tmp, in which other programs have lock files too. */
const NAME_PREFIX = 'moldau-staging-';
const LOCK = 'lock';
/** A topic's commit files are in `_moldau/TOPIC`, and no topic has this name. */
const OWNERS_DIRECTORY = '_moldau/+owners';
/**
 * Error codes that indicate a lost race. Another connector found the new directory before this connector had
 * locked it, and is deleting or has deleted it as abandoned.
 */
const LOST_RACE_CODES: ReadonlySet<string> = new Set(['LOCKED', 'NOT_FOUND']);

export interface ExportSinkOptions extends Omit<ExportOptions, 'store' | 'staging' | 'memoryLimit'> {
  /**
   * Returns the storage of the export. It is called each time a partition is opened, rather than once at
   * startup, because the storage might be unavailable when the connector starts.
   */
  readonly store: () => FileStore | Promise<FileStore>;
  /** The local directory under which files are staged. */
  readonly stagingParent: string;
  readonly closeStore?: () => Promise<void>;
  readonly refills?: boolean;
  readonly findFormatWarning?: () => string | undefined;
}

/** The heap budget for records that are not encoded yet, shared by all partitions. */
const MEMORY_BUDGET = 32 * 1024 * 1024;
const MIN_MEMORY_PER_PARTITION = 512 * 1024;
/** Nothing can repair a loss, so its warning ends after this time. */
const LOSS_WARNING_MS = 30 * 86_400_000;

export class ExportSink implements BufferingSinkWriter {
  readonly storesHistory = true;
  readonly refills: boolean;
  readonly destinations = new DestinationGuard((topic) => [this.#findDestination(topic)]);
  readonly #options: ExportSinkOptions;
  readonly #lastWriters = new Map<string, ExportWriter>();
  #staging: Promise<StagingDirectory> | undefined;
  #writerCount = 0;

  constructor(options: ExportSinkOptions) {
    this.#options = options;
    this.refills = options.refills ?? false;
  }

  findWarning(): string | undefined {
    return [this.#describeLoss(), this.#options.findFormatWarning?.()].filter(Boolean).join(' ') || undefined;
  }

  /**
   * Opens the writer of a partition.
   *
   * @param signal aborted when the writer is no longer in use
   */
  async openPartition(
    partition: TopicPartition,
    signal?: AbortSignal,
    ownership?: Ownership,
  ): Promise<ExportWriter> {
    if (ownership?.cluster)
      await this.destinations.claim(
        partition.topic,
        ownership.cluster,
        signal ?? new AbortController().signal,
      );
    const writer = await this.#openWriter(partition, ownership).catch(rethrowClassified);
    this.#lastWriters.set(`${partition.topic}-${partition.partition}`, writer);
    if (signal?.aborted !== true) this.#writerCount++;
    signal?.addEventListener('abort', () => this.#writerCount--, { once: true });
    return writer;
  }

  #findDestination(topic: string): Destination {
    const { store } = this.#options;
    const readHistory = async (partition: number): Promise<string | undefined> =>
      await new ExportChain(await store(), { topic, partition }).readHistory();
    return {
      ...createOwnerFiles(store, `${OWNERS_DIRECTORY}/${topic}`),
      name: `the export of ${topic}`,
      remedy: 'Give this cluster its own directory or bucket.',
      readHistory: (partition) => readHistory(partition).catch(rethrowClassified),
    };
  }

  #describeLoss(): string | undefined {
    const sinceMs = this.#options.clock.now() - LOSS_WARNING_MS;
    const [first, ...others] = [...this.#lastWriters].flatMap(([name, { lost }]) =>
      lost !== undefined && lost.foundAtMs > sinceMs ? { name, ...lost } : [],
    );
    if (first === undefined) return undefined;
    const more = others.length === 0 ? '' : `, and records of ${others.length} more partitions`;
    return (
      `The export was lost or replaced. It lacks the offsets ${first.start} to ${first.end - 1} of ` +
      `${first.name}${more}, which the topic no longer has. The sink writes the later records again.`
    );
  }

  async #openWriter(partition: TopicPartition, ownership: Ownership | undefined): Promise<ExportWriter> {
    const { disk, stagingParent, newId } = this.#options;
    const store = await this.#options.store();
    const { path: staging } = await (this.#staging ??= StagingDirectory.open(
      disk,
      stagingParent,
      newId,
    ).catch((error: unknown) => {
      this.#staging = undefined;
      throw error;
    }));
    // A temporary-file cleaner may have removed the directory.
    await disk.makeDirectory(staging);
    const memoryLimit = (): number =>
      Math.max(MIN_MEMORY_PER_PARTITION, MEMORY_BUDGET / Math.max(1, this.#writerCount));
    return new ExportWriter({ ...this.#options, store, staging, memoryLimit }, partition).open(ownership);
  }

  async close(): Promise<void> {
    const staging = await this.#staging?.catch(() => undefined);
    // If this fails, the next connector that starts removes the leftovers.
    await staging?.close().catch(() => {});
    await this.#options.closeStore?.();
  }
}

/** The locked directory in which a running connector builds files before it publishes them. */
export class StagingDirectory {
  readonly path: string;
  readonly #disk: Disk;
  readonly #lock: DiskLock | undefined;

  private constructor(disk: Disk, path: string, lock: DiskLock | undefined) {
    this.#disk = disk;
    this.path = path;
    this.#lock = lock;
  }

  /**
   * Deletes abandoned staging directories and creates a new one.
   *
   * @param parent the parent directory, which all connectors on a machine can share
   * @throws DiskError
   */
  static async open(disk: Disk, parent: string, newId: () => string): Promise<StagingDirectory> {
    await disk.makeDirectory(parent);
    for (const { name, kind } of await disk.list(parent))
      if (kind === 'directory' && name.startsWith(NAME_PREFIX))
        await removeIfAbandoned(disk, `${parent}/${name}`);
    for (;;) {
      const path = `${parent}/${NAME_PREFIX}${newId()}`;
      const file = `${path}/${LOCK}`;
      await disk.makeDirectory(path);
      try {
        const lock = await disk.lock(file, { timeoutMs: 0 });
        await using unused = new AsyncDisposableStack();
        unused.defer(() => lock.release());
        if (!(await disk.exists(file))) continue;
        unused.move();
        return new StagingDirectory(disk, path, lock);
      } catch (error) {
        if (!(error instanceof DiskError)) throw error;
        if (LOST_RACE_CODES.has(error.code)) continue;
        await disk.remove(file);
        return new StagingDirectory(disk, path, undefined);
      }
    }
  }

  async close(): Promise<void> {
    await this.#lock?.release();
    await this.#disk.removeTree(this.path);
  }
}

async function removeIfAbandoned(disk: Disk, path: string): Promise<void> {
  const file = `${path}/${LOCK}`;
  try {
    if (!(await disk.exists(file))) return;
    const lock = await disk.lock(file, { timeoutMs: 0 });
    // Windows cannot delete a locked file, so there it is deleted after the release.
    if (process.platform === 'win32') await lock.release();
    try {
      await disk.removeTree(path);
    } finally {
      // The lock can hold a file handle, and Node.js exits when it collects one that is still open.
      await lock.release();
    }
  } catch (error) {
    // The directory is in use or belongs to another user. Neither prevents this connector from starting.
    if (!(error instanceof DiskError)) throw error;
  }
}
