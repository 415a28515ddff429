// Moldau's version and commit.
//
// Invariant: loading this module reads only package.json. git runs only for `describeVersion`, in a checkout.

import { existsSync, readFileSync } from 'node:fs';

const manifest = JSON.parse(readFileSync(new URL('../package.json', import.meta.url), 'utf8')) as {
  readonly version: string;
  /** The commit of a release. `npm run release` writes this field. */
  readonly gitHead?: string;
};

const GIT_TIMEOUT_MS = 10_000;

/** The semantic version, such as `0.1.0`. */
export const VERSION: string = manifest.version;

/**
 * Returns the full commit hash, followed by `-dirty` if tracked files were modified. Returns undefined if the
 * commit is unknown, as in a copy of the sources without `.git`.
 */
function readCommit(): string | undefined {
  // An installed package may be inside the user's repository, whose commit is not ours.
  if (!import.meta.url.endsWith('.ts')) return manifest.gitHead;
  const root = new URL('../../../../', import.meta.url);
  if (!existsSync(new URL('.git', root))) return undefined;
  // `git describe` would read the whole history.
  const { status, stdout } = process
    .getBuiltinModule('node:child_process')
    .spawnSync('git', ['status', '--porcelain=v2', '--branch', '--untracked-files=no'], {
      cwd: root,
      encoding: 'utf8',
      timeout: GIT_TIMEOUT_MS,
    });
  const commit = status === 0 ? /^# branch\.oid (\w+)$/m.exec(stdout)?.[1] : undefined;
  return commit !== undefined && /^[^#\n]/m.test(stdout) ? `${commit}-dirty` : commit;
}

/**
 * Returns the output of --version, such as `0.1.0 (commit d9b2359e41c7)`. A cluster stores it in each
 * broker's session.
 */
export function describeVersion(): string {
  return `${VERSION} (commit ${readCommit()?.replace(/(?<=^[0-9a-f]{12})[0-9a-f]+/, '') ?? 'unknown'})`;
}
