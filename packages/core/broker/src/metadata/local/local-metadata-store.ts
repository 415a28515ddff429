// The metadata store for a local data directory: one log on disk with a single writer. Each call to `propose`
// (a proposal) computes changes to the image, which is an immutable snapshot of the metadata.
//
//   queue proposals --> compute their changes --> write one frame, fsync --> publish the image --> respond
// Proposals that arrive during a write form the next group commit and share one fsync. Each proposal is
// evaluated against the image that the previous proposal produced. A proposal without changes also waits for
// the group commit, because its response may depend on changes that are not yet durable.
//
// When the logged changes grow larger than the file's snapshot, the image is written to a new file
// (metadata-file.ts) and the log continues there. The previous file is kept as a fallback, and older files
// are deleted.
//
// Failures:
// - If the file would exceed `maxBytes`, it is first compacted into a new file. If that is not enough,
//   changes that add metadata fail with FULL.
// - If the disk is full, the group commit fails with UNAVAILABLE and the image is unchanged. The next group
//   commit overwrites the partial write.
// - After a failed fsync or any other I/O error, the disk contents are unknown. All further proposals fail
//   with UNAVAILABLE, and `onFatal` is called once.
// Invariant: `image` and everything reported to subscribers and proposers is durable.
import { type Disk, DiskError, type DiskFile, makeDurableDirectory } from '@moldau/runtime';
import { emptyImage } from '../../metadata-image/apply-change.ts';
import type { MetadataChange } from '../../metadata-image/change.ts';
import type { MetadataImage } from '../../metadata-image/image.ts';
import {
  getChangedTopics,
  ImagePublisher,
  MetadataError,
  type MetadataListener,
  type MetadataStore,
} from '../metadata-store.ts';
import {
  createProposal,
  DEFAULT_MAX_BYTES,
  evaluateProposals,
  metadataFullError,
  type Proposal,
} from '../proposals.ts';
import {
  createMetadataFile,
  encodeChanges,
  listMetadataFiles,
  recoverMetadataFile,
} from './metadata-file.ts';
import { encodeFrame } from './metadata-frame.ts';

/** The subset of a pino logger that this module uses. */
interface MetadataLogger {
  info(details: object, message: string): void;
  warn(details: object, message: string): void;
}

export interface LocalMetadataStoreOptions {
  readonly disk: Disk;
  /** The directory of the metadata log, created if missing. The caller must hold the data directory lock. */
  readonly directory: string;
  readonly logger?: MetadataLogger;
  /** Called once if changes can no longer be made durable. The process should exit and recover. */
  readonly onFatal?: (error: Error) => void;
  /**
   * The minimum size of the logged changes, in bytes, that triggers a new snapshot. The changes must also be
   * at least as large as the previous snapshot. Default: 1 MiB.
   */
  readonly snapshotAfterBytes?: number;
  /**
   * The size limit of the metadata file, in bytes. Above it, clients cannot add metadata. The limit exists
   * because all metadata is held in memory and read at startup. Default: 64 MiB.
   */
  readonly maxBytes?: number;
}

/**
 * Opens the log in `directory` and recovers the image. An empty directory yields the empty image.
 * @throws MetadataError `CORRUPT` if the log is unreadable; nothing is changed
 * @throws DiskError on an I/O error
 */
export async function openLocalMetadataStore(options: LocalMetadataStoreOptions): Promise<MetadataStore> {
  const { disk, directory, logger } = options;
  await makeDurableDirectory(disk, directory);
  const { files, unfinished } = await listMetadataFiles(disk, directory);
  const [newest] = files;
  if (newest === undefined) {
    const image = emptyImage();
    const { file, end } = await createMetadataFile(disk, directory, image);
    return new LocalMetadataStore(options, file, { image, end, snapshotEnd: end });
  }
  const file = await disk.open(`${directory}/${newest}`, { mode: 'write', ownerOnly: true });
  try {
    const recovered = await recoverMetadataFile(file);
    if (recovered.tornBytes > 0) {
      logger?.info(
        {
          event: 'metadata.log_truncated',
          file: file.path,
          position: recovered.end,
          bytes: recovered.tornBytes,
        },
        'truncated an incomplete write at the end of the metadata log',
      );
      await file.truncate(recovered.end);
    }
    const { unproven } = recovered;
    if (unproven !== undefined) await file.write([unproven.bytes], unproven.position);
    // After a crash between write and fsync, the recovered data may exist only in the page cache. Sync it
    // before the image is published. Sync the directory too, so that the next recovery finds the same newest
    // file.
    await file.sync();
    await disk.syncDirectory(directory);
    for (const name of unfinished) {
      await disk.remove(`${directory}/${name}`);
    }
    return new LocalMetadataStore(options, file, recovered);
  } catch (error) {
    await file.close();
    throw error;
  }
}

const DEFAULT_SNAPSHOT_AFTER_BYTES = 1 << 20;

class LocalMetadataStore implements MetadataStore {
  readonly #options: LocalMetadataStoreOptions;
  readonly #publisher: ImagePublisher;
  #file: DiskFile;
  #end: number;
  #snapshotEnd: number;
  #nextSnapshotPosition: number;
  #queue: Proposal[] = [];
  #running: Promise<void> | undefined;
  #closed = false;
  #fatalError: MetadataError | undefined;
  #fatalReported = false;

  constructor(
    options: LocalMetadataStoreOptions,
    file: DiskFile,
    state: { image: MetadataImage; end: number; snapshotEnd: number },
  ) {
    this.#options = options;
    this.#file = file;
    this.#publisher = new ImagePublisher(state.image, (error) => this.#failPermanently(error));
    this.#end = state.end;
    this.#snapshotEnd = state.snapshotEnd;
    this.#nextSnapshotPosition = this.#computeNextSnapshotPosition();
  }

  get #snapshotAfterBytes(): number {
    return this.#options.snapshotAfterBytes ?? DEFAULT_SNAPSHOT_AFTER_BYTES;
  }

  get image(): MetadataImage {
    return this.#publisher.current;
  }

  propose<Response>(
    decide: (image: MetadataImage) => {
      readonly changes: readonly MetadataChange[];
      readonly response: Response;
    },
  ): Promise<Response> {
    if (this.#closed) {
      return Promise.reject(new MetadataError('CLOSED', 'The metadata store is closed.'));
    }
    const { proposal, result } = createProposal(decide);
    this.#queue.push(proposal);
    this.#running ??= this.#run();
    return result;
  }

  subscribe(listener: MetadataListener): () => void {
    return this.#publisher.subscribe(listener);
  }

  async close(): Promise<void> {
    if (this.#closed) {
      return;
    }
    this.#closed = true;
    await this.#running;
    await this.#file.close();
  }

  /** Runs group commits until the queue is empty. Never rejects. */
  async #run(): Promise<void> {
    // Wait one microtask, so that proposals made together share one group commit.
    await Promise.resolve();
    while (this.#queue.length > 0) {
      const group = this.#queue;
      this.#queue = [];
      await this.#commit(group);
      if (this.#end >= this.#nextSnapshotPosition && this.#fatalError === undefined) {
        await this.#roll();
      }
    }
    this.#running = undefined;
  }

  async #commit(group: readonly Proposal[]): Promise<void> {
    if (this.#fatalError !== undefined) {
      for (const proposal of group) {
        proposal.fail(this.#fatalError);
      }
      return;
    }
    const availableBytes = (this.#options.maxBytes ?? DEFAULT_MAX_BYTES) - this.#end;
    const { accepted, changes, encoded, image, overLimit } = evaluateProposals(
      group,
      this.image,
      availableBytes,
    );
    if (changes.length > 0) {
      try {
        await this.#append(encodeChanges(encoded, image.version), image.version);
      } catch (error) {
        const failure = this.#handleWriteError(error);
        for (const proposal of [...accepted, ...overLimit]) {
          proposal.fail(failure);
        }
        return;
      }
      this.#publisher.publish(image, getChangedTopics(changes));
    }
    for (const proposal of accepted) {
      proposal.complete();
    }
    if (overLimit.length === 0) return;
    if (await this.#compact()) this.#queue.unshift(...overLimit);
    else for (const proposal of overLimit) proposal.fail(metadataFullError());
  }

  /**
   * Starts a new file from a snapshot, if enough changes have been logged since the last snapshot. Returns
   * true if the new file is smaller.
   */
  async #compact(): Promise<boolean> {
    const previousEnd = this.#end;
    if (previousEnd - this.#snapshotEnd < Math.max(this.#snapshotAfterBytes, this.#snapshotEnd / 8))
      return false;
    await this.#roll();
    return this.#end < previousEnd;
  }

  async #append(frame: Uint8Array, version: number): Promise<void> {
    await this.#file.write([frame], this.#end);
    try {
      await this.#file.sync();
    } catch (error) {
      throw new SyncFailure(error);
    }
    this.#end += frame.length;
    // Write a `mark` frame, which records that the preceding frame is durable. Recovery uses the mark only to
    // distinguish a corrupt frame from a torn write. The mark is therefore not synced, and failing to write
    // it is harmless.
    await this.#file
      .write([encodeFrame('mark', version, new Uint8Array())], this.#end)
      .catch(() => undefined);
  }

  /** Continues the log in a new file that starts with a snapshot of the current image. */
  async #roll(): Promise<void> {
    const { disk, directory, logger } = this.#options;
    const previous = this.#file;
    let renaming = false;
    try {
      const { file, end } = await createMetadataFile(disk, directory, this.image, () => {
        renaming = true;
      });
      this.#file = file;
      this.#end = end;
      this.#snapshotEnd = end;
      this.#nextSnapshotPosition = this.#computeNextSnapshotPosition();
    } catch (error) {
      if (!renaming && error instanceof DiskError && error.code === 'NO_SPACE') {
        logger?.warn(
          { event: 'metadata.snapshot_failed', err: error, directory },
          'storing a metadata snapshot failed, will retry',
        );
        this.#nextSnapshotPosition = this.#end + this.#snapshotAfterBytes;
        return;
      }
      // A restart might now recover from either the old file or the new one, so writing to either is unsafe.
      this.#failPermanently(error);
      return;
    }
    try {
      await previous.close();
      const { files } = await listMetadataFiles(disk, directory);
      for (const name of files.slice(2)) {
        await disk.remove(`${directory}/${name}`);
      }
    } catch (error) {
      logger?.warn(
        { event: 'metadata.cleanup_failed', err: error, directory },
        'deleting old metadata files failed, will retry',
      );
    }
  }

  #computeNextSnapshotPosition(): number {
    return (
      this.#snapshotEnd +
      Math.max(this.#snapshotEnd, this.#options.snapshotAfterBytes ?? DEFAULT_SNAPSHOT_AFTER_BYTES)
    );
  }

  /**
   * Returns the error for a failed group commit. Unless the disk is merely full, this also fails the store
   * permanently.
   */
  #handleWriteError(error: unknown): MetadataError {
    if (error instanceof DiskError && error.code === 'NO_SPACE') {
      return new MetadataError(
        'UNAVAILABLE',
        `The disk is full: ${error.message}. Free some space and retry.`,
        {
          cause: error,
        },
      );
    }
    return this.#failPermanently(error instanceof SyncFailure ? error.cause : error);
  }

  #failPermanently(cause: unknown): MetadataError {
    const reason = cause instanceof Error ? cause.message : String(cause);
    this.#fatalError ??= new MetadataError(
      'UNAVAILABLE',
      `The metadata log can no longer be written (${reason}). Restart the broker to recover the durable state.`,
      { cause },
    );
    if (!this.#fatalReported) {
      this.#fatalReported = true;
      this.#options.onFatal?.(this.#fatalError);
    }
    return this.#fatalError;
  }
}

/** Wraps an fsync error, which is fatal regardless of its code. */
class SyncFailure extends Error {
  constructor(cause: unknown) {
    super('sync failed', { cause });
  }
}
