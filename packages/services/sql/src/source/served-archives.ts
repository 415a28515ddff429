// Reads archives for a query's process, which has neither their credentials nor a network. It describes one
// version of each table, and copies the files that the query needs into the query's own directory.
//
// A request comes from the query's process, which is untrusted.
//
// Invariants:
// - A query gets only the data files that a description has listed, and whose checksum matches.
// - The copies of one query take at most MAX_CACHE_BYTES, and half of the disk's free space.

import { randomUUID } from 'node:crypto';
import { statfs, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { DataFile } from '@moldau/archive-format/manifests';
import type { TableReader } from '@moldau/archive-format/table-store';
import { InternalLimit } from '@moldau/primitives';
import { QueryError } from '../query-error.ts';
import type { ArchiveRequest, ArchiveSummary } from './topic-source.ts';

export interface OpenedArchive {
  readonly store: TableReader;
  /** The directory of the store, if the query's process can read the files where they are. */
  readonly localDirectory?: string | undefined;
}

/**
 * Opens the store that has a topic's table. An error of it or of the store fails the query with its message.
 *
 * @param url undefined for the store of the topic's `archive` connector
 */
export type OpenArchive = (topic: string, url: string | undefined) => OpenedArchive | Promise<OpenedArchive>;

interface ServedArchivesOptions {
  readonly open: OpenArchive | undefined;
  readonly onBytes: ((bytes: number) => void | Promise<void>) | undefined;
}

interface Served extends OpenedArchive {
  readonly summary: ArchiveSummary;
  /** The path of each file that was fetched. */
  readonly fetched: Map<DataFile, string>;
}

const MAX_CACHE_BYTES = new InternalLimit('sql.archive-cache-bytes', 16 * 2 ** 30);

/** The bytes that the queries of this process are about to copy. The disk's free space does not show them. */
let pendingBytes = 0;

export class ServedArchives {
  readonly #options: ServedArchivesOptions;
  readonly #served = new Map<string, Served>();
  #cachedBytes = 0;

  constructor(options: ServedArchivesOptions) {
    this.#options = options;
  }

  /**
   * Calls must not overlap.
   *
   * @throws QueryError
   */
  async serve(topic: string, request: ArchiveRequest, directory: string | undefined): Promise<unknown> {
    const key = JSON.stringify([topic, request.url]);
    try {
      const served = this.#served.get(key) ?? (await this.#describe(topic, request.url));
      this.#served.set(key, served);
      return request.files === undefined
        ? served.summary
        : await this.#fetch(topic, served, request.files, directory);
    } catch (cause) {
      if (cause instanceof QueryError) throw cause;
      const message = `Cannot read the archive of "${topic}". ${(cause as Error).message}`;
      throw new QueryError('INVALID_QUERY', message, { cause });
    }
  }

  async #describe(topic: string, url: string | undefined): Promise<Served> {
    const { open } = this.#options;
    if (open === undefined) throw new Error('There is no Connect worker.');
    const opened = await open(topic, url);
    const { ArchiveTable } = await import('@moldau/archive-format/archive-table');
    const table = await ArchiveTable.load(opened.store, topic);
    if (table === undefined)
      throw new Error(
        url === undefined
          ? 'Its connector has not created it yet.'
          : `${url} has no table ${topic}. Give the "url" of its connector, which is the directory above the table. ` +
              'For the files of a files, s3 or hdfs sink, first run "moldau archive import".',
      );
    const summary = {
      schema: table.schema,
      files: await table.listFiles(),
      positions: new Map(table.partitions.map((partition) => [partition, table.findPosition(partition)!])),
      retainedSinceMs: table.retainedSinceMs,
      changedRows: await table.describeChangedRows(),
    };
    return { ...opened, summary, fetched: new Map() };
  }

  async #fetch(topic: string, served: Served, indexes: readonly number[], directory: string | undefined) {
    const { store, localDirectory, summary, fetched } = served;
    const { readFile } = await import('@moldau/archive-format/table-files');
    const files = indexes.map((index) => summary.files.at(index)!);
    const missing = [...new Set(files)].filter((file) => !fetched.has(file));
    using _ = localDirectory === undefined ? await this.#reserve(missing, directory) : undefined;
    for (const file of missing) {
      const content = await readFile(store, topic, file);
      await this.#options.onBytes?.(content.length);
      const path = localDirectory
        ? join(localDirectory, topic, file.path)
        : join(directory!, `${randomUUID()}.parquet`);
      if (localDirectory === undefined) await writeFile(path, content, { mode: 0o600, flag: 'wx' });
      fetched.set(file, path);
    }
    return files.map((file) => fetched.get(file)!);
  }

  async #reserve(files: readonly DataFile[], directory: string | undefined): Promise<Disposable> {
    if (directory === undefined) throw new Error('The temporary directory is not writable. Set TMPDIR.');
    const { bavail, bsize } = await statfs(directory);
    const limit = Math.min(
      MAX_CACHE_BYTES.value,
      Math.max(0, bavail * bsize - pendingBytes + this.#cachedBytes) / 2,
    );
    const needed = files.reduce((sum, { bytes }) => sum + bytes, this.#cachedBytes);
    if (needed > limit)
      throw new Error(
        `The query needs ${Math.ceil(needed / 2 ** 20)} MiB of its files, but may copy only ` +
          `${Math.floor(limit / 2 ** 20)} MiB to the temporary directory. Add a condition on _time.`,
      );
    const added = needed - this.#cachedBytes;
    this.#cachedBytes = needed;
    pendingBytes += added;
    return { [Symbol.dispose]: () => void (pendingBytes -= added) };
  }
}
