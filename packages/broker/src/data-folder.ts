// Locks the data directory and checks its format version and storage engine.
//
//   <data>/.lock        held while a broker runs
//   <data>/moldau.json  { "format": 1 }, written on first use
//   <data>/clock.json   the wall clock at the last checkpoint (time/local-clock.ts)
//   <data>/metadata/    the metadata log
//   <data>/logs/        the partitions and the write-ahead log
//   <data>/adopting/    staging area of `moldau adopt`; leftovers are removed on open
//
// Invariants: no data is read or written before the lock is held and the version has been checked.
import { DiskError, type Disk, type DiskLock } from '@moldau/runtime';
import { makeDurableDirectory, replaceWhole } from '@moldau/runtime/small-files.ts';

/** The format version of the data directory. Increase it for changes that older releases cannot read. */
export const DATA_FORMAT = 1;

const MAX_VERSION_FILE_BYTES = 4096;

/**
 * - `LOCKED`: another process holds the directory.
 * - `FORMAT`: the format version is unsupported or unreadable.
 * - `ENGINE`: the directory belongs to the other storage engine.
 */
export class DataFolderError extends Error {
  override readonly name = 'DataFolderError';
  readonly code: 'LOCKED' | 'FORMAT' | 'ENGINE';
  constructor(code: 'LOCKED' | 'FORMAT' | 'ENGINE', message: string, options?: { cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}

export interface DataFolder {
  readonly metadata: string;
  readonly logs: string;
  /** Releases the lock. */
  release(): Promise<void>;
}

/**
 * Locks the data directory, creating it if it is missing.
 *
 * @param isCluster true if the process uses the cluster engine
 * @throws DataDirectoryError, DiskError
 */
export async function openDataFolder(disk: Disk, folder: string, ofCluster = false): Promise<DataFolder> {
  // Sync the parent directories too. If their entries were lost, all acknowledged data would be lost with
  // them.
  await makeDurableDirectory(disk, folder);
  const lock = await takeLock(disk, folder);
  try {
    await checkVersion(disk, folder);
    await checkEngine(disk, folder, ofCluster);
    await disk.removeTree(`${folder}/adopting`);
    return { metadata: `${folder}/metadata`, logs: `${folder}/logs`, release: () => lock.release() };
  } catch (error) {
    await lock.release();
    throw error;
  }
}

async function takeLock(disk: Disk, folder: string): Promise<DiskLock> {
  try {
    return await disk.lock(`${folder}/.lock`);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== 'LOCKED') throw error;
    throw new DataFolderError(
      'LOCKED',
      `the data directory ${folder} belongs to another process (${error.message}). Stop that ` + 'process, or choose another directory with --data.',
      { cause: error },
    );
  }
}

async function checkVersion(disk: Disk, folder: string): Promise<void> {
  const path = `${folder}/moldau.json`;
  if (!(await disk.exists(path))) {
    if (await disk.exists(`${folder}/meta.properties`)) {
      throw new DataFolderError(
        'FORMAT',
        `the data directory ${folder} contains Apache Kafka data (meta.properties), which Moldau ` + 'cannot use directly. Nothing was changed. Stop Kafka and import its topics with "moldau adopt ' + `--from ${folder} --data <dir>", or use another directory.`,
      );
    }
    await writeVersion(disk, folder, path);
    return;
  }
  const found = await readVersion(disk, path);
  if (found === DATA_FORMAT) return;
  const what =
    found === undefined ? 'cannot be read' : `has format ${found}, but this release supports format ${DATA_FORMAT}`;
  throw new DataFolderError(
    'FORMAT',
    `${path} ${what}. Nothing was changed. Use the Moldau release that wrote this directory, or ` + 'another directory.',
  );
}

/**
 * Without this check, a forgotten --cluster flag would start an empty broker, and clients would recreate
 * their topics in it.
 */
async function checkEngine(disk: Disk, folder: string, ofCluster: boolean): Promise<void> {
  const trace = ofCluster ? 'logs' : 'metadata/cluster.json';
  if (!(await disk.exists(`${folder}/${trace}`))) return;
  throw new DataFolderError(
    'ENGINE',
    ofCluster
      ? `the data directory ${folder} contains topics of a standalone broker, which would not be ` + 'served in cluster mode. Nothing was changed. Choose another directory with --data, or copy ' + `the topics into a new cluster with "moldau migrate --from ${folder} --to <postgres://...> ` + '--bucket <s3://...>".'
      : `the data directory ${folder} belongs to a cluster member, but no cluster was specified. ` + 'Nothing was changed. Start with --cluster and --bucket (or MOLDAU_CLUSTER and MOLDAU_BUCKET), ' + 'or use another directory.',
  );
}

async function readVersion(disk: Disk, path: string): Promise<number | undefined> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const bytes = Buffer.alloc(MAX_VERSION_FILE_BYTES);
    const content: unknown = JSON.parse(bytes.toString('utf8', 0, await file.read(bytes, 0)));
    const format = (content as { format?: unknown } | null)?.format;
    return typeof format === 'number' ? format : undefined;
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  } finally {
    await file.close();
  }
}

async function writeVersion(disk: Disk, folder: string, path: string): Promise<void> {
  await replaceWhole(disk, path, Buffer.from(`${JSON.stringify({ format: DATA_FORMAT })}\n`));
  await disk.syncDirectory(folder);
}
