// Finds the files that a rotation can have made of a log, and reads those that it has compressed.
//
//     access.log ──> access.log.1   access.log-20270102.gz   access-2027-01-02.log   old/access.log.1
//
// Invariant: reading a compressed file needs memory for one read, whatever the file's size.

import { Readable } from 'node:stream';
import { constants, createGunzip } from 'node:zlib';
import type { LogFile, LogFiles } from './log-files.ts';

export interface RotatedName {
  readonly directory: string;
  readonly path: string;
  /** False if another log can have such a name, as in `worker-2.log`. Only its content can identify it. */
  readonly isCertain: boolean;
}

/** A file is identified by this many bytes before a position. */
export const MARK_BYTES = 1024;
const CHUNK_BYTES = 65_536;
const NUMBERED = /^[._-]\d[\d._T:-]*$/;
const DATED = /^[._-]\d{4}-?\d\d-?\d\d[\d._T:-]*$/;

/** Lists the candidates in the log's directory, and then those in its subdirectories. */
export async function findRotatedFiles(files: LogFiles, log: string): Promise<readonly RotatedName[]> {
  const slash = log.lastIndexOf('/');
  const parent = log.slice(0, slash);
  const name = log.slice(slash + 1);
  const entries = (await files.exists(parent || '/')) ? await files.list(parent || '/') : [];
  const listings = [{ directory: parent, entries }];
  for (const entry of entries) {
    const directory = `${parent}/${entry.name}`;
    // A subdirectory can belong to another user.
    if (entry.kind === 'directory')
      listings.push({ directory, entries: await files.list(directory).catch(() => []) });
  }
  return listings.flatMap(({ directory, entries: listed }) =>
    listed
      .toSorted((a, b) => a.name.length - b.name.length)
      .flatMap((entry) => {
        const isCertain = entry.kind === 'file' ? matchName(entry.name, name) : undefined;
        return isCertain === undefined ? [] : { directory, path: `${directory}/${entry.name}`, isCertain };
      }),
  );
}

/** Like `LogFiles.open`, but decompresses a `.gz` file. */
export async function openRotatedFile(files: LogFiles, path: string): Promise<LogFile | undefined> {
  const file = await files.open(path);
  return file !== undefined && path.endsWith('.gz') ? new GzipFile(file) : file;
}

export function isRotatedName(path: string, log: string): boolean {
  return matchName(path, log) === true;
}

/** Returns `isCertain`, or undefined if the name is none of a rotated file. */
function matchName(candidate: string, log: string): boolean | undefined {
  const name = candidate.replace(/\.gz$/, '');
  if (candidate === log) return undefined;
  if (name.startsWith(log)) return NUMBERED.test(name.slice(log.length));
  const dot = log.lastIndexOf('.');
  if (dot <= 0 || !name.startsWith(log.slice(0, dot)) || !name.endsWith(log.slice(dot))) return undefined;
  const infix = name.slice(dot, dot - log.length);
  return NUMBERED.test(infix) ? DATED.test(infix) : undefined;
}

/** Reads forward, and starts again for a position before the mark of the previous read. */
class GzipFile implements LogFile {
  readonly modifiedMs: number;
  readonly #file: LogFile;
  #chunks: AsyncIterator<Buffer> | undefined;
  /** The decompressed bytes from `#start` on. */
  #window = Buffer.alloc(0);
  #start = 0;

  constructor(file: LogFile) {
    this.#file = file;
    this.modifiedMs = file.modifiedMs;
  }

  async read(target: Uint8Array, position: number): Promise<number> {
    if (position < this.#start) await this.#reset();
    this.#chunks ??= this.#decompress();
    const parts: Buffer[] = [this.#window];
    const keepFrom = Math.max(this.#start, position - MARK_BYTES);
    let [start, end] = [this.#start, this.#start + this.#window.length];
    try {
      while (end < position + target.length) {
        const chunk = await this.#chunks.next();
        if (chunk.done === true) break;
        if (end <= keepFrom) [parts.length, start] = [0, end];
        parts.push(chunk.value);
        end += chunk.value.length;
      }
    } catch (error) {
      await this.#reset();
      throw error;
    }
    this.#start = Math.min(keepFrom, end);
    this.#window = Buffer.concat(parts).subarray(this.#start - start);
    return position >= end ? 0 : this.#window.copy(target, 0, position - this.#start);
  }

  /** The compressed size. */
  size(): Promise<number> {
    return this.#file.size();
  }

  async close(): Promise<void> {
    await this.#reset();
    await this.#file.close();
  }

  async #reset(): Promise<void> {
    await this.#chunks?.return?.();
    [this.#chunks, this.#window, this.#start] = [undefined, Buffer.alloc(0), 0];
  }

  #decompress(): AsyncIterator<Buffer> {
    // A file that is still being compressed just ends early.
    const gunzip = createGunzip({ finishFlush: constants.Z_SYNC_FLUSH });
    return Readable.from(this.#compressedChunks()).compose(gunzip)[Symbol.asyncIterator]();
  }

  async *#compressedChunks(): AsyncIterable<Uint8Array> {
    for (let position = 0; ;) {
      const chunk = new Uint8Array(CHUNK_BYTES);
      const length = await this.#file.read(chunk, position);
      if (length === 0) return;
      position += length;
      yield chunk.subarray(0, length);
    }
  }
}
