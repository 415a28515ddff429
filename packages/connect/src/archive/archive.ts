// The destination of a file sink. Each partition has its own writer. The writers share a staging directory and a
// memory budget.

import type { TopicPartition } from '@moldau/client';
import type { BufferingSinkWriter } from '../connector.ts';
import { type ArchiveOptions, ArchiveWriter } from './archive-writer.ts';
import { type FileStore, rethrowClassified } from './file-store.ts';
import { StagingDirectory } from './staging-folder.ts';

export interface ArchiveSinkOptions extends Omit<ArchiveOptions, 'store' | 'staging' | 'memoryLimit'> {
  /** Called for each partition, because the store may be unavailable when the connector starts. */
  readonly store: () => FileStore | Promise<FileStore>;
  /** The local directory under which files are staged. */
  readonly stagingParent: string;
  readonly closeStore?: () => Promise<void>;
}

/** The heap budget for records that are not encoded yet, shared by all partitions. */
const MEMORY_BUDGET = 32 * 1024 * 1024;
const MIN_MEMORY_PER_PARTITION = 512 * 1024;

export class Archive implements BufferingSinkWriter {
  readonly #options: ArchiveSinkOptions;
  #staging: Promise<StagingDirectory> | undefined;
  #writers = 0;

  constructor(options: ArchiveSinkOptions) {
    this.#options = options;
  }

  /**
   * Opens the writer of a partition.
   *
   * @param signal aborted when the writer is no longer in use
   */
  async openPartition(partition: TopicPartition, signal?: AbortSignal): Promise<ArchiveWriter> {
    const writer = await this.#openWriter(partition).catch(rethrowClassified);
    if (signal?.aborted !== true) this.#writers++;
    signal?.addEventListener('abort', () => this.#writers--, { once: true });
    return writer;
  }

  async #openWriter(partition: TopicPartition): Promise<ArchiveWriter> {
    const { disk, stagingParent, newId } = this.#options;
    const store = await this.#options.store();
    const { path: staging } = await (this.#staging ??= StagingDirectory.open(disk, stagingParent, newId).catch(
      (error: unknown) => {
        this.#staging = undefined;
        throw error;
      },
    ));
    // A temporary-file cleaner may have removed the directory.
    await disk.makeDirectory(staging);
    const memoryLimit = (): number =>
      Math.max(MIN_MEMORY_PER_PARTITION, MEMORY_BUDGET / Math.max(1, this.#writers));
    return new ArchiveWriter({ ...this.#options, store, staging, memoryLimit }, partition).open();
  }

  async close(): Promise<void> {
    const staging = await this.#staging?.catch(() => undefined);
    // If this fails, the next connector that starts removes the leftovers.
    await staging?.close().catch(() => {});
    await this.#options.closeStore?.();
  }
}
