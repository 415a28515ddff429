// The directory `<data>/restoring/`, in which a restore works. No broker starts while it exists.
//
// The logs are their own record of progress, so `progress.json` only says to which point they belong. They
// also fit a later point of the same cycle and history, which a second attempt gets if the broker still runs.
//
// Invariants:
// - Existing data is never overwritten, except what an interrupted restore has left.
// - The result is complete, or no broker serves any of it.
// - The logs have only batches of the point in `progress.json`. Without that file, they are discarded.
import {
  BackupError,
  type BackupPoint,
  CLOCK_FILE,
  OWNER_FILE,
  type PartitionCopy,
  RESTORE_DIRECTORY,
  type SecretFiles,
  SECRETS_KEY_FILE,
  SECURITY_DIRECTORY,
} from '@moldau/broker/backup';
import { type Disk, makeDurableDirectory, readFileIfExists, replaceFileAtomically } from '@moldau/runtime';
import { CONNECT_DIRECTORY } from '@moldau/runtime/file-tree';

const PROGRESS_FILE = 'progress.json';
/** What a restore moves into the data directory. */
const RESULTS = ['logs', 'metadata', 'moldau.json', CLOCK_FILE, OWNER_FILE, CONNECT_DIRECTORY];
/** With another version of these, clients would not trust the broker, or connectors would lack passwords. */
const IDENTITY_FILES = [SECRETS_KEY_FILE, `${SECURITY_DIRECTORY}/ca.pem`, `${SECURITY_DIRECTORY}/ca.key`];
/** What an otherwise empty data directory may contain. */
const IGNORED_ENTRIES: ReadonlySet<string> = new Set([
  '.lock',
  '.lock.owner',
  'lost+found',
  SECURITY_DIRECTORY,
  SECRETS_KEY_FILE,
]);

interface Progress {
  /** After the import, the logs get records of the new history, so they fit no later point. */
  readonly phase: 'importing' | 'imported';
  readonly backupId: string;
  readonly cycle: number;
  readonly ownerEpoch: number;
  readonly sequence: number;
  readonly topics: readonly (readonly [id: string, name: string])[];
  readonly copies: readonly PartitionCopy[];
}

/** The methods throw a DiskError. */
export class Staging {
  readonly path: string;
  readonly #disk: Disk;
  readonly #dir: string;

  /** @param dir the data directory */
  constructor(disk: Disk, dir: string) {
    this.path = `${dir}/${RESTORE_DIRECTORY}`;
    this.#disk = disk;
    this.#dir = dir;
  }

  /** @throws BackupError `INVALID_REQUEST` */
  async checkEmpty(): Promise<void> {
    const entries = await this.#disk.list(this.#dir);
    const names = entries.map(({ name }) => name);
    // `prepare` would empty the target of a link.
    const isInterrupted = entries.some(
      ({ name, kind }) => name === RESTORE_DIRECTORY && kind === 'directory',
    );
    const leftovers = isInterrupted ? [RESTORE_DIRECTORY, ...RESULTS] : [];
    const other = names.find((name) => !IGNORED_ENTRIES.has(name) && !leftovers.includes(name));
    if (other !== undefined)
      throw new BackupError(
        'INVALID_REQUEST',
        `The data directory ${this.#dir} is not empty: it contains ${other}. Nothing was changed. Move the ` +
          'directory away, or choose another one with --data.',
      );
  }

  /** @throws BackupError `INVALID_REQUEST` if the data directory has secrets that differ from the backup's */
  async #checkSecrets(secrets: SecretFiles): Promise<void> {
    for (const [name, content] of Object.entries(secrets)) {
      if (!IDENTITY_FILES.includes(name)) continue;
      const existing = await readFileIfExists(this.#disk, `${this.#dir}/${name}`);
      if (existing !== undefined && Buffer.from(existing).toString('base64') !== content)
        throw new BackupError(
          'INVALID_REQUEST',
          `${this.#dir}/${name} differs from that in the backup. Move ${name.split('/')[0]} out of ` +
            'the data directory, and run the restore again.',
        );
    }
  }

  /** Removes what an earlier attempt has left, except logs that fit the point. Returns true if they do. */
  async prepare(point: BackupPoint): Promise<boolean> {
    const disk = this.#disk;
    await this.#checkSecrets(point.metadata.secrets);
    await makeDurableDirectory(disk, this.path);
    const earlier = await this.#readProgress();
    const isResumed = earlier !== undefined && canResume(earlier, point);
    if (!isResumed) await this.#removeProgress();
    const kept = isResumed ? ['logs', 'moldau.json', PROGRESS_FILE] : [];
    // A later point can lack some of the files.
    if (isResumed && earlier.sequence === point.manifest.sequence) kept.push(CONNECT_DIRECTORY);
    for (const name of RESULTS) await disk.removeTree(`${this.#dir}/${name}`);
    for (const { name } of await disk.list(this.path))
      if (!kept.includes(name)) await disk.removeTree(`${this.path}/${name}`);
    await disk.syncDirectory(this.path);
    await this.#saveProgress(point, isResumed ? earlier.phase : 'importing');
    return isResumed;
  }

  markImported(point: BackupPoint): Promise<void> {
    return this.#saveProgress(point, 'imported');
  }

  /** Moves the result into the data directory. */
  async commit(secrets: SecretFiles): Promise<void> {
    const disk = this.#disk;
    await this.#writeSecrets(secrets);
    await this.#removeProgress();
    for (const name of RESULTS)
      if (name !== CONNECT_DIRECTORY || (await disk.exists(`${this.path}/${name}`)))
        await disk.rename(`${this.path}/${name}`, `${this.#dir}/${name}`);
    await disk.syncDirectory(this.#dir);
    await disk.removeTree(this.path);
    await disk.syncDirectory(this.#dir);
  }

  /** The operator's own files stay. */
  async #writeSecrets(secrets: SecretFiles): Promise<void> {
    const disk = this.#disk;
    const security = `${this.#dir}/${SECURITY_DIRECTORY}`;
    for (const [name, content] of Object.entries(secrets)) {
      const parent = name === SECRETS_KEY_FILE ? this.#dir : security;
      if (await disk.exists(`${this.#dir}/${name}`)) continue;
      await makeDurableDirectory(disk, parent);
      const temporary = `${this.path}/secret`;
      const file = await disk.open(temporary, { mode: 'create', ownerOnly: !name.endsWith('/ca.pem') });
      try {
        await file.writeDurably([Buffer.from(content, 'base64')], 0);
      } finally {
        await file.close();
      }
      await disk.rename(temporary, `${this.#dir}/${name}`);
      await disk.syncDirectory(parent);
    }
  }

  async #readProgress(): Promise<Progress | undefined> {
    const content = await readFileIfExists(this.#disk, `${this.path}/${PROGRESS_FILE}`);
    try {
      return content && (JSON.parse(Buffer.from(content).toString()) as Progress);
    } catch {
      return undefined;
    }
  }

  async #saveProgress({ manifest, image, copies }: BackupPoint, phase: Progress['phase']): Promise<void> {
    const { backupId, cycle, ownerEpoch, sequence } = manifest;
    const topics = [...image.topicNamesById];
    const progress: Progress = {
      phase,
      backupId,
      cycle,
      ownerEpoch,
      sequence,
      topics,
      copies: [...copies.values()],
    };
    await replaceFileAtomically(
      this.#disk,
      `${this.path}/${PROGRESS_FILE}`,
      Buffer.from(JSON.stringify(progress)),
    );
    await this.#disk.syncDirectory(this.path);
  }

  async #removeProgress(): Promise<void> {
    await this.#disk.remove(`${this.path}/${PROGRESS_FILE}`);
    await this.#disk.syncDirectory(this.path);
  }
}

function canResume(earlier: Progress, { manifest, image, copies }: BackupPoint): boolean {
  if (earlier.backupId !== manifest.backupId || earlier.cycle !== manifest.cycle) return false;
  if (earlier.sequence === manifest.sequence) return true;
  const isContinued = ({ key, since, endOffset }: PartitionCopy): boolean => {
    const copy = copies.get(key);
    return copy !== undefined && (copy.since === since || copy.startOffset >= endOffset);
  };
  return (
    earlier.phase === 'importing' &&
    earlier.ownerEpoch === manifest.ownerEpoch &&
    earlier.sequence < manifest.sequence &&
    earlier.topics.every(([id, name]) => image.topicNamesById.get(id) === name) &&
    earlier.copies.every(isContinued)
  );
}
