// An archive as the target of a sink: partitions have writers of their own, and a folder in common in which files grow.

import type { TopicPartition } from '@moldau/client';
import type { GatheringTarget } from '../connector.ts';
import { type ArchiveOptions, ArchiveWriter } from './archive-writer.ts';
import { classified, type FileStore } from './file-store.ts';
import { StagingFolder } from './staging-folder.ts';

export interface ArchiveTargetOptions extends Omit<ArchiveOptions, 'store' | 'staging'> {
  /** Asked for each partition: it may be away, or none yet. */
  readonly store: () => FileStore | Promise<FileStore>;
  /** For growing files, on this machine. */
  readonly stagingParent: string;
  readonly closeStore?: () => Promise<void>;
}

export class Archive implements GatheringTarget {
  readonly #options: ArchiveTargetOptions;
  #staging: Promise<StagingFolder> | undefined;

  constructor(options: ArchiveTargetOptions) {
    this.#options = options;
  }

  async openPartition(partition: TopicPartition): Promise<ArchiveWriter> {
    const { disk, stagingParent, newId } = this.#options;
    const store = await this.#options.store();
    const { path: staging } = await (this.#staging ??= StagingFolder.open(disk, stagingParent, newId).catch(
      (error: unknown) => {
        this.#staging = undefined;
        throw error;
      },
    ));
    return new ArchiveWriter({ ...this.#options, store: classified(store), staging }, partition).open();
  }

  async close(): Promise<void> {
    const staging = await this.#staging?.catch(() => undefined);
    await staging?.close();
    await this.#options.closeStore?.();
  }
}
