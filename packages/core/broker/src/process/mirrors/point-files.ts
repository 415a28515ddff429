// Stores the consistent point of each standby in the data directory. It changes several times per second,
// which is too often for the metadata log.
//
//   mirror-<name>.point     uint32 CRC-32C of the rest, and the mirror's text
//
// Invariant: `read` returns only what is durable, and `write` replaces a file atomically.
import { KeyedMutex } from '@moldau/primitives';
import { ErrorCode } from '@moldau/protocol';
import { MirrorError, type PointStore } from '@moldau/protocol/mirror';
import { crc32c } from '@moldau/protocol/records';
import { type Disk, DiskError, readFileIfExists, replaceFileAtomically } from '@moldau/runtime';

const CRC_BYTES = 4;

export class PointFiles implements PointStore {
  readonly #disk: Disk;
  readonly #dir: string;
  readonly #mutex = new KeyedMutex<string>();

  constructor(disk: Disk, dir: string) {
    this.#disk = disk;
    this.#dir = dir;
  }

  read(mirror: string): Promise<string | undefined> {
    return this.#use(mirror, async (path) => {
      const bytes = Buffer.from((await readFileIfExists(this.#disk, path)) ?? []);
      const isIntact = bytes.length > CRC_BYTES && bytes.readUInt32BE() === crc32c(bytes, CRC_BYTES);
      return isIntact ? bytes.toString('utf8', CRC_BYTES) : undefined;
    });
  }

  write(mirror: string, text: string): Promise<void> {
    const bytes = Buffer.concat([Buffer.alloc(CRC_BYTES), Buffer.from(text)]);
    bytes.writeUInt32BE(crc32c(bytes, CRC_BYTES));
    return this.#use(mirror, (path) => replaceFileAtomically(this.#disk, path, bytes));
  }

  remove(mirror: string): Promise<void> {
    return this.#use(mirror, (path) => this.#disk.remove(path));
  }

  /** Syncs the directory also after a read, because a killed process may not have done so. */
  #use<Result>(mirror: string, work: (path: string) => Promise<Result>): Promise<Result> {
    const path = `${this.#dir}/mirror-${mirror}.point`;
    return this.#mutex.run(mirror, async () => {
      try {
        const result = await work(path);
        await this.#disk.syncDirectory(this.#dir);
        return result;
      } catch (cause) {
        if (!(cause instanceof DiskError)) throw cause;
        throw new MirrorError(ErrorCode.KAFKA_STORAGE_ERROR, `Cannot use ${path}: ${cause.message}`, {
          cause,
        });
      }
    });
  }
}
