// Proves that this data directory wrote the newest manifest of a generation. As in the cluster engine's
// bucket ownership, each manifest has a random token that is stored here before the manifest is written.
//
// A restored directory and a second node have no token. A token is valid only at the path and on the machine
// where it was stored. Containers have no machine id. There, a copy of the directory has an outdated token as
// soon as the original writes its next manifest.
//
// Invariants:
// - A token is durable before a manifest has it.
// - Every attempt to write the same manifest uses the same token, so a late write is recognized.
// - The file is one sector and is overwritten in place. An update is therefore atomic, and works on a full
//   disk.
import { hash } from 'node:crypto';
import { type Disk, DiskError, type Random, readFileIfExists } from '@moldau/runtime';
import type { Manifest } from './manifest.ts';

const FILE_NAME = 'backup.json';
const MACHINE_ID_FILE = '/etc/machine-id';
const FILE_BYTES = 512;
const TOKEN_BYTES = 16;
const HASH_DIGITS = 16;
/** A broker writes the current generation, and at times also the next one. */
const KEPT_CLAIMS = 2;

/** Where a data directory is. The values are hashed, so that they fit into the file. */
interface Location {
  readonly path: string;
  /** Undefined if the system has no machine id. */
  readonly machine: string | undefined;
}

interface Claim extends Location {
  readonly generation: number;
  readonly sequence: number;
  readonly token: string;
  /** The token of the manifest before `sequence`. */
  readonly previousToken: string | undefined;
}

export class Ownership {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #random: Random;
  readonly #location: Location;
  /** Least recently used first. */
  #claims: readonly Claim[];
  #isFileDurable = false;

  private constructor(
    disk: Disk,
    directory: string,
    random: Random,
    location: Location,
    claims: readonly Claim[],
  ) {
    this.#disk = disk;
    this.#directory = directory;
    this.#random = random;
    this.#location = location;
    this.#claims = claims;
  }

  /** @throws DiskError */
  static async open(disk: Disk, directory: string, random: Random): Promise<Ownership> {
    const content = await readFileIfExists(disk, `${directory}/${FILE_NAME}`);
    const claims = content === undefined ? [] : parseClaims(content);
    const location = { path: shortHash(directory), machine: await identifyMachine(disk) };
    const ownClaims = claims.filter(
      ({ path, machine }) =>
        path === location.path && (machine === undefined || machine === location.machine),
    );
    return new Ownership(disk, directory, random, location, ownClaims);
  }

  isOwn({ token }: Manifest): boolean {
    return this.#claims.some((claim) => token === claim.token || token === claim.previousToken);
  }

  /**
   * Returns the token for the manifest that follows `previous`, or for the generation's first manifest.
   * @throws DiskError
   */
  async claim(generation: number, previous: Manifest | undefined): Promise<string> {
    const sequence = previous === undefined ? 0 : previous.sequence + 1;
    const last = this.#claims.find((claim) => claim.generation === generation);
    const token =
      last?.sequence === sequence ? last.token : Buffer.from(this.#random.bytes(TOKEN_BYTES)).toString('hex');
    this.#claims = [
      ...this.#claims.filter((claim) => claim !== last),
      { ...this.#location, generation, sequence, token, previousToken: previous?.token },
    ].slice(-KEPT_CLAIMS);
    await this.#save();
    return token;
  }

  async #save(): Promise<void> {
    const file = await this.#disk.open(`${this.#directory}/${FILE_NAME}`, { mode: 'create' });
    try {
      await file.writeDurably([Buffer.from(`${JSON.stringify(this.#claims).padEnd(FILE_BYTES - 1)}\n`)], 0);
    } finally {
      await file.close();
    }
    if (!this.#isFileDurable) await this.#disk.syncDirectory(this.#directory);
    this.#isFileDurable = true;
  }
}

async function identifyMachine(disk: Disk): Promise<string | undefined> {
  try {
    const id = await readFileIfExists(disk, MACHINE_ID_FILE);
    return id === undefined || id.length === 0 ? undefined : shortHash(id);
  } catch (error) {
    if (error instanceof DiskError && error.code === 'DENIED') return undefined;
    throw error;
  }
}

const shortHash = (value: string | Uint8Array): string => hash('sha256', value).slice(0, HASH_DIGITS);

/** A crash during the first write can leave an invalid file. No manifest has a token of such a file. */
function parseClaims(content: Uint8Array): Claim[] {
  try {
    return (JSON.parse(Buffer.from(content).toString()) as Claim[]).filter(
      ({ token }) => typeof token === 'string',
    );
  } catch {
    return [];
  }
}
