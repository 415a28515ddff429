// `cluster.json` in the data directory, which records this process's identity in the cluster:
//
// - The cluster id. The directory cannot be used with another cluster.
// - The directory's own id, by which the cluster assigns the same broker ids after a restart.
// - The latest metadata version seen, and the session with a recent lease renewal count. A PostgreSQL server
//   that has less than these has lost committed data.
//
// Invariant: the directory id is durable before it is sent to the cluster.
import type { Disk, Random } from '@moldau/runtime';
import { makeDurableDirectory, readFileIfExists, replaceFileAtomically } from '@moldau/runtime/small-files.ts';
import { newUuid } from '../new-id.ts';
import type { ChainPosition } from './metadata-tables.ts';
import type { KnownSession } from './sessions.ts';

export interface ClusterIdentity {
  /** The cluster id, or '' before the directory has joined a cluster. */
  readonly cluster: string;
  readonly folder: string;
  readonly seen: ChainPosition;
  readonly session?: KnownSession | undefined;
  /** The generation of the last takeover when `seen` was written. Absent in files of earlier versions. */
  readonly takeover?: number;
}

export class IdentityFile {
  readonly #disk: Disk;
  readonly #directory: string;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  get path(): string {
    return `${this.#directory}/cluster.json`;
  }

  /** Reads the identity, or creates a new one. @throws DiskError, SyntaxError (rejects) */
  async read(random: Random): Promise<ClusterIdentity> {
    await makeDurableDirectory(this.#disk, this.#directory);
    const bytes = await readFileIfExists(this.#disk, this.path);
    if (bytes !== undefined) return JSON.parse(Buffer.from(bytes).toString()) as ClusterIdentity;
    const identity = { cluster: '', folder: newUuid(random), seen: { version: 0, id: '' } };
    await this.write(identity);
    return identity;
  }

  async write(identity: ClusterIdentity): Promise<void> {
    await replaceFileAtomically(this.#disk, this.path, Buffer.from(`${JSON.stringify(identity)}\n`));
    await this.#disk.syncDirectory(this.#directory);
  }
}
