// Presents the cycles that format 1 or 3 has stored under today's names, and converts their content as it is
// read. Today's broker adds its own cycles after them, and removes them when they expire.
//
// Format 1 has no id of the backup, and no authentication. Its manifests get an id that starts with `1-`,
// which the later cycles inherit. An authenticated cycle thereby says whether the backup began in format 1.
//
// Invariants:
// - No object is written. The sizes and the hashes are those of the stored objects.
// - A manifest of format 1 is rejected beside the cycles of a backup that did not begin in that format.
import { hash } from 'node:crypto';
import type { ObjectStore, StoredObject } from '@moldau/runtime';
import { MetadataMigrationError, migrateSnapshot } from '../metadata/migrate-metadata.ts';
import { EARLIER_CYCLES_PREFIX, EarlierObjectError } from './earlier-objects.ts';
import * as from1 from './from-1.ts';
import * as from3 from './from-3.ts';
import { ManifestDownloads } from './manifest-downloads.ts';

const CYCLES_PREFIX = 'cycles/';
/** A broker of format 1 announced itself with these objects. */
const PRESENCE = /^presence\/\d{10}$/;
const FORMAT_1_ID_PREFIX = '1-';
const ID_DIGITS = 22;
const FORMAT = /^moldau-backup (\d{1,9}) /;
const FORMAT_MAX_BYTES = 24;

export interface EarlierBackupOptions {
  readonly objects: Pick<ObjectStore, 'name' | 'get' | 'list' | 'remove'>;
  /** The content of the key file, if there is one. */
  readonly secret: string | undefined;
  /** Returns the id in the cycles of today's format, if there are any. */
  readonly findLaterId: () => Promise<string | undefined>;
  /** Gets a sentence for the operator about each thing that the conversion of metadata drops. */
  readonly notify: (notice: string) => void;
}

export interface ConvertedManifest {
  /** In today's format, without its seal, and not validated. */
  readonly content: Uint8Array;
  /** By which later manifests name this one. */
  readonly digest: string;
  readonly predatesEncryption: boolean;
}

/** The entry of a data object in a converted manifest. */
interface DataObject {
  readonly bytes: number;
  /** Only in format 1. */
  readonly crc?: number;
}

type OnProgress = (bytes: number) => void;

/** The methods take and return today's names. They throw an ObjectStoreError or an EarlierObjectError. */
export class EarlierBackup {
  readonly #options: EarlierBackupOptions;
  readonly #downloads: ManifestDownloads;
  #format1Id: string | undefined;

  constructor(options: EarlierBackupOptions) {
    this.#options = options;
    this.#downloads = new ManifestDownloads(options.objects);
  }

  async list(prefix: string, after?: string): Promise<StoredObject[]> {
    const page = await this.#options.objects.list(toStoredName(prefix), after && toStoredName(after));
    return page.map(({ key, bytes }) => ({
      key: CYCLES_PREFIX + key.slice(EARLIER_CYCLES_PREFIX.length),
      bytes,
    }));
  }

  /** Also removes the announcements of format 1, which nothing else would. */
  async remove(keys: readonly string[]): Promise<void> {
    const { objects } = this.#options;
    const announcements = (await objects.list('presence/')).filter(({ key }) => PRESENCE.test(key));
    if (announcements.length > 0) await objects.remove(announcements.map(({ key }) => key));
    await objects.remove(keys.map(toStoredName));
  }

  async readManifest(key: string, bytes: number): Promise<ConvertedManifest> {
    const name = toStoredName(key);
    const stored = toBuffer((await this.#downloads.find(name)) ?? (await this.#download(name, bytes)));
    const [, format = '3'] = FORMAT.exec(stored.toString('latin1', 0, FORMAT_MAX_BYTES)) ?? [];
    if (format === '1') return await this.#convertManifest1(name, stored);
    if (format !== '3')
      throw new EarlierObjectError(
        'UNSUPPORTED_FORMAT',
        `has format ${format}, which no release has written. Use the build that wrote the backup, or ` +
          'another location. Nothing was changed.',
      );
    const content = from3.unseal(name, stored, this.#options.secret);
    const lineEnd = content.indexOf('\n');
    const manifest = checkingShapes('is not a valid manifest', () =>
      from3.convertManifest(JSON.parse(content.toString('utf8', 0, lineEnd)) as from3.Manifest3),
    );
    return {
      content: Buffer.concat([Buffer.from(JSON.stringify(manifest)), content.subarray(lineEnd)]),
      digest: hash('sha256', content, 'base64url'),
      predatesEncryption: false,
    };
  }

  /** Returns the content of a data object, without its seal. */
  async readData(key: string, { bytes, crc }: DataObject, onProgress?: OnProgress): Promise<Uint8Array> {
    const name = toStoredName(key);
    const stored = await this.#download(name, bytes, onProgress);
    if (crc === undefined) return from3.unseal(name, stored, this.#options.secret);
    from1.checkCrc(stored, crc);
    return stored;
  }

  async readMetadata(key: string, object: DataObject): Promise<Uint8Array> {
    const isFormat1 = object.crc !== undefined;
    const data = await this.readData(key, object);
    const content = isFormat1 ? from1.convertMetadata(data) : toBuffer(data);
    const start = content.indexOf('\n') + 1;
    const snapshot = checkingShapes('is not a metadata snapshot', () =>
      migrateSnapshot(JSON.parse(content.toString('utf8', start)), isFormat1 ? 1 : 2, this.#options.notify),
    );
    return Buffer.concat([content.subarray(0, start), Buffer.from(JSON.stringify(snapshot))]);
  }

  /** The name of a manifest serves as its hash, which its child does not have. */
  async #convertManifest1(name: string, stored: Buffer): Promise<ConvertedManifest> {
    const backupId = await this.#findFormat1Id();
    await this.#downloads.readAhead(name);
    const found = await this.#downloads.findParent(name);
    // With any size, the reader of a missing parent finds that it is missing.
    const parent = found ? { sequence: found.sequence, bytes: found.bytes ?? 1, digest: found.name } : null;
    const supplement = { backupId, location: this.#options.objects.name, parent };
    const manifest = checkingShapes('is not a valid manifest', () =>
      from3.convertManifest(from1.convertManifest(stored, supplement)),
    );
    return { content: Buffer.from(`${JSON.stringify(manifest)}\n`), digest: name, predatesEncryption: true };
  }

  /** A location can be moved, so its name counts only until a later cycle has stored the id. */
  async #findFormat1Id(): Promise<string> {
    const { objects, findLaterId } = this.#options;
    this.#format1Id ??=
      (await findLaterId()) ?? FORMAT_1_ID_PREFIX + hash('sha256', objects.name).slice(0, ID_DIGITS);
    if (!this.#format1Id.startsWith(FORMAT_1_ID_PREFIX))
      throw new EarlierObjectError('DAMAGED', 'belongs to another backup');
    return this.#format1Id;
  }

  /** Every download reports its progress, so that a slow one does not time out. */
  #download(name: string, length: number, onProgress: OnProgress = () => {}): Promise<Uint8Array> {
    return this.#options.objects.get(name, { start: 0, length, onProgress });
  }
}

function checkingShapes<Result>(problem: string, convert: () => Result): Result {
  try {
    return convert();
  } catch (cause) {
    if (cause instanceof SyntaxError || cause instanceof TypeError || cause instanceof MetadataMigrationError)
      throw new EarlierObjectError('DAMAGED', problem, { cause });
    throw cause;
  }
}

const toStoredName = (key: string): string => EARLIER_CYCLES_PREFIX + key.slice(CYCLES_PREFIX.length);

const toBuffer = ({ buffer, byteOffset, length }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, length);
