// Asks git which files a checkout has, and which differ from the branch that a change will be merged into.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { UsageError } from '../../test/harness/flags.ts';

const LIST_UNTRACKED = ['ls-files', '--others', '--exclude-standard', '-z'];

/**
 * Returns the files that differ from the common ancestor of HEAD and `since`, relative to `root`. That
 * includes uncommitted, untracked and deleted files, and both names of a moved file.
 * @param since a revision. Default: origin/main, or else main.
 * @throws UsageError if git does not know the revision
 */
export function listChangedFiles(root: string, since?: string): string[] {
  const revisions = since === undefined ? ['origin/main', 'main'] : [since];
  const base = revisions.map((revision) => git(root, ['merge-base', 'HEAD', revision])?.trim()).find(Boolean);
  if (base === undefined)
    throw new UsageError(
      `git finds no common ancestor of HEAD and ${revisions.join(' or ')}. Pass another revision with --since.`,
    );
  return [...list(root, ['diff', '--name-only', '--no-renames', '-z', base]), ...list(root, LIST_UNTRACKED)];
}

/** Returns the sorted files that exist and that git does not ignore, relative to `root`. */
export function listFiles(root: string): string[] {
  const files = new Set(list(root, [...LIST_UNTRACKED, '--cached']));
  return [...files].filter((file) => existsSync(join(root, file))).sort();
}

function list(root: string, args: readonly string[]): string[] {
  const output = git(root, args);
  if (output === undefined)
    throw new Error(`git cannot list the files in ${root}. Run "git status" to see why.`);
  return output.split('\0').filter((file) => file !== '');
}

function git(root: string, args: readonly string[]): string | undefined {
  const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 });
  return status === 0 ? stdout : undefined;
}
