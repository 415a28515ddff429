// Writes the records of one partition to an archive: the files that a sink keeps in a directory, a bucket or
// HDFS.
//
//     put ──> one staged (local) file per directory and schema ──due──> sealed: complete, synced, verified
//     flush ──> uploaded as hidden drafts ──> ArchiveChain.add ──> renamed: visible to readers
//
// Invariants:
// - All open files of a partition are sealed together, so the archive has every offset up to a point and none
//   after it.
// - Only sealed files are published. They never change, so a failed upload or rename is retried with the same
//   files.
// - After any other failure the writer is unusable, and the records must be read again.

import { crc32 } from 'node:zlib';
import type { TopicPartition } from '@moldau/client';
import { type Clock, type Disk, DiskError, type DiskFile } from '@moldau/runtime';
import { DataError, describeValue } from '@moldau/schemas/data/data-error';
import {
  ConnectorFailure,
  type PartitionWriter,
  type RejectRecord,
  RetriableError,
  RewindError,
  type SinkRecord,
} from '../connector.ts';
import type { DrainMode, FileEncoder, FileFormat } from './file-format.ts';
import { classify, type FileStore, IncompleteFile, rethrowClassified } from './file-store.ts';
import {
  escapeSegment,
  MAX_SEGMENT_BYTES,
  type Partitioner,
  type TimestampExtractor,
} from './partitioner.ts';

// Records which offsets of a partition an archive contains, as a chain of small commit files ("links").
//
//     _moldau/clicks/0/00000000000000000000.json   { next: 5000, files: [...] }
//     _moldau/clicks/0/00000000000000005000.json   { next: 9300, files: [...] }
//                      ^ the `next` of the previous link
//
// A worker uploads its files as drafts, which readers do not see. The worker then creates the link, which
// commits the drafts, and renames the drafts to their final paths. If the worker dies before the renames, the
// partition's next owner completes them.
//
// Invariants:
// - The FileStore lets only one worker create a given link, so a zombie worker cannot publish the same
//   records again. Old links are deleted, so a worker also checks that no newer link exists.
// - A link that is read from the FileStore is untrusted, because anything that can write into the archive can
//   forge one. A link is rejected if one of its paths could point outside the archive.

/** An uploaded file and its final path. */
export interface Draft {
  readonly from: string;
  readonly to: string;
}

interface Link {
  /** The offset after the last record in the archive. */
  readonly next: number;
  /**
   * The id that was passed to `add()`. A worker that retries uses it to distinguish its own link from another
   * worker's.
   */
  readonly by: string;
  readonly files: readonly Draft[];
}

const RETAINED_LINKS = 20;
const LINK = /^(\d{20})\.json$/;
/** Matches a `..` path segment. */
const PARENT = /(?:^|[/\\])\.\.(?:[/\\]|$)/;

export class ArchiveChain {
  readonly #store: FileStore;
  readonly #directory: string;
  #position = 0;

  constructor(store: FileStore, { topic, partition }: TopicPartition) {
    this.#store = store;
    this.#directory = `_moldau/${topic}/${partition}`;
  }

  /** The offset after the last record in the archive, or 0 if the archive is empty. */
  get position(): number {
    return this.#position;
  }

  /** Finds the newest link and completes its renames. */
  async open(): Promise<void> {
    const newest = newestLink(await this.#store.list(this.#directory));
    if (newest === undefined) return;
    const link = await this.#read(newest);
    await this.#store.sync?.(`${this.#directory}/${newest}`);
    // List again, because a listing is not atomic. Only a listing that starts after the link exists is
    // guaranteed to show the link's drafts.
    const names = await this.#store.list(this.#directory);
    await this.#rename(link, names);
    this.#position = link.next;
    await this.#clean(names, newest);
  }

  /** Returns the draft path to which a file is uploaded. */
  draft(id: string, fileIndex: number): string {
    return `${this.#directory}/${offsetName(this.#position)}-${id}-${fileIndex}`;
  }

  /**
   * Commits uploaded drafts as the records up to `next`, and renames them. After a failure, call it again
   * with the same arguments.
   *
   * @throws RewindError if another worker has committed these offsets
   */
  async add(id: string, next: number, files: readonly Draft[]): Promise<void> {
    const name = `${offsetName(this.#position)}.json`;
    const names = await this.#store.list(this.#directory);
    const newest = newestLink(names);
    if (newest !== undefined && newest > name)
      throw new RewindError('another worker has written later records');
    const link: Link = { next, by: id, files };
    const missing = files.find((file) => !this.#isListed(file, names));
    if (newest !== name && missing !== undefined)
      throw new RewindError(`the draft ${missing.from} has disappeared`);
    if (!(await this.#store.claim(`${this.#directory}/${name}`, Buffer.from(JSON.stringify(link))))) {
      const existing = await this.#read(name);
      if (existing.by !== id) throw new RewindError('another worker has written these records');
    }
    // Do not skip any rename. A rename from a failed attempt might be visible but not durable, and repeating
    // it makes it durable.
    for (const { from, to } of files) await this.#store.move(from, to);
    await this.#clean(names, name);
    this.#position = next;
  }

  async #read(name: string): Promise<Link> {
    const path = `${this.#directory}/${name}`;
    const text = Buffer.from(await this.#store.read(path)).toString();
    try {
      const link = JSON.parse(text) as Link;
      const isValid =
        Number.isSafeInteger(link.next) &&
        link.files.every(
          ({ from, to }) => from.startsWith(`${this.#directory}/`) && !PARENT.test(`${from}/${to}`),
        );
      if (!isValid) throw new Error('The commit file has an invalid offset, or a path outside the archive.');
      return link;
    } catch (cause) {
      throw new ConnectorFailure(`The archive's commit file ${path} is corrupt. Restore it.`, { cause });
    }
  }

  /**
   * Completes the renames of a link. If a draft is missing, its file has already been published. The final
   * path is not required to exist, because readers of the archive might have moved or deleted the file since.
   */
  async #rename(link: Link, names: readonly string[]): Promise<void> {
    for (const file of link.files)
      if (this.#isListed(file, names)) await this.#store.move(file.from, file.to);
      else await this.#store.sync?.(file.to);
  }

  #isListed({ from }: Draft, names: readonly string[]): boolean {
    return names.includes(from.slice(this.#directory.length + 1));
  }

  /**
   * Removes old links and abandoned drafts. The drafts of the newest link are kept, because they might still
   * be in use.
   */
  async #clean(names: readonly string[], newest: string): Promise<void> {
    const links = names.filter((name) => LINK.test(name)).sort();
    const drafts = names.filter((name) => !LINK.test(name) && name < newest.slice(0, 20));
    const old = [...links.slice(0, -RETAINED_LINKS), ...drafts];
    if (old.length > 0) await this.#store.remove(old.map((name) => `${this.#directory}/${name}`));
  }
}

function newestLink(names: readonly string[]): string | undefined {
  return names
    .filter((name) => LINK.test(name))
    .sort()
    .at(-1);
}

function offsetName(offset: number): string {
  return String(offset).padStart(20, '0');
}

// A file in the staging directory, to which records are still being added. Readers of the archive do not see
// it.
//
// Invariants:
// - `end` resolves only if the file on disk has exactly the encoded bytes, and those bytes hold every added
//   record.
// - After a failed write the encoded bytes are lost, so the file must be discarded. Retriable disk errors are
//   therefore thrown as RewindError, and the write itself is never retried.

const VERIFY_BYTES = 1_048_576;

export class StagedFile {
  readonly path: string;
  /** The file's final directory, relative to the archive. */
  readonly directory: string;
  readonly format: FileFormat;
  /** Offsets of the first and last record, or -1 while the file is empty. */
  first = -1;
  last = -1;
  /** Number of bytes written so far. */
  bytes = 0;
  readonly #disk: Disk;
  #encoder: FileEncoder | undefined;
  #records = 0;
  #checksum = 0;

  constructor(disk: Disk, path: string, directory: string, format: FileFormat) {
    this.#disk = disk;
    this.path = path;
    this.directory = directory;
    this.format = format;
    this.#encoder = format.begin();
  }

  /** Estimated heap usage, in bytes. */
  get memory(): number {
    return this.#encoder?.memory ?? 0;
  }

  /**
   * Adds a record.
   *
   * @throws DataError if the format cannot hold the record. The file is then unchanged.
   */
  add(record: SinkRecord): void {
    this.#encoder!.add(record);
    if (this.first < 0) this.first = record.offset;
    this.last = record.offset;
    this.#records++;
  }

  /** Writes encoded records to the disk. */
  async write(mode: Exclude<DrainMode, 'end'>): Promise<void> {
    const bytes = this.#encoder!.drain(mode);
    if (bytes.length > 0) await this.#withFile((file) => this.#append(file, bytes));
  }

  /** Completes the file, syncs it and verifies it. */
  async end(): Promise<void> {
    const encoder = this.#encoder!;
    this.#encoder = undefined;
    const bytes = encoder.drain('end');
    if (encoder.encoded !== this.#records)
      throw new Error(`The encoder of ${this.path} wrote ${encoder.encoded} of ${this.#records} records.`);
    await this.#withFile(async (file) => {
      await this.#append(file, bytes);
      await file.sync();
      await this.#verify(file);
    });
  }

  async #append(file: DiskFile, bytes: Uint8Array): Promise<void> {
    await file.write([bytes], this.bytes);
    this.bytes += bytes.length;
    this.#checksum = crc32(bytes, this.#checksum);
  }

  /** Detects a file that another program has truncated or replaced between two writes. */
  async #verify(file: DiskFile): Promise<void> {
    const buffer = Buffer.allocUnsafe(Math.min(VERIFY_BYTES, this.bytes + 1));
    let size = 0;
    let checksum = 0;
    for (let length; (length = await file.read(buffer, size)) > 0; size += length)
      checksum = crc32(buffer.subarray(0, length), checksum);
    if (size === this.bytes && checksum === this.#checksum) return;
    const message = `The staging file ${this.path} does not have the ${this.bytes} bytes that were written to it.`;
    throw new RewindError(message, { cause: new RetriableError(message) });
  }

  /**
   * Opens the file, calls `use` and closes the file. Files are not kept open, because a partition can have
   * hundreds of them.
   */
  async #withFile(use: (file: DiskFile) => Promise<void>): Promise<void> {
    try {
      const file = await this.#disk.open(this.path, { mode: this.bytes === 0 ? 'create' : 'write' });
      try {
        await use(file);
      } finally {
        await file.close();
      }
    } catch (error) {
      const cause = error instanceof DiskError ? classify(error) : error;
      throw cause instanceof RetriableError ? new RewindError(cause.message, { cause }) : cause;
    }
  }
}

/** The thresholds at which the open files of a partition are sealed (completed for publishing). */
export interface Rotation {
  readonly records: number;
  /** Maximum size of any one file, in bytes. */
  readonly bytes: number;
  /** Maximum time since the first record was added, in ms. */
  readonly ageMs: number;
  /** Returns the wall-clock time at which files that are opened at `now` are due. */
  readonly schedule?: ((now: number) => number) | undefined;
  /**
   * Rotation by record time. The files are sealed before adding a record whose time is at least `ms` after
   * the time of their first record.
   */
  readonly span?: { readonly ms: number; readonly extract: TimestampExtractor } | undefined;
}

export interface ArchiveOptions {
  readonly store: FileStore;
  /** The local disk that holds the staging directory. */
  readonly disk: Disk;
  readonly staging: string;
  readonly clock: Clock;
  /**
   * Returns the file format for a record.
   *
   * @throws DataError if no file can hold the record
   */
  readonly getFormat: (record: SinkRecord) => FileFormat;
  readonly nulls: 'write' | 'ignore' | 'fail';
  /** Returns a globally unique id. */
  readonly newId: () => string;
  readonly partitioner: Partitioner;
  /** Returns a file name without its extension, from the offsets of the file's first and last record. */
  readonly fileName: (partition: TopicPartition, first: number, last: number) => string;
  readonly rotation: Rotation;
  /** Returns how much heap this writer is allowed to use, in bytes. */
  readonly memoryLimit: () => number;
}

/** Complete files that are published together. */
interface SealedFiles {
  readonly id: string;
  /** The offset after the last record in these files. */
  readonly next: number;
  readonly files: readonly StagedFile[];
  /** The files that have been uploaded so far. */
  readonly drafts: Draft[];
}

const MAX_OPEN_FILES = 200;
/**
 * Maximum length of a path within the archive. An S3 key has at most 1,024 bytes, and `topics.dir` needs some
 * of them.
 */
const MAX_PATH_BYTES = 900;
/**
 * The offset with the most digits, used to check the length of a path before the file's offsets are known.
 */
const MAX_OFFSET = Number.MAX_SAFE_INTEGER;

export class ArchiveWriter implements PartitionWriter {
  readonly #options: ArchiveOptions;
  readonly #partition: TopicPartition;
  readonly #chain: ArchiveChain;
  /**
   * The staged files that are not sealed yet. `#byDirectory` groups the same files by their final directory.
   */
  #files: StagedFile[] = [];
  readonly #byDirectory = new Map<string, StagedFile[]>();
  readonly #sealed: SealedFiles[] = [];
  #records = 0;
  #memory = 0;
  /**
   * Monotonic time at which the open files reach `rotation.ageMs`. `#scheduledAt` is the wall-clock time at
   * which `rotation.schedule` makes them due.
   */
  #dueAt = Infinity;
  #scheduledAt = Infinity;
  #firstRecordTime = 0;
  /** The offset after the last record that was passed to put(). */
  #next = 0;
  /** Records before this offset are in the archive, or were rejected or ignored. */
  #durableOffset = 0;
  #failure: { readonly error: unknown } | undefined;

  constructor(options: ArchiveOptions, partition: TopicPartition) {
    this.#options = options;
    this.#partition = partition;
    this.#chain = new ArchiveChain(options.store, partition);
  }

  async open(): Promise<this> {
    await this.#chain.open();
    this.#next = this.#durableOffset = this.#chain.position;
    return this;
  }

  get position(): number {
    return this.#chain.position;
  }

  put(records: readonly SinkRecord[], next: number, reject: RejectRecord): Promise<void> {
    return this.#runOrInvalidate(async () => {
      const { rotation, memoryLimit, nulls } = this.#options;
      const limit = memoryLimit();
      for (const record of records) {
        if (record.value === null && nulls === 'ignore') continue;
        try {
          const time = rotation.span?.extract(record) ?? 0;
          if (this.#records > 0 && time - this.#firstRecordTime >= (rotation.span?.ms ?? Infinity))
            await this.#seal(record.offset);
          this.#add(record, time);
        } catch (error) {
          if (!(error instanceof DataError) || this.#failure !== undefined) throw error;
          reject(record, error);
        }
        if (this.#records >= rotation.records || this.#files.length >= MAX_OPEN_FILES)
          await this.#seal(record.offset + 1);
        else if (this.#memory > limit) {
          await this.#write('all');
          // The memory that is still in use after the write holds file metadata, which is released only when
          // the file is sealed.
          if (this.#memory > limit / 2 || this.#isFull()) await this.#seal(record.offset + 1);
        }
      }
      await this.#write('ready');
      this.#next = Math.max(this.#next, next);
    });
  }

  async flush(force: boolean): Promise<number> {
    await this.#runOrInvalidate(async () => {
      if (this.#records > 0 && (force || this.#isDue())) await this.#seal(this.#next);
    });
    for (let sealed; (sealed = this.#sealed[0]) !== undefined; this.#sealed.shift()) {
      await this.#publish(sealed).catch(rethrowClassified);
      this.#durableOffset = sealed.next;
      await this.#removeStaged(sealed.files);
    }
    if (this.#records === 0) this.#durableOffset = this.#next;
    return this.#durableOffset;
  }

  async discard(): Promise<void> {
    this.#failure ??= { error: new Error('The writer was discarded.') };
    await this.#removeStaged([
      ...this.#files.splice(0),
      ...this.#sealed.splice(0).flatMap(({ files }) => files),
    ]);
  }

  /** Runs work that changes the staged files. If the work fails, the writer becomes unusable. */
  async #runOrInvalidate(work: () => Promise<void>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.error;
    try {
      await work();
    } catch (error) {
      this.#failure = { error };
      throw error;
    }
  }

  #add(record: SinkRecord, time: number): void {
    const { nulls, getFormat, partitioner, clock, rotation, disk, staging, newId } = this.#options;
    if (record.value === null && nulls === 'fail')
      throw new DataError('The value is null, and "behavior.on.null.values" is fail.');
    const format = getFormat(record);
    const directory = this.#directory(record.topic, partitioner(record));
    const siblings = this.#byDirectory.get(directory);
    let file = siblings?.find((item) => item.format === format);
    const before = file?.memory ?? 0;
    if (file === undefined) {
      checkPath(this.#path({ directory, format, first: MAX_OFFSET, last: MAX_OFFSET }));
      file = new StagedFile(disk, `${staging}/${newId()}`, directory, format);
      // The file is registered only if the record is accepted, so no file is empty.
      file.add(record);
      this.#files.push(file);
      this.#byDirectory.set(directory, [...(siblings ?? []), file]);
    } else file.add(record);
    this.#memory += file.memory - before;
    if (this.#records++ > 0) return;
    this.#firstRecordTime = time;
    this.#dueAt = clock.monotonic() + rotation.ageMs;
    this.#scheduledAt = rotation.schedule?.(clock.now()) ?? Infinity;
  }

  /**
   * Returns the directory for a topic. The topic is validated and escaped, because a transform can change it
   * to any text.
   */
  #directory(topic: string, subdirectory: string): string {
    if (topic === '' || topic === '_moldau')
      throw new DataError(`The topic ${describeValue(topic)} cannot be a directory of the archive.`);
    const top = topic === this.#partition.topic ? topic : escapeSegment(topic);
    return subdirectory === '' ? top : `${top}/${subdirectory}`;
  }

  #path({
    directory,
    format,
    first,
    last,
  }: Pick<StagedFile, 'directory' | 'format' | 'first' | 'last'>): string {
    return `${directory}/${this.#options.fileName(this.#partition, first, last)}${format.extension}`;
  }

  async #write(mode: 'ready' | 'all'): Promise<void> {
    for (const file of this.#files) await file.write(mode);
    this.#memory = this.#files.reduce((sum, file) => sum + file.memory, 0);
  }

  #isFull(): boolean {
    return this.#files.some(({ bytes }) => bytes >= this.#options.rotation.bytes);
  }

  #isDue(): boolean {
    const { clock } = this.#options;
    return clock.monotonic() >= this.#dueAt || clock.now() >= this.#scheduledAt || this.#isFull();
  }

  #seal(next: number): Promise<void> {
    return this.#runOrInvalidate(async () => {
      for (const file of this.#files) await file.end();
      this.#sealed.push({ id: this.#options.newId(), next, files: this.#files, drafts: [] });
      this.#files = [];
      this.#byDirectory.clear();
      this.#records = 0;
      this.#memory = 0;
    });
  }

  async #publish({ id, next, files, drafts }: SealedFiles): Promise<void> {
    for (const file of files.slice(drafts.length)) {
      const from = this.#chain.draft(id, drafts.length);
      await this.#options.store.upload(file.path, from, file.bytes).catch((error: unknown) => {
        const lost =
          error instanceof IncompleteFile || (error instanceof DiskError && error.code === 'NOT_FOUND');
        throw lost ? new RewindError(error.message, { cause: classify(error) }) : error;
      });
      drafts.push({ from, to: this.#path(file) });
    }
    await this.#chain.add(id, next, drafts);
  }

  /** Removes staged files. A file that cannot be removed now is removed later with the staging directory. */
  async #removeStaged(files: readonly StagedFile[]): Promise<void> {
    for (const { path } of files) await this.#options.disk.remove(path).catch(() => {});
  }
}

/**
 * Throws DataError if the path is too long. The FileStore would detect an overlong path only at the rename,
 * when the record can no longer be rejected.
 */
function checkPath(path: string): void {
  const tooLongSegment = path.split('/').find((segment) => Buffer.byteLength(segment) > MAX_SEGMENT_BYTES);
  if (tooLongSegment !== undefined)
    throw new DataError(
      `The path segment ${describeValue(tooLongSegment)} is longer than ${MAX_SEGMENT_BYTES} bytes.`,
    );
  if (Buffer.byteLength(path) > MAX_PATH_BYTES)
    throw new DataError(`The path ${describeValue(path)} is longer than ${MAX_PATH_BYTES} bytes.`);
}
