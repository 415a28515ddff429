// Asks git which files differ from the branch that a change will be merged into.
import { spawnSync } from 'node:child_process';
import { UsageError } from '../../test/harness/flags.ts';

/**
 * Returns the files that differ from the common ancestor of HEAD and `since`, relative to `root`. That
 * includes uncommitted, untracked and deleted files, and both names of a moved file.
 * @param since a revision. Default: origin/main, or else main.
 * @throws UsageError if git does not know the revision
 */
export function listChangedFiles(root: string, since?: string): string[] {
  const git = (...args: string[]): string | undefined => {
    const { status, stdout } = spawnSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 64 << 20 });
    return status === 0 ? stdout : undefined;
  };
  const revisions = since === undefined ? ['origin/main', 'main'] : [since];
  const base = revisions.map((revision) => git('merge-base', 'HEAD', revision)?.trim()).find(Boolean);
  if (base === undefined)
    throw new UsageError(
      `git finds no common ancestor of HEAD and ${revisions.join(' or ')}. Pass another revision with --since.`,
    );
  const tracked = git('diff', '--name-only', '--no-renames', '-z', base);
  const untracked = git('ls-files', '--others', '--exclude-standard', '-z');
  if (tracked === undefined || untracked === undefined)
    throw new Error(`git cannot list the changed files in ${root}. Run "git status" to see why.`);
  return `${tracked}${untracked}`.split('\0').filter((file) => file !== '');
}
