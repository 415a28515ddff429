// What a data folder remembers of the cluster that its process belongs to, in `cluster.json`:
//
//   cluster    the cluster's id: the folder is of no use in another
//   folder     the folder's own id, by which the cluster knows its brokers again
//   session    the process's part in the cluster, and how often its lease had been renewed some time ago: likewise
//   version, change    how far the metadata had got, as far as this process knows: a server that has less has lost some
//
// Must stay true: the folder's id is durable before the cluster hears of it.
import type { Disk, Random } from '@moldau/runtime';
import { makeDurableDirectory, readWhole, replaceWhole } from '@moldau/runtime/small-files.ts';
import { newUuid } from '../new-id.ts';
import type { Link } from './metadata-tables.ts';
import type { KnownSession } from './sessions.ts';

export interface ClusterIdentity {
  /** '' before the folder belongs to one. */
  readonly cluster: string;
  readonly folder: string;
  readonly seen: Link;
  readonly session?: KnownSession | undefined;
  /** The generation of the last takeover when `seen` was written. Absent in files of earlier versions. */
  readonly takeover?: number;
}

export class IdentityFile {
  readonly #disk: Disk;
  readonly #folder: string;

  constructor(disk: Disk, folder: string) {
    this.#disk = disk;
    this.#folder = folder;
  }

  get path(): string {
    return `${this.#folder}/cluster.json`;
  }

  /** What is there, or a new identity. @throws DiskError, SyntaxError (rejects) */
  async read(random: Random): Promise<ClusterIdentity> {
    await makeDurableDirectory(this.#disk, this.#folder);
    const bytes = await readWhole(this.#disk, this.path);
    if (bytes !== undefined) return JSON.parse(Buffer.from(bytes).toString()) as ClusterIdentity;
    const identity = { cluster: '', folder: newUuid(random), seen: { version: 0, id: '' } };
    await this.write(identity);
    return identity;
  }

  async write(identity: ClusterIdentity): Promise<void> {
    await replaceWhole(this.#disk, this.path, Buffer.from(`${JSON.stringify(identity)}\n`));
    await this.#disk.syncDirectory(this.#folder);
  }
}
