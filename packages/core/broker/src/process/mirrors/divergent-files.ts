// Stores the records that a failback removes, in <data>/divergent.
//
// Invariant: a listed file is complete, and it is durable when `write` resolves.
import { ErrorCode } from '@moldau/protocol';
import { type LineFiles, MirrorError } from '@moldau/protocol/mirror';
import { type Disk, DiskError, makeDurableDirectory } from '@moldau/runtime';

const CHUNK_SIZE = 256 * 1024;
const PARTIAL = 'partial';

export class DivergentFiles implements LineFiles {
  readonly directory: string;
  readonly #disk: Disk;

  constructor(disk: Disk, dataDirectory: string) {
    this.directory = `${dataDirectory}/divergent`;
    this.#disk = disk;
  }

  async list(): Promise<string[]> {
    if (!(await this.#disk.exists(this.directory).catch(rethrow))) return [];
    const entries = await this.#disk.list(this.directory).catch(rethrow);
    return entries.flatMap(({ name }) => (name === PARTIAL ? [] : name)).sort();
  }

  async write(name: string, lines: AsyncIterable<string>): Promise<number> {
    try {
      const count = await this.#writePartial(lines).catch(rethrow);
      if (count > 0) await this.rename(PARTIAL, name);
      return count;
    } finally {
      await this.#disk.remove(`${this.directory}/${PARTIAL}`).catch(rethrow);
    }
  }

  async *read(name: string): AsyncIterable<string> {
    const file = await this.#disk.open(`${this.directory}/${name}`, { mode: 'read' }).catch(rethrow);
    try {
      const decoder = new TextDecoder();
      const chunk = new Uint8Array(CHUNK_SIZE);
      let rest = '';
      for (let position = 0; ;) {
        const length = await file.read(chunk, position).catch(rethrow);
        if (length === 0) break;
        position += length;
        const lines = decoder.decode(chunk.subarray(0, length), { stream: true }).split('\n');
        lines[0] = rest + lines[0]!;
        rest = lines.pop()!;
        yield* lines;
      }
      if (rest !== '') yield rest;
    } finally {
      await file.close();
    }
  }

  async rename(from: string, to: string): Promise<void> {
    await this.#disk.rename(`${this.directory}/${from}`, `${this.directory}/${to}`).catch(rethrow);
    await this.#disk.syncDirectory(this.directory).catch(rethrow);
  }

  async #writePartial(lines: AsyncIterable<string>): Promise<number> {
    await makeDurableDirectory(this.#disk, this.directory);
    const file = await this.#disk.open(`${this.directory}/${PARTIAL}`, { mode: 'create', ownerOnly: true });
    try {
      await file.truncate(0);
      let count = 0;
      let position = 0;
      let pending = '';
      for await (const line of lines) {
        count++;
        pending += `${line}\n`;
        if (pending.length < CHUNK_SIZE) continue;
        const bytes = Buffer.from(pending);
        await file.write([bytes], position);
        position += bytes.length;
        pending = '';
      }
      if (pending !== '') await file.write([Buffer.from(pending)], position);
      await file.sync();
      return count;
    } finally {
      await file.close();
    }
  }
}

function rethrow(cause: unknown): never {
  if (!(cause instanceof DiskError)) throw cause;
  const message = `Cannot use the files of divergent records: ${cause.message}`;
  throw new MirrorError(ErrorCode.KAFKA_STORAGE_ERROR, message, { cause });
}
