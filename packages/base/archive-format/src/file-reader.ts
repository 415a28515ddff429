// Reads ranges of a file that the sink can rename from its draft path to its final path at any moment.

import { type ArchiveFiles, type FilePart, MAX_READ_BYTES } from './archive-directory.ts';

export interface FilePaths {
  /** Relative to the archive. */
  readonly path: string;
  /** Where the file is until the sink renames it. */
  readonly draftPath?: string | undefined;
}

export class FileReader {
  readonly #files: Pick<ArchiveFiles, 'read'>;
  readonly #paths: FilePaths;

  constructor(files: Pick<ArchiveFiles, 'read'>, paths: FilePaths) {
    this.#files = files;
    this.#paths = paths;
  }

  /** Resolves to undefined if the file is missing. */
  async size(): Promise<number | undefined> {
    return (await this.#read(0, 0))?.fileSize;
  }

  /** @throws Error if the file is missing */
  async *chunks(start = 0, end = Infinity): AsyncGenerator<Buffer> {
    for (let position = start; position < end;) {
      const part = await this.#read(position, Math.min(end - position, MAX_READ_BYTES));
      if (part === undefined) throw new Error(`${this.#paths.path} was deleted.`);
      const { buffer, byteOffset, length } = part.bytes;
      yield Buffer.from(buffer, byteOffset, length);
      position += length;
      if (length === 0 || position >= part.fileSize) return;
    }
  }

  /** @throws Error if the file is missing */
  async slice(start?: number, end?: number): Promise<Buffer> {
    const chunks: Buffer[] = [];
    for await (const chunk of this.chunks(start, end)) chunks.push(chunk);
    return Buffer.concat(chunks);
  }

  async #read(position: number, length: number): Promise<FilePart | undefined> {
    const { path, draftPath } = this.#paths;
    const draft = draftPath === undefined ? undefined : await this.#files.read(draftPath, position, length);
    return draft ?? (await this.#files.read(path, position, length));
  }
}
