// Handles tools that are not installed (a JDK, Go, Python, a Debian package). Locally, the affected test is
// skipped with a message. With CI=true it fails, so that a missing tool cannot hide behind a passing build.
//
// Invariant: with MOLDAU_INSTALLED=true, nothing is installed. Each installer calls `assertMayInstall` first.
import { spawnSync } from 'node:child_process';
import { basename } from 'node:path';
import { runCommand } from './run-command.ts';

/** Only ends a command that hangs. */
const APT_TIMEOUT_MS = 3_600_000;

let aptUpdate: Promise<unknown> | undefined;

export class MissingToolError extends Error {
  override readonly name = 'MissingToolError';
}

/** Returns whether the error is a missing tool and skipping is allowed. */
export function isSkippable(error: unknown): boolean {
  return error instanceof MissingToolError && process.env['CI'] !== 'true';
}

/**
 * Throws in a step of a tier, whose tools are installed before it starts. The error never causes a skip.
 * @param installation a name in test/installations.ts
 */
export function assertMayInstall(installation: string): void {
  if (process.env['MOLDAU_INSTALLED'] === 'true')
    throw new Error(
      `"${installation}" is not installed, or is out of date. Add it to the step's \`installs\` in test/suites.ts.`,
    );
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
 * @param command a name, or the path of a program that is not on every user's PATH
 * @throws MissingToolError
 */
export async function debianCommand(command: string): Promise<string> {
  await installDebianCommands(basename(command), { [command]: basename(command) });
  return command;
}

/**
 * Installs the packages of those commands that are not on the PATH.
 * @param packages maps each command to its Debian package
 * @throws MissingToolError
 */
export async function installDebianCommands(
  installation: string,
  packages: Readonly<Record<string, string>>,
): Promise<void> {
  const missing = Object.entries(packages).filter(([command]) => findCommand([command]) === undefined);
  if (missing.length > 0)
    await installDebianPackages(
      installation,
      missing.map(([, name]) => name),
    );
}

/**
 * @param installation a name in test/installations.ts
 * @throws MissingToolError if apt-get is missing, or if this process is not root
 */
export async function installDebianPackages(installation: string, names: readonly string[]): Promise<void> {
  assertMayInstall(installation);
  requireCommand(['apt-get'], `install ${names.join(', ')}`);
  if (process.getuid?.() !== 0) throw new MissingToolError(`run: sudo apt-get install ${names.join(' ')}`);
  // If the package lists are unusable, the installation fails.
  await (aptUpdate ??= runApt('update', '-qq').catch(() => {}));
  await runApt('install', '-y', '-qq', '--no-install-recommends', '-o', 'DPkg::Lock::Timeout=3600', ...names);
}

/** apt-get fails while another one updates the package lists, so all tests take this lock. */
function runApt(...args: readonly string[]): Promise<string> {
  return runCommand('flock', ['/var/lib/apt', 'apt-get', ...args], {
    deadlineMs: APT_TIMEOUT_MS,
    env: { DEBIAN_FRONTEND: 'noninteractive' },
  });
}
