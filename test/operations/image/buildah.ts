// For a machine without a Docker engine: installs buildah and Docker Compose, gives them private storage, and
// builds the image.
//
// Invariant: no image is pulled. The base image consists of a few programs of this machine.
import { execFileSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { cacheDirectory, installCondaPackages, root } from '../../harness/install-cache.ts';
import { findCommand, installDebianPackages, MissingToolError } from '../../harness/missing-tool.ts';
import { runCommand } from '../../harness/run-command.ts';

export const IMAGE = 'localhost/moldau';
const BUILD_TIMEOUT_MS = 600_000;

const BASE_IMAGE = 'localhost/base';
const TOOLS = join(cacheDirectory, 'containers');
const CONDA_PACKAGES = join(import.meta.dirname, 'conda-packages.txt');
/** What the Dockerfile and the tests run in the base image. */
const BASE_PROGRAMS = ['sh', 'chmod', 'chown', 'id', 'ln', 'mkdir', 'rm', 'sleep', 'tini'];
/** Debian packages, each with a file that it installs. */
const DEBIAN_PACKAGES = {
  kcat: '/usr/bin/kcat',
  iproute2: '/usr/sbin/ip',
  netavark: '/usr/lib/podman/netavark',
  tini: '/usr/bin/tini',
};

/** @throws MissingToolError if this machine cannot run containers */
export async function installTools(): Promise<void> {
  if (process.getuid?.() !== 0 || findCommand(['apt-get']) === undefined)
    throw new MissingToolError('the image suite requires root on Debian or a derivative');
  const missing = Object.entries(DEBIAN_PACKAGES).flatMap(([name, file]) => (existsSync(file) ? [] : name));
  if (missing.length > 0) await installDebianPackages('containers', missing);
  await installCondaPackages('containers', TOOLS, CONDA_PACKAGES);
}

/** Writes the tools' config files to `directory`, and returns the environment that selects them. */
export function configureEngine(directory: string): Record<string, string> {
  const config = join(directory, '.config', 'containers');
  mkdirSync(config, { recursive: true });
  copyFileSync(join(TOOLS, 'etc', 'containers', 'policy.json'), join(config, 'policy.json'));
  writeFileSync(
    join(config, 'storage.conf'),
    `[storage]\ndriver = "vfs"\ngraphroot = "${directory}/storage"\nrunroot = "${directory}/run"\n`,
  );
  // The default limits are higher than a sandbox may allow.
  const openFiles = execFileSync('sh', ['-c', 'ulimit -Hn'], { encoding: 'utf8' }).trim();
  writeFileSync(
    join(config, 'containers.conf'),
    `[containers]
default_ulimits = ["nofile=${openFiles}:${openFiles}", "nproc=4096:4096"]
[network]
network_config_dir = "${directory}/networks"
`,
  );
  return {
    HOME: directory,
    PATH: `${process.env['PATH']}:${join(TOOLS, 'bin')}`,
    CONTAINERS_CONF: join(config, 'containers.conf'),
    CONTAINERS_STORAGE_CONF: join(config, 'storage.conf'),
    BUILDAH_ISOLATION: 'chroot',
  };
}

/** Runs buildah or docker-compose, and returns its trimmed output. */
export async function runTool(name: string, ...args: readonly string[]): Promise<string> {
  return (await runCommand(toolPath(name), args, { deadlineMs: BUILD_TIMEOUT_MS })).trim();
}

export const toolPath = (name: string): string => join(TOOLS, 'bin', name);

/**
 * Builds IMAGE with the repository's Dockerfile.
 * @param release an unpacked release archive, which replaces the Dockerfile's build stage
 */
export async function buildImage(directory: string, release: string): Promise<void> {
  const base = join(directory, 'base');
  const programs = BASE_PROGRAMS.map((name) => `/bin/${name}`);
  const libraries = execFileSync('ldd', [...programs, join(release, 'libexec', 'node')], {
    encoding: 'utf8',
  });
  for (const file of new Set([...programs, ...(libraries.match(/\/\S+(?= \(0x)/g) ?? [])])) {
    mkdirSync(join(base, dirname(file)), { recursive: true });
    copyFileSync(file, join(base, file));
  }
  execFileSync('mkdir', ['-m', '1777', join(base, 'tmp')]);
  const container = await runTool('buildah', 'from', 'scratch');
  await runTool('buildah', 'add', container, base, '/');
  await runTool('buildah', 'commit', '--rm', container, BASE_IMAGE);
  await runTool(
    'buildah',
    'build',
    // The OCI format has no health check.
    '--format=docker',
    '--pull=never',
    `--build-arg=BASE_IMAGE=${BASE_IMAGE}`,
    `--build-context=release=${release}`,
    `--file=${join(root, 'deploy', 'docker', 'Dockerfile')}`,
    `--tag=${IMAGE}`,
    root,
  );
}
