// Stores where a data directory was last used, and how it has claimed the owner record.
//
// Invariants:
// - The file is one sector and is overwritten in place. An update is therefore atomic, and works on a full
//   disk.
// - A backup does not contain the file. A restore creates one without a place and without tokens.
import { hash } from 'node:crypto';
import { type Disk, type FileIdentity, readFileIfExists } from '@moldau/runtime';

export const OWNER_FILE = 'owner.json';
/** It is written once, when the data directory is created. */
const IDENTIFIED_FILE = 'moldau.json';
const FILE_BYTES = 512;
const HASH_DIGITS = 16;

/** The identity of a data directory. The long values are hashed, so that they fit into the file. */
export type Place = FileIdentity;

export interface OwnerFileContent {
  readonly place?: Place | undefined;
  readonly tokens: readonly string[];
  /** The sequence of the last successful claim, or 0. */
  readonly sequence: number;
  /** The backup of that claim, until a takeover without a backup gives it up. */
  readonly backupId?: string | undefined;
  /**
   * The version of the metadata as the process of that claim left it. A later start raises the version
   * without continuing that history, so the first one notes it here.
   */
  readonly inheritedVersion?: number | undefined;
  /** When that process is last known to have run, or the time of the point that was restored. */
  readonly inheritedMs?: number | undefined;
  /** The mount on which a broker with a backup is running, or has crashed. */
  readonly runningOn?: string | undefined;
}

const EMPTY: OwnerFileContent = { tokens: [], sequence: 0 };

/** Every method can throw a DiskError. */
export class OwnerFile {
  readonly #disk: Disk;
  readonly #directory: string;
  #content = EMPTY;

  constructor(disk: Disk, directory: string) {
    this.#disk = disk;
    this.#directory = directory;
  }

  get content(): OwnerFileContent {
    return this.#content;
  }

  async load(): Promise<void> {
    const bytes = await readFileIfExists(this.#disk, `${this.#directory}/${OWNER_FILE}`);
    if (bytes !== undefined) this.#content = parse(bytes);
  }

  /** Returns where the directory is now, if the disk can tell. */
  async findPlace(): Promise<Place | undefined> {
    const identity = await this.#disk.identify?.(`${this.#directory}/${IDENTIFIED_FILE}`);
    if (identity === undefined) return undefined;
    const { path, machine, device, mount } = identity;
    return {
      ...identity,
      path: shorten(path),
      machine: machine && shorten(machine),
      device: shorten(device),
      mount: mount && shorten(mount),
    };
  }

  async update(changes: Partial<OwnerFileContent>): Promise<void> {
    const content = { ...this.#content, ...changes };
    const text = JSON.stringify(content);
    if (text === JSON.stringify(this.#content)) return;
    const file = await this.#disk.open(`${this.#directory}/${OWNER_FILE}`, { mode: 'create' });
    try {
      await file.writeDurably([Buffer.from(`${text.padEnd(FILE_BYTES - 1)}\n`)], 0);
    } finally {
      await file.close();
    }
    await this.#disk.syncDirectory(this.#directory);
    this.#content = content;
  }
}

const shorten = (value: string): string => hash('sha256', value).slice(0, HASH_DIGITS);

/** A crash during the first write can leave an invalid file. No record has a token of such a file. */
function parse(bytes: Uint8Array): OwnerFileContent {
  try {
    const content = JSON.parse(Buffer.from(bytes).toString()) as OwnerFileContent;
    return Array.isArray(content.tokens) && Number.isSafeInteger(content.sequence) ? content : EMPTY;
  } catch {
    return EMPTY;
  }
}
