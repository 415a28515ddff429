// Enables Node's compile cache in a directory that only the current user can write.
//
// Node.js runs cached code without checking who wrote it, and its default directory has a predictable name in
// the shared temporary directory. Another local user could create that directory first, and supply the code.
//
// Invariant: the cache stays disabled if the directory belongs to another user, or if others have access.
import { enableCompileCache, getCompileCacheDir } from 'node:module';

// An ESM import of node:fs would evaluate its lazy getters, which loads the streams.
const { lstatSync, mkdirSync } = process.getBuiltinModule('node:fs');

const PRIVATE_MODE = 0o700;
const GROUP_AND_OTHERS = 0o077;

/** Does nothing if the cache is already enabled, or if the environment disables it. */
export function enablePrivateCompileCache(): void {
  if (getCompileCacheDir() !== undefined) return;
  const uid = process.geteuid?.();
  // On Windows, each user has a separate temporary directory.
  if (uid === undefined) return void enableCompileCache();
  const directory = `${process.getBuiltinModule('node:os').tmpdir()}/moldau-compile-cache-${uid}`;
  if (ensurePrivateDirectory(directory, uid)) enableCompileCache(directory);
}

/** Creates the directory if it is missing. Returns true if only the user with this ID has access to it. */
export function ensurePrivateDirectory(path: string, uid: number): boolean {
  try {
    mkdirSync(path, { recursive: true, mode: PRIVATE_MODE });
    const stats = lstatSync(path);
    return stats.isDirectory() && stats.uid === uid && (stats.mode & GROUP_AND_OTHERS) === 0;
  } catch {
    return false;
  }
}
