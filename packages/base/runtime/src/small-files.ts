// Helpers for small files that are read or written in one call.
import { DiskError, type Disk, type DiskFile } from './disk.ts';

/** The errors of fsync on file systems such as autofs, procfs and squashfs. */
const UNSUPPORTED_CODES: ReadonlySet<unknown> = new Set(['EINVAL', 'ENOTSUP', 'EROFS']);

/** Returns the content of the file, or undefined if it does not exist. */
export async function readFileIfExists(disk: Disk, path: string): Promise<Uint8Array | undefined> {
  if (!(await disk.exists(path))) return undefined;
  const file = await disk.open(path, { mode: 'read' });
  try {
    const bytes = new Uint8Array(await file.size());
    return bytes.subarray(0, await file.read(bytes, 0));
  } finally {
    await file.close();
  }
}

/** The bytes of a file, or a function that writes them to the empty file. */
type FileContent = Uint8Array | ((file: DiskFile) => Promise<void>);

/**
 * Replaces the content of the file atomically: after a power loss, the file has either the old or the new
 * content. To make the new content durable, the caller must then sync the parent directory.
 */
export async function replaceFileAtomically(disk: Disk, path: string, content: FileContent): Promise<void> {
  const temporary = `${path}.tmp`;
  const file = await disk.open(temporary, { mode: 'create' });
  try {
    await file.truncate(0);
    await (content instanceof Uint8Array ? file.write([content], 0) : content(file));
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, path);
}

/**
 * Writes a file without syncing it. Use it only for informational files that the broker does not depend on.
 */
export async function writeFileUnsynced(disk: Disk, path: string, content: FileContent): Promise<void> {
  const file = await disk.open(path, { mode: 'create' });
  try {
    await file.truncate(0);
    await (content instanceof Uint8Array ? file.write([content], 0) : content(file));
  } finally {
    await file.close();
  }
}

/**
 * Creates the directory and syncs all of its ancestors, because an earlier process might have created them
 * and exited before syncing them. An ancestor that cannot be synced is skipped, because the broker cannot
 * have created it.
 */
export async function makeDurableDirectory(disk: Disk, path: string): Promise<void> {
  await disk.makeDirectory(path);
  for (let parent = parentPath(path); ; parent = parentPath(parent)) {
    await syncDirectoryIfPossible(disk, parent);
    if (parent === '.' || parent === '/') return;
  }
}

/** Syncs a directory, unless this process may not open it or its file system has no such operation. */
export async function syncDirectoryIfPossible(disk: Disk, path: string): Promise<void> {
  try {
    await disk.syncDirectory(path);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    const systemCode = (error.cause as { code?: unknown } | undefined)?.code;
    if (error.code !== 'DENIED' && !UNSUPPORTED_CODES.has(systemCode)) throw error;
  }
}

function parentPath(path: string): string {
  const slash = path.replace(/\/+$/, '').lastIndexOf('/');
  if (slash < 0) return '.';
  return slash === 0 ? '/' : path.slice(0, slash);
}
