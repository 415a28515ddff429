// Installs the previous release from the Git history, with its own dependencies and its own Node.js.
// tools/release/previous-release.json names the commit, because a clone need not have any tags. Until
// the first release, the commit is null, and this checkout takes the place of the previous release.
import { mkdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { cacheDirectory, INSTALL_TIMEOUT_MS, installOnce, root } from '../../../harness/install-cache.ts';
import { MissingToolError } from '../../../harness/missing-tool.ts';
import { runCommand } from '../../../harness/run-command.ts';
import { CLI } from '../../../harness/serve-command.ts';

const RECORD = join(root, 'tools', 'release', 'previous-release.json');
const CLI_PATH = 'packages/apps/cli/bin/moldau.mjs';

/** The command that runs the CLI of this checkout. */
export const CURRENT_CLI: readonly string[] = [process.execPath, CLI];

/**
 * Returns the command that runs the previous release's CLI.
 * @throws MissingToolError if neither this clone nor its origin has the commit
 */
export async function installPreviousRelease(): Promise<readonly string[]> {
  const { commit } = JSON.parse(readFileSync(RECORD, 'utf8')) as { commit: string | null };
  if (commit === null) return CURRENT_CLI;
  const directory = join(cacheDirectory, 'previous-release');
  const run = (cwd: string, command: string, ...args: readonly string[]): Promise<string> =>
    runCommand(command, args, { cwd, deadlineMs: INSTALL_TIMEOUT_MS });
  await installOnce('previous-release', directory, [RECORD], async () => {
    // A shallow clone lacks the commit.
    await run(root, 'git', 'cat-file', '-e', commit)
      .catch(() => run(root, 'git', 'fetch', '--no-tags', 'origin', commit))
      .catch((cause: unknown) => {
        throw new MissingToolError(`cannot find the previous release, commit ${commit}`, { cause });
      });
    rmSync(directory, { recursive: true, force: true });
    mkdirSync(directory, { recursive: true });
    const archive = join(directory, 'sources.tar');
    await run(root, 'git', 'archive', '-o', archive, commit);
    await run(directory, 'tar', '-xf', archive);
    rmSync(archive);
    const quiet = ['--prefer-offline', '--no-audit', '--no-fund'];
    await run(directory, 'npm', 'ci', '--omit=dev', '--ignore-scripts', ...quiet);
  });
  return [join(directory, 'node_modules', '.bin', 'node'), join(directory, CLI_PATH)];
}
