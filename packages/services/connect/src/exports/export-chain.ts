// Records which offsets of a partition an export contains, as a chain of small commit files ("links").
// Their format is in links.ts.
//
// A worker uploads its files as drafts, which readers do not see. The worker then creates the link, which
// commits the drafts, and renames the drafts to their final paths. If the worker dies before the renames, the
// partition's next owner completes them.
//
// Invariants:
// - The FileStore lets only one worker create a given link, so a zombie worker cannot publish the same
//   records again. Old links are deleted, so a worker also checks that no newer link exists.
import {
  type ExportEnd,
  type Draft,
  type Link,
  LINK_FORMAT,
  linkDirectory,
  linkName,
  linkOffset,
  parseLink,
  selectLinks,
} from './links.ts';
import type { TopicPartition } from '@moldau/client';
import { invariant } from '@moldau/primitives';
import { ConnectorFailure, RetriableError, RewindError } from '../api/connector.ts';
import type { FileStore } from '../stores/file-store.ts';

const RETAINED_LINKS = 20;

export class ExportChain {
  readonly #store: FileStore;
  readonly #directory: string;
  #end: ExportEnd = { next: 0 };
  /** The name of the link that has `#end`. */
  #lastLink = '';

  constructor(store: FileStore, { topic, partition }: TopicPartition) {
    this.#store = store;
    this.#directory = linkDirectory(topic, partition);
  }

  get end(): ExportEnd {
    return this.#end;
  }

  /** Reads the history of the newest link, and changes nothing. */
  async readHistory(): Promise<string | undefined> {
    const newest = newestLink(await this.#store.list(this.#directory));
    return newest === undefined ? undefined : (await this.#read(newest)).history;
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
    this.#lastLink = newest;
    await this.#clean(names, newest);
  }

  /**
   * Replaces the history with a link that has no files. The former owner needs that name to commit.
   *
   * @throws RewindError if another worker has added a link first
   */
  claim(id: string, history: string): Promise<void> {
    const { next, version, claims = 0 } = this.#end;
    return this.add(id, { next, version, history, claims: claims + 1 }, []);
  }

  /** Notes for the next link that the files of a range of offsets are lost, and that the log lacks it too. */
  markLost(start: number, end: number, foundAtMs: number): void {
    const earlier = this.#end.lost ?? { start, end };
    const lost = { start: Math.min(start, earlier.start), end: Math.max(end, earlier.end), foundAtMs };
    this.#end = { ...this.#end, lost };
  }

  /** Returns the draft path to which a file is uploaded. */
  draft(id: string, fileIndex: number): string {
    return `${this.#directory}/${linkOffset(this.#end)}-${id}-${fileIndex}`;
  }

  /**
   * Commits uploaded drafts as the records up to `end`, and renames them. After a failure, call it again
   * with the same arguments.
   *
   * @throws RewindError if another worker has committed these offsets, or the export was lost
   */
  async add(id: string, end: ExportEnd, files: readonly Draft[]): Promise<void> {
    const name = linkName(this.#end);
    invariant(linkName(end) > name, 'the next link would not sort after this one');
    const names = await this.#store.list(this.#directory);
    const newest = newestLink(names);
    if (newest !== undefined && newest > name)
      throw new RewindError('another worker has written later records');
    if ((newest ?? '') < this.#lastLink) throw new RewindError('the commit files have disappeared');
    const link: Link = {
      format: LINK_FORMAT,
      ...end,
      lost: this.#end.lost,
      contents: this.#end.contents,
      by: id,
      directory: this.#directory,
      files,
    };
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
    this.#lastLink = name;
  }

  async #read(name: string): Promise<Link> {
    const path = `${this.#directory}/${name}`;
    const content = await this.#store.read(path);
    // Another worker can delete an old link after the listing.
    if (content === undefined) throw new RetriableError(`The commit file ${path} is missing.`);
    const text = Buffer.from(content).toString();
    try {
      return await parseLink(text, this.#directory, name);
    } catch (cause) {
      throw new ConnectorFailure((cause as Error).message, { cause });
    }
  }

  /**
   * Completes the renames of a link. If a draft is missing, its file has already been published. The final
   * path is not required to exist, because readers of the export might have moved or deleted the file since.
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
    const links = selectLinks(names);
    const drafts = names.filter(
      (name) => /^\d{20}[-.]/.test(name) && !links.includes(name) && name < newest.slice(0, 20),
    );
    const old = [...links.slice(0, -RETAINED_LINKS), ...drafts];
    if (old.length > 0) await this.#store.remove(old.map((name) => `${this.#directory}/${name}`));
  }
}

function newestLink(names: readonly string[]): string | undefined {
  return selectLinks(names).at(-1);
}
