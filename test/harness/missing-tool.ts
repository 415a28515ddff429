// Handles tools that are not installed (a JDK, Go, Python, a Debian package). Locally, the affected test is
// skipped with a message. With CI=true it fails, so that a missing tool cannot hide behind a passing build.
import { spawnSync } from 'node:child_process';
import { runCommand } from './run-command.ts';

export class MissingToolError extends Error {
  override readonly name = 'MissingToolError';
}

/** Returns whether the error is a missing tool and skipping is allowed. */
export function isSkippable(error: unknown): boolean {
  return error instanceof MissingToolError && process.env['CI'] !== 'true';
}

/**
 * Returns the first of the commands that is on the PATH.
 * @param purpose completes "it is needed to ..." in the error
 * @throws MissingToolError if none is found
 */
export function requireCommand(commands: readonly string[], purpose: string): string {
  const found = findCommand(commands);
  if (found === undefined)
    throw new MissingToolError(
      `${commands.join(' or ')} was not found on the PATH; it is needed to ${purpose}`,
    );
  return found;
}

export function findCommand(commands: readonly string[]): string | undefined {
  const finder = process.platform === 'win32' ? 'where' : 'which';
  return commands.find((command) => spawnSync(finder, [command], { stdio: 'ignore' }).status === 0);
}

/**
 * Returns the command, after installing the Debian package of the same name if necessary.
 * @throws MissingToolError
 */
export async function debianCommand(name: string): Promise<string> {
  if (findCommand([name]) === undefined) await installDebianPackages([name]);
  return name;
}

/** @throws MissingToolError if apt-get is missing, or if this process is not root */
export async function installDebianPackages(names: readonly string[]): Promise<void> {
  const apt = requireCommand(['apt-get'], `install ${names.join(', ')}`);
  if (process.getuid?.() !== 0) throw new MissingToolError(`run: sudo apt-get install ${names.join(' ')}`);
  const options = { deadlineMs: 600_000, env: { DEBIAN_FRONTEND: 'noninteractive' } };
  // Another suite may be updating the package lists. If they are unusable, the installation fails.
  await runCommand(apt, ['update', '-qq'], options).catch(() => {});
  const install = ['install', '-y', '-qq', '--no-install-recommends', '-o', 'DPkg::Lock::Timeout=300'];
  await runCommand(apt, [...install, ...names], options);
}
