// Finds and opens the files that the `tail` source follows. Patterns look like `/var/log/nginx/*.log` or
// `/srv/*/logs/access.log`.
//
// A log directory is often writable by the application that logs into it, so its entries are untrusted. An
// entry might be a FIFO, whose open() blocks forever, or a symbolic link to a file that the application
// itself has no permission to read.
//
// Invariants:
// - Opening never blocks, and only regular files are read.
// - The check against the allowed directories applies to the file that was opened. Replacing a file with a
//   link between the check and the open cannot bypass the check.

import { constants } from 'node:fs';
import { open, realpath, stat } from 'node:fs/promises';
import { resolve, sep } from 'node:path';
import { matchesGlob } from 'node:path/posix';
import { isAllowedPath } from '@moldau/primitives/config';
import type { Disk, DiskFile } from '@moldau/runtime';
import { NodeDisk } from '@moldau/runtime/node/files';

export interface LogFile extends Pick<DiskFile, 'read' | 'size' | 'close'> {
  /** The file's modification time when it was opened, in ms since the Unix epoch. */
  readonly modifiedMs: number;
}

export interface LogFiles extends Pick<Disk, 'list' | 'exists'> {
  /**
   * Opens a file. Resolves to undefined if there is no such file. Rejects if the file is unreadable or is
   * outside the allowed directories.
   */
  open(path: string): Promise<LogFile | undefined>;
  /** Resolves symbolic links. Returns `path` itself if that fails. */
  realPath(path: string): Promise<string>;
}

const WILDCARD = /[*?[{]/;

/** Makes a path or a pattern absolute, with `/` as its separator on every system. */
export function resolvePattern(pattern: string): string {
  return resolve(pattern).replaceAll(sep, '/');
}

/**
 * Returns the part of a pattern before the first path segment with a wildcard. A pattern without wildcards is
 * returned unchanged.
 */
export function patternRoot(pattern: string): string {
  const wildcard = pattern.search(WILDCARD);
  return wildcard < 0 ? pattern : pattern.slice(0, pattern.lastIndexOf('/', wildcard) + 1) || '.';
}

export interface LogLocations {
  /**
   * The directories that a file must be in after its symbolic links are resolved. If undefined, only
   * `allowedPaths` limits where a link can point.
   */
  readonly roots: readonly string[] | undefined;
  /** The paths that the worker allows (`--allow-path`). If undefined, every path is allowed. */
  readonly allowedPaths: readonly string[] | undefined;
}

const outsideError = (path: string): Error =>
  new Error(`${path} is outside the paths that this worker allows (--allow-path).`);

export function nodeLogFiles({ roots, allowedPaths }: LogLocations): LogFiles {
  const disk = new NodeDisk();
  const assertAllowed = (path: string, real: string): void => {
    if (allowedPaths !== undefined && !isAllowedPath(real, allowedPaths)) throw outsideError(path);
    if (roots !== undefined && !isAllowedPath(real, roots))
      throw new Error(
        `${path} is a link to a file outside the configured directories. To read it, set follow.symlinks=true.`,
      );
  };
  return {
    async list(path) {
      // The directory of an allowed file is listed to find the file's rotated copies.
      const isParent = allowedPaths?.some((allowed) => isAllowedPath(allowed, [path]));
      if (isParent === false && !isAllowedPath(path, allowedPaths!)) throw outsideError(path);
      return disk.list(path);
    },
    exists: (path) => disk.exists(path),
    realPath: (path) => realpath(path).then(resolvePattern, () => path),
    async open(path) {
      try {
        const real = await realpath(path);
        assertAllowed(path, real);
        // Check the file type first, because opening a FIFO, even without blocking, would wake its writer.
        const stats = await stat(real, { bigint: true });
        if (!stats.isFile()) throw new Error(`${path} is not a regular file.`);
        const handle = await open(real, constants.O_RDONLY | constants.O_NONBLOCK | constants.O_NOFOLLOW);
        try {
          // Linux reports the real path of an open file. On other systems, resolving the path again narrows
          // the race window.
          assertAllowed(
            path,
            await realpath(process.platform === 'linux' ? `/proc/self/fd/${handle.fd}` : real),
          );
          if (!(await handle.stat()).isFile()) throw new Error(`${path} is not a regular file.`);
        } catch (error) {
          await handle.close();
          throw error;
        }
        return {
          modifiedMs: Number(stats.mtimeMs),
          read: async (target, position) => (await handle.read(target, 0, target.length, position)).bytesRead,
          size: async () => (await handle.stat()).size,
          close: () => handle.close(),
        };
      } catch (error) {
        const { code } = error as NodeJS.ErrnoException;
        if (code === 'ENOENT' || code === 'ENOTDIR') return undefined;
        throw error;
      }
    },
  };
}

/**
 * Returns the paths that match the patterns, sorted. If several paths lead to the same file, such as a link
 * `current.log` and its target, only one is returned. The file's real path is preferred over a link.
 *
 * @param onError receives each directory that cannot be listed
 */
export async function findFiles(
  files: LogFiles,
  patterns: readonly string[],
  onError: (directory: string, error: unknown) => void,
): Promise<readonly string[]> {
  const byRealPath = new Map<string, string>();
  const matches: string[] = [];
  for (const pattern of patterns) matches.push(...(await expand(files, pattern.split('/'), onError)));
  for (const path of matches.sort()) {
    const real = await files.realPath(path);
    const isLink = !real.endsWith(path.slice(path.lastIndexOf('/')));
    if (!byRealPath.has(real) || !isLink) byRealPath.set(real, path);
  }
  return [...byRealPath.values()].sort();
}

async function expand(
  files: LogFiles,
  segments: readonly string[],
  onError: (directory: string, error: unknown) => void,
): Promise<readonly string[]> {
  const list = async (directory: string): ReturnType<Disk['list']> => {
    try {
      // The trailing slash makes a path that is not a directory count as missing.
      return (await files.exists(`${directory}/`)) ? await files.list(directory || '/') : [];
    } catch (error) {
      onError(directory, error);
      return [];
    }
  };
  // Patterns are absolute, so the first segment is empty or a drive.
  let paths = [segments[0]!];
  for (const [index, segment] of segments.entries().drop(1)) {
    const excludedKind = index === segments.length - 1 ? 'directory' : 'file';
    const next: string[] = [];
    for (const directory of paths) {
      if (!WILDCARD.test(segment)) next.push(`${directory}/${segment}`);
      else
        for (const { name, kind } of await list(directory))
          if (kind !== excludedKind && matchesGlob(name, segment)) next.push(`${directory}/${name}`);
    }
    paths = next;
  }
  return paths;
}
