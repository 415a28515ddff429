// Locks the data directory, checks its storage engine, and migrates it if it has an earlier format.
//
//   <data>/.lock        held while a broker runs
//   <data>/moldau.json  { "format": 3 }, written on first use
//   <data>/clock.json   the wall clock at the last checkpoint (time/local-clock.ts)
//   <data>/secrets.key  encrypts the secrets of mirrors and connectors (secrets-key.ts)
//   <data>/owner.json   this directory's place, and its claims of the backup (owner/owner-file.ts)
//   <data>/metadata/    the metadata log
//   <data>/logs/        the partitions and the write-ahead log
//   <data>/adopting/    staging area of `moldau adopt`; leftovers are removed on open
//   <data>/restoring/   staging area of `moldau restore`; the directory cannot be opened while it exists
// Invariants:
// - No data is read or written before the lock is held and the version has been checked.
// - Other users can read neither records nor secrets, however the directory was created.
// - A directory in an unknown format stays as it is. It does not even get a lock file.
import { shellQuote } from '@moldau/primitives/shell-quote';
import {
  type Clock,
  type Disk,
  DiskError,
  type DiskLock,
  makeDurableDirectory,
  replaceFileAtomically,
} from '@moldau/runtime';
import type { Logger } from '../instrumentation/logger.ts';

/**
 * The format version of the data directory. Increase it for changes that older releases cannot read, and add
 * a step to @moldau/migrations. A directory has format 0 while it is being migrated.
 */
export const DATA_FORMAT = 3;

const VERSION_FILE = 'moldau.json';
const MAX_VERSION_FILE_BYTES = 4096;

export const RESTORE_DIRECTORY = 'restoring';

/** The entries that hold records or secrets. */
const PRIVATE_ENTRY =
  /^(?:logs|metadata|security|connect(?:-tmp)?|adopting|restoring|process-\d+|secrets\.key)$/;

export interface DataDirectory {
  readonly metadata: string;
  readonly logs: string;
  /** Releases the lock. */
  release(): Promise<void>;
}

/** What only a migration uses. */
interface MigrationDeps {
  /** Without it, the topics of a former standby skip only a fixed number of leader epochs. */
  readonly clock?: Clock | undefined;
  readonly logger?: Pick<Logger, 'info' | 'warn'> | undefined;
  /** For a tool without a logger. It gets sentences for the operator. */
  readonly onNotice?: ((notice: string) => void) | undefined;
}

/**
 * Locks the data directory, creating it if it is missing.
 *
 * @param isCluster true if the process uses the cluster engine
 * @throws DataDirectoryError, DiskError
 */
export async function openDataDirectory(
  disk: Disk,
  directory: string,
  isCluster = false,
  deps: MigrationDeps = {},
): Promise<DataDirectory> {
  // This also syncs the parent directories. Otherwise a crash could lose the new directory, and with it all
  // acknowledged data.
  await makeDurableDirectory(disk, directory);
  await checkDataFormat(disk, directory);
  const lock = await acquireLock(disk, directory);
  try {
    await checkNoRestore(disk, directory);
    // Another process can have used the directory between the first check and the lock.
    const format = await checkDataFormat(disk, directory);
    if (format === undefined) await writeVersion(disk, directory);
    await checkEngine(disk, directory, isCluster);
    if (format !== undefined && format < DATA_FORMAT) await migrate(disk, directory, format, deps);
    await disk.removeTree(`${directory}/adopting`);
    await makeDataPrivate(disk, directory);
    return { metadata: `${directory}/metadata`, logs: `${directory}/logs`, release: () => lock.release() };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

/**
 * The data directory cannot be used. `code` gives the reason:
 * - `LOCKED`: another process holds the lock on the directory.
 * - `UNSUPPORTED_FORMAT`: the format version is unsupported or unreadable.
 * - `ENGINE_MISMATCH`: the directory was created by a different storage engine (local or cluster).
 * - `RESTORE_INCOMPLETE`: `moldau restore` has failed or was interrupted.
 * - `MIGRATION_FAILED`: the directory has an earlier format, and the next start retries its migration.
 */
type DataDirectoryErrorCode =
  | 'LOCKED'
  | 'UNSUPPORTED_FORMAT'
  | 'ENGINE_MISMATCH'
  | 'RESTORE_INCOMPLETE'
  | 'MIGRATION_FAILED';

export class DataDirectoryError extends Error {
  override readonly name = 'DataDirectoryError';
  readonly code: DataDirectoryErrorCode;
  constructor(code: DataDirectoryErrorCode, message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

/**
 * Everything that the broker creates is private from the start. This covers a directory that already existed,
 * and the result of `cp -r`. The entries matter where the directory itself stays open: a Kubernetes volume
 * belongs to root, and `--data /srv` must not lock other programs out.
 */
export async function makeDataPrivate(disk: Disk, directory: string): Promise<void> {
  if (disk.makePrivate === undefined) return;
  let isShared = false;
  for (const { name, kind } of await disk.list(directory))
    if (PRIVATE_ENTRY.test(name)) await disk.makePrivate(`${directory}/${name}`);
    else isShared ||= kind === 'directory' && name !== 'lost+found';
  // With the dot, the operator's link to the directory is followed.
  if (!isShared) await disk.makePrivate(`${directory}/.`);
}

async function migrate(disk: Disk, directory: string, format: number, deps: MigrationDeps): Promise<void> {
  const { clock, logger, onNotice } = deps;
  const fields = { directory, from: format, to: DATA_FORMAT };
  logger?.info({ event: 'storage.migrating', ...fields }, 'migrating the data directory');
  const { migrateDataDirectory } = await import('@moldau/migrations/data-directory/migrate-data-directory');
  try {
    await migrateDataDirectory({
      disk,
      directory,
      format,
      nowMs: clock?.now() ?? 0,
      notify(notice) {
        logger?.warn({ event: 'storage.migration_notice', notice }, 'migration needs your attention');
        onNotice?.(notice);
      },
      onProgress: (step, done, total) =>
        logger?.info({ event: 'storage.migration_progress', step, done, total }, 'migration in progress'),
    });
  } catch (cause) {
    const isUnchanged = format > 0 && (await checkDataFormat(disk, directory).catch(() => 0)) === format;
    throw new DataDirectoryError(
      'MIGRATION_FAILED',
      `cannot migrate the data directory ${directory} to format ${DATA_FORMAT}. ` +
        (isUnchanged ? 'The release that wrote it can still open it' : 'The next start continues') +
        `. Cause: ${(cause as Error).message}`,
      { cause },
    );
  }
  logger?.info({ event: 'storage.migrated', ...fields }, 'data directory migrated');
  onNotice?.(`Migrated ${directory} to format ${DATA_FORMAT}, which earlier releases cannot open.`);
}

async function acquireLock(disk: Disk, directory: string): Promise<DiskLock> {
  try {
    return await disk.lock(`${directory}/.lock`);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'LOCKED') throw error;
    throw new DataDirectoryError(
      'LOCKED',
      `the data directory ${directory} is in use (${error.message}). Stop the server that uses ` +
        'it, or choose another directory with --data.',
      { cause: error },
    );
  }
}

async function checkNoRestore(disk: Disk, directory: string): Promise<void> {
  if (!(await disk.exists(`${directory}/${RESTORE_DIRECTORY}`))) return;
  throw new DataDirectoryError(
    'RESTORE_INCOMPLETE',
    `the data directory ${directory} contains an incomplete restore. Run "moldau restore" again, or use ` +
      'another directory.',
  );
}

/**
 * Returns the format, or undefined for a new directory. Also rejects a directory that another user has
 * planted. Writes nothing, so it needs no lock.
 *
 * @throws DataDirectoryError `UNSUPPORTED_FORMAT`, or DiskError
 */
export async function checkDataFormat(disk: Disk, directory: string): Promise<number | undefined> {
  await disk.checkOwner?.(directory);
  const path = `${directory}/${VERSION_FILE}`;
  if (!(await disk.exists(path))) {
    if (await disk.exists(`${directory}/meta.properties`)) {
      throw new DataDirectoryError(
        'UNSUPPORTED_FORMAT',
        `the data directory ${directory} contains Apache Kafka data (meta.properties), which Moldau ` +
          'cannot use directly. Nothing was changed. Stop Kafka and import its topics with "moldau adopt ' +
          `--from ${shellQuote(directory)} --data <dir>", or use another directory.`,
      );
    }
    return undefined;
  }
  const found = await readVersion(disk, path);
  if (found !== undefined && found <= DATA_FORMAT) return found;
  const detail =
    found === undefined
      ? 'cannot be read'
      : `has format ${found}, but this release supports format ${DATA_FORMAT}`;
  throw new DataDirectoryError(
    'UNSUPPORTED_FORMAT',
    `${path} ${detail}. Nothing was changed. Use the Moldau release that wrote this directory, or ` +
      'another directory.',
  );
}

/** A data directory has this file once its process has joined a cluster. */
export const CLUSTER_FILE = 'metadata/cluster.json';

/**
 * Throws if the directory holds data of the other storage engine. Without this check, omitting --cluster by
 * mistake would start an empty standalone broker, and clients would recreate their topics in it.
 */
async function checkEngine(disk: Disk, directory: string, isCluster: boolean): Promise<void> {
  const otherEnginePath = isCluster ? 'logs' : CLUSTER_FILE;
  if (!(await disk.exists(`${directory}/${otherEnginePath}`))) return;
  throw new DataDirectoryError(
    'ENGINE_MISMATCH',
    isCluster
      ? `the data directory ${directory} contains topics of a standalone broker, which would not be ` +
          'served in cluster mode. Nothing was changed. Choose another directory with --data. To move ' +
          'the topics, start that broker again, and pass its address to this one with --move-from.'
      : `the data directory ${directory} belongs to a cluster member, but no cluster was specified. ` +
          'Nothing was changed. Start with --cluster or MOLDAU_CLUSTER, or use another directory.',
  );
}

async function readVersion(disk: Disk, path: string): Promise<number | undefined> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const bytes = Buffer.alloc(MAX_VERSION_FILE_BYTES);
    const content: unknown = JSON.parse(bytes.toString('utf8', 0, await file.read(bytes, 0)));
    const format = (content as { format?: unknown } | null)?.format;
    return typeof format === 'number' && Number.isInteger(format) && format >= 0 ? format : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  } finally {
    await file.close();
  }
}

async function writeVersion(disk: Disk, directory: string): Promise<void> {
  const path = `${directory}/${VERSION_FILE}`;
  await replaceFileAtomically(disk, path, Buffer.from(`${JSON.stringify({ format: DATA_FORMAT })}\n`));
  await disk.syncDirectory(directory);
}
