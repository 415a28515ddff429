// Locates the files of the release under test, and installs the third-party tools that check them.
import { copyFileSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { cacheDirectory, INSTALL_TIMEOUT_MS, installOnce, root } from '../../harness/install-cache.ts';
import { runCommand } from '../../harness/run-command.ts';

/** Upper bound for any single step. It only ends a step that hangs, so it allows for a loaded machine. */
export const TIMEOUT_MS = 1_200_000;

export const IS_SHORT: boolean = process.env['MOLDAU_TEST_SHORT'] === 'true';

export const PLATFORM = `${process.platform}-${process.arch}`;

export const { version: VERSION } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  readonly version: string;
};

/** Contains the packages of tools/package.json, in node_modules. */
export const toolsDirectory: string = join(cacheDirectory, 'release-tools');

/** Contains the packages of npm-tools/package.json, in node_modules. */
export const npmToolsDirectory: string = join(cacheDirectory, 'release-npm-tools');

/** The oldest supported version of each major version before the pinned one. */
export const NODE_VERSIONS = ['22.15.0', '24.0.0', '25.0.0'].map((version) => ({
  version,
  command: join(toolsDirectory, 'node_modules', `node-${Number.parseInt(version, 10)}`, 'bin', 'node'),
}));

/** The short form omits Node.js 25, which has reached its end of life. */
export const SELECTED_NODE_VERSIONS = IS_SHORT ? NODE_VERSIONS.slice(0, 2) : NODE_VERSIONS;

/** Node.js 22 is installed only on Linux x64. Other platforms use the pinned version. */
export const OLDEST_NODE: string = PLATFORM === 'linux-x64' ? NODE_VERSIONS[0]!.command : process.execPath;

/** Returns the path of a file of the release. */
export function releaseFile(name: string): string {
  const directory = process.env['MOLDAU_TEST_RELEASE'];
  if (directory === undefined) throw new Error('Run this file with: npm run suite -- release');
  return join(directory, name);
}

/** @param name a directory in `packages` */
export const tarballFile = (name: string): string => releaseFile(`moldau-${name}-${VERSION}.tgz`);

export async function installTools(): Promise<void> {
  const manifests = Object.entries({ tools: toolsDirectory, 'npm-tools': npmToolsDirectory });
  const names = ['package.json', 'package-lock.json'];
  const inputs = manifests.flatMap(([source]) =>
    names.map((name) => join(import.meta.dirname, source, name)),
  );
  const install = async (source: string, directory: string): Promise<void> => {
    mkdirSync(directory, { recursive: true });
    for (const name of names) copyFileSync(join(import.meta.dirname, source, name), join(directory, name));
    await runCommand('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], {
      cwd: directory,
      deadlineMs: INSTALL_TIMEOUT_MS,
    });
  };
  await installOnce('release-tools', toolsDirectory, inputs, () =>
    Promise.all(manifests.map(([source, directory]) => install(source, directory))),
  );
}
