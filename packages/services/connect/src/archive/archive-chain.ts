// Records which offsets of a partition an archive contains, as a chain of small commit files ("links").
//
//     _moldau/clicks/0/00000000000000000000.json   { format: 1, next: 5000, files: [...] }
//     _moldau/clicks/0/00000000000000005000.json   { format: 1, next: 9300, files: [...] }
//                      ^ the `next` of the previous link
//
// A link also has the history of the log. After a rewind, `next` can decrease, so a name is a unique offset.
// For readers of the archive, each link counts the files so far, and says what they contain and lack.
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
import type { TopicPartition } from '@moldau/client';
import { ConnectorFailure, RewindError, type SinkInput } from '../api/connector.ts';
import { uniqueOffset } from '../api/writer-api.ts';
import type { FileStore } from './file-store.ts';

/** An uploaded file and its final path. */
export interface Draft {
  readonly from: string;
  readonly to: string;
}

export interface ArchiveEnd {
  /** The offset after the last record in the archive. */
  readonly next: number;
  /** See WriterStart. */
  readonly generation?: number | undefined;
  readonly history?: string | undefined;
}

/** The configs that make the rows of a file differ from the records of the topic. */
export interface FileContents extends SinkInput {
  readonly columns: readonly string[] | undefined;
}

interface Inventory {
  /** The number of files in this link and all earlier ones. */
  readonly fileCount: number;
  /** The total size of those files. */
  readonly byteCount: number;
  /** One range that covers all offsets, of any generation, that a writer has omitted when it started. */
  readonly skipped?: { readonly start: number; readonly end: number } | undefined;
  /** One entry for each change. It applies to the files from a unique offset on. */
  readonly contents: readonly (readonly [from: string, contents: FileContents])[];
}

export interface Link extends ArchiveEnd, Inventory {
  readonly format: number;
  /**
   * The id that was passed to `add()`. A worker that retries uses it to distinguish its own link from another
   * worker's.
   */
  readonly by: string;
  readonly files: readonly Draft[];
}

const LINK_FORMAT = 1;
const RETAINED_LINKS = 20;

const LINK = /^(\d{20})\.json$/;

/** Matches a `..` path segment. */
const PARENT = /(?:^|[/\\])\.\.(?:[/\\]|$)/;

export class ArchiveChain {
  readonly #store: FileStore;
  readonly #directory: string;
  readonly #contents: FileContents | undefined;
  #end: ArchiveEnd & Inventory = { next: 0, fileCount: 0, byteCount: 0, contents: [] };

  constructor(store: FileStore, { topic, partition }: TopicPartition, contents?: FileContents) {
    this.#contents = contents;
    this.#store = store;
    this.#directory = `_moldau/${topic}/${partition}`;
  }

  get end(): ArchiveEnd {
    return this.#end;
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
    this.#end = link;
    await this.#clean(names, newest);
  }

  /** Returns the newest link, and changes nothing. */
  async peek(): Promise<Link | undefined> {
    const newest = newestLink(await this.#store.list(this.#directory));
    return newest === undefined ? undefined : await this.#read(newest);
  }

  /** Notes for the next link that the archive will lack a range of offsets, which can be empty. */
  skip(start: number, end: number): void {
    // A new archive may begin at any offset.
    if (start >= end || this.#end.next === 0) return;
    const earlier = this.#end.skipped ?? { start, end };
    const skipped = { start: Math.min(start, earlier.start), end: Math.max(end, earlier.end) };
    this.#end = { ...this.#end, skipped };
  }

  /** Returns the draft path to which a file is uploaded. */
  draft(id: string, fileIndex: number): string {
    return `${this.#directory}/${linkName(this.#end)}-${id}-${fileIndex}`;
  }

  /**
   * Commits uploaded drafts as the records up to `end`, and renames them. After a failure, call it again
   * with the same arguments.
   *
   * @throws RewindError if another worker has committed these offsets
   */
  async add(id: string, end: ArchiveEnd, files: readonly Draft[], bytes: number): Promise<void> {
    const name = `${linkName(this.#end)}.json`;
    const names = await this.#store.list(this.#directory);
    const newest = newestLink(names);
    if (newest !== undefined && newest > name)
      throw new RewindError('another worker has written later records');
    const link: Link = { format: LINK_FORMAT, ...end, ...this.#inventoryWith(files, bytes), by: id, files };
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
    this.#end = link;
  }

  #inventoryWith(files: readonly Draft[], bytes: number): Inventory {
    const { fileCount, byteCount, skipped, contents } = this.#end;
    const current = this.#contents;
    const hasChanged =
      current !== undefined && JSON.stringify(current) !== JSON.stringify(contents.at(-1)?.[1]);
    return {
      fileCount: fileCount + files.length,
      byteCount: byteCount + bytes,
      skipped,
      contents: hasChanged ? [...contents, [linkName(this.#end), current]] : contents,
    };
  }

  async #read(name: string): Promise<Link> {
    const path = `${this.#directory}/${name}`;
    const text = Buffer.from(await this.#store.read(path)).toString();
    try {
      const link = JSON.parse(text) as Link;
      if (link.format !== LINK_FORMAT)
        throw new ConnectorFailure(
          `The archive's commit file ${path} has format ${Number.isInteger(link.format) ? link.format : 0}, but this version supports ` +
            `format ${LINK_FORMAT}. Nothing was changed. Use the Moldau version that wrote it, or another directory.`,
        );
      const isValid =
        Number.isSafeInteger(link.next) &&
        Number.isSafeInteger(link.generation ?? 0) &&
        typeof (link.history ?? '') === 'string' &&
        [link.fileCount, link.byteCount, link.skipped?.start ?? 0, link.skipped?.end ?? 0].every(
          Number.isSafeInteger,
        ) &&
        link.contents.every(
          ([from, { columns = [] }]) =>
            /^\d+$/.test(from) && columns.every((text) => typeof text === 'string'),
        ) &&
        link.files.every(
          ({ from, to }) => from.startsWith(`${this.#directory}/`) && !PARENT.test(`${from}/${to}`),
        );
      if (!isValid) throw new Error('The commit file has an invalid offset, or a path outside the archive.');
      return link;
    } catch (cause) {
      if (cause instanceof ConnectorFailure) throw cause;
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

function linkName({ next, generation }: ArchiveEnd): string {
  return String(uniqueOffset({ offset: next, generation })).padStart(20, '0');
}
