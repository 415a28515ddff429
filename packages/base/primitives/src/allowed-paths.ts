// Checks whether a path is inside an allowed directory.
//
// Invariants:
// - Paths are compared after resolving `..` and symbolic links, so neither can escape an allowed directory.
// - For a path that does not exist yet, its nearest existing ancestor is resolved.

import { readlinkSync, realpathSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative, sep } from 'node:path';

/** Linux's limit on the symbolic links in one path. */
const MAX_LINKS = 40;

/** Returns the absolute path that the operating system would open or create for `path`. */
export function canonicalPath(path: string, linksFollowed = 0): string {
  const missing: string[] = [];
  // path.resolve() would remove `link/..` textually, but the kernel follows the link first.
  for (
    let current = isAbsolute(path) ? path : `${process.cwd()}${sep}${path}`;
    ;
    current = dirname(current)
  ) {
    const real = tryRead(() => realpathSync.native(current));
    if (real !== undefined) {
      const joined = join(real, ...missing);
      // A `..` after a missing component, as in `missing/../link`, can lead back to a path that exists. That
      // path may contain links, so resolve it again.
      return missing.includes('..') && linksFollowed < MAX_LINKS
        ? canonicalPath(joined, linksFollowed + 1)
        : joined;
    }
    if (dirname(current) === current) return join(current, ...missing);
    // Creating a file through a dangling link creates the link's target.
    const target = linksFollowed < MAX_LINKS ? tryRead(() => readlinkSync(current)) : undefined;
    if (target !== undefined) {
      const start = isAbsolute(target) ? [target] : [dirname(current), target];
      return canonicalPath([...start, ...missing].join(sep), linksFollowed + 1);
    }
    missing.unshift(basename(current));
  }
}

/** Returns true if `path` equals one of the `allowed` paths or is inside one of them. */
export function isAllowedPath(path: string, allowed: readonly string[]): boolean {
  const canonical = canonicalPath(path);
  return allowed.some((directory) => {
    const relativePath = relative(canonicalPath(directory), canonical);
    return relativePath !== '..' && !relativePath.startsWith(`..${sep}`) && !isAbsolute(relativePath);
  });
}

function tryRead(read: () => string): string | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
