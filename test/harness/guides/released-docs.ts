// The documentation of earlier releases, from the Git history. A program that follows it must keep working.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../install-cache.ts';
import { runCommand } from '../run-command.ts';

/** Add a commit before you change or remove one of its examples. */
export const RELEASED_DOCS = ['ab9632bdd', '18fbffd5f', '62e753731', 'd2f4c886c'] as const;

/** Writes the pages and the README's project of `commit` to `directory`. It fails in a shallow clone. */
export async function extractReleasedDocs(commit: string, directory: string): Promise<void> {
  mkdirSync(directory, { recursive: true });
  const archive = join(directory, 'docs.tar');
  await runCommand('git', ['archive', '-o', archive, commit, '*.md', 'examples/clicks'], { cwd: root });
  await runCommand('tar', ['-xf', archive], { cwd: directory });
}
