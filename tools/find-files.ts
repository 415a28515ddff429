// Finds source files and pages, with the same paths on every platform.
import { globSync } from 'node:fs';
import { basename, sep } from 'node:path';

const IGNORED_DIRECTORIES = ['node_modules', '.cache'];

/** Returns the sorted paths that match, relative to `root` and separated by `/`. Skips installed packages. */
export function findFiles(root: string, ...patterns: readonly string[]): string[] {
  return globSync(patterns, { cwd: root, exclude: (path) => IGNORED_DIRECTORIES.includes(basename(path)) })
    .map((path) => path.replaceAll(sep, '/'))
    .sort();
}
