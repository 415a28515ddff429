// Installs the programs that the suite needs, and runs commands in a sandbox that resembles a container.
import { join } from 'node:path';
import { cacheDirectory, installCondaPackages } from '../../harness/install-cache.ts';
import { installDebianCommands } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';

/** Applies to every wait. It is generous because another suite may load the machine. */
export const TIMEOUT_MS = 600_000;

const TOOLS = join(cacheDirectory, 'deploy-tools');
const KUBERNETES = join(cacheDirectory, 'kubernetes');
/** Maps each command to its Debian package. */
const DEBIAN_PACKAGES = {
  curl: 'curl',
  kcat: 'kcat',
  strace: 'strace',
  'systemd-analyze': 'systemd',
  openssl: 'openssl',
};
/** The machine's environment can name its CAs, as in AWS_CA_BUNDLE. */
const SYSTEM_PATHS = [
  '/usr',
  '/bin',
  '/lib',
  '/lib64',
  '/proc',
  '/etc/nsswitch.conf',
  '/etc/ld.so.cache',
  '/etc/ssl/certs',
];

/** Returns the path of a program from conda-packages.txt or kubernetes-packages.txt. */
export const condaProgram = (name: string): string =>
  join(name === 'helm' || name === 'bwrap' ? TOOLS : KUBERNETES, 'bin', name);

/**
 * Installs Helm, the sandbox and the clients.
 * @throws MissingToolError if a program is missing and its package manager is missing too
 */
export async function installDeployTools(): Promise<void> {
  await installCondaPackages('deploy-tools', TOOLS, join(import.meta.dirname, 'conda-packages.txt'));
  await installDebianCommands('deploy-tools', DEBIAN_PACKAGES);
}

/**
 * Installs the control plane and kubectl.
 * @throws MissingToolError without micromamba
 */
export function installKubernetes(): Promise<void> {
  return installCondaPackages('kubernetes', KUBERNETES, join(import.meta.dirname, 'kubernetes-packages.txt'));
}

export interface Mount {
  readonly source: string;
  readonly path: string;
  readonly readOnly: boolean;
}

/** Returns the mounts that give a sandbox the program of the image, and the cluster's DNS names. */
export function clientMounts(release: string, hostsFile: string): Mount[] {
  return [
    { source: release, path: '/opt/moldau', readOnly: true },
    { source: hostsFile, path: '/etc/hosts', readOnly: true },
  ];
}

/**
 * Returns a command line that runs `command` as user 1000 without capabilities. The root file system is
 * read-only, and has only the machine's system directories and `mounts`. The network is the machine's.
 */
export function sandboxed(
  command: readonly string[],
  mounts: readonly Mount[],
  hostname = 'client',
): string[] {
  return [
    [condaProgram('bwrap'), '--die-with-parent', '--cap-drop', 'ALL'],
    ['--unshare-user', '--uid', '1000', '--gid', '1000', '--unshare-uts', '--hostname', hostname],
    ...SYSTEM_PATHS.map((path) => ['--ro-bind-try', path, path]),
    ...mounts.map(({ source, path, readOnly }) => [readOnly ? '--ro-bind' : '--bind', source, path]),
    ['--dev', '/dev', '--remount-ro', '/', '--chdir', '/', '--', ...command],
  ].flat();
}

/** Returns the PID of the only child of a wrapper, such as bwrap or strace, that does not forward signals. */
export async function childPid(parent: number | undefined): Promise<number> {
  return Number(await runCommand('ps', ['-o', 'pid=', '--ppid', String(parent)]));
}
