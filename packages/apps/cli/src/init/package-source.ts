// Decides where a project gets Moldau's packages from. That depends on how this CLI was installed:
//
//   from a registry                   the registry, at the CLI's version
//   a git URL, an archive, an image   copies of its tarballs, in the project's vendor/
//   or a local build
//   a checkout                        links to its sources, or else tarballs that it builds first
//
// Invariant: only a CLI that was built for a registry refers to one. Any other version may be unpublished,
// and a package of that name could be anyone's.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, existsSync, readFileSync, realpathSync } from 'node:fs';
import { basename, join, relative, resolve, sep } from 'node:path';
import { VERSION } from '@moldau/server/version';
import { CommandFailure, usageFailure } from '../command/command-failure.ts';
import { EXIT } from '../command/exit-code.ts';
import { toNpmVersion } from './npm-version.ts';
import type { Specifiers } from './project-files.ts';
import { readStarter, type Starter, STARTER_FILE, STARTER_PACKAGES } from './starter.ts';

export interface PackageSource {
  readonly specifiers: Specifiers;
  /** The text of each further file that a new project needs, by its name. */
  readonly files?: Readonly<Record<string, string>>;
  /** The names of the files that `provide` writes. */
  readonly provided?: readonly string[];
  /** Puts the files that the specifiers refer to into the project. */
  provide(signal: AbortSignal): Promise<void>;
}

/** The clone that this CLI runs from, or undefined in a build. */
export const CHECKOUT: string | undefined = import.meta.url.endsWith('.ts')
  ? realpathSync(join(import.meta.dirname, '../../../../..'))
  : undefined;

const VENDOR = `vendor/moldau-${VERSION}`;
const NO_REGISTRY = 'https://use-npm-to-link-moldau.invalid/';
const LINKED_NOTE = `# This project links to a clone of Moldau, so no package of that name in a registry is Moldau's.
# Delete this file when you switch to published packages.`;
/** The sources depend on each other by version. An installation that copies them would download those. */
const LINKED_FILES = {
  '.npmrc': `${LINKED_NOTE}\ninstall-links=false\n@moldau:registry=${NO_REGISTRY}\n`,
  // Yarn 2 and later ignore .npmrc.
  '.yarnrc.yml': `${LINKED_NOTE}\nnpmScopes:\n  moldau:\n    npmRegistryServer: ${NO_REGISTRY}\n`,
};

/**
 * @param mayLink whether the project can use TypeScript sources. An existing project has its own compiler
 *   options and its own Node.js, so it cannot.
 * @throws CommandFailure if this CLI's tarballs are missing
 */
export function findPackageSource(directory: string, { mayLink }: { mayLink: boolean }): PackageSource {
  if (CHECKOUT !== undefined && mayLink) return linkCheckout(CHECKOUT, directory);
  if (CHECKOUT !== undefined) {
    const copies = copyTarballs(join(CHECKOUT, '.cache', 'packages'), directory);
    return {
      ...copies,
      provide: (signal) => buildTarballs(CHECKOUT, signal).then(() => copies.provide(signal)),
    };
  }
  const home = join(import.meta.dirname, '..');
  const { tarballDirectory } = readJson(home, 'package.json') as { tarballDirectory?: string };
  if (tarballDirectory === undefined)
    return { specifiers: mapPackages((name) => toNpmVersion(name, VERSION)), provide: async () => {} };
  const tarballs = resolve(home, tarballDirectory);
  if (![tarballs, join(directory, VENDOR)].some((path) => existsSync(path)))
    throw usageFailure(
      `This copy of moldau is not from a registry, and its packages are not in ${tarballs}.`,
      'Run "moldau init" from the repository\'s git URL, a clone, a release archive or the image.',
    );
  return copyTarballs(tarballs, directory);
}

export function loadStarter(): Starter {
  return CHECKOUT === undefined
    ? (readJson(import.meta.dirname, STARTER_FILE) as Starter)
    : readStarter(CHECKOUT);
}

const readJson = (...path: string[]): unknown => JSON.parse(readFileSync(join(...path), 'utf8'));

function mapPackages(specify: (name: string) => string): Specifiers {
  const entries = STARTER_PACKAGES.map((name) => [name, specify(name)]);
  const own = Object.fromEntries(entries) as Record<(typeof STARTER_PACKAGES)[number], string>;
  return { ...own, duckDb: loadStarter().duckDb };
}

function copyTarballs(tarballs: string, directory: string): PackageSource {
  return {
    specifiers: mapPackages((name) => `file:${VENDOR}/${name}.tgz`),
    provided: STARTER_PACKAGES.map((name) => `${VENDOR}/${name}.tgz`),
    async provide() {
      for (const name of STARTER_PACKAGES) {
        const copy = join(directory, VENDOR, `${name}.tgz`);
        if (!existsSync(copy)) cpSync(join(tarballs, `${name}.tgz`), copy);
      }
    },
  };
}

async function buildTarballs(checkout: string, signal: AbortSignal): Promise<void> {
  process.stderr.write("Building Moldau's packages ...\n");
  const child = spawn(process.execPath, ['tools/run.mjs', 'tools/build-packages.ts'], {
    cwd: checkout,
    stdio: ['ignore', 'ignore', 2],
    signal,
  });
  const [status] = await once(child, 'exit');
  if (status !== 0)
    throw new CommandFailure(
      EXIT.failed,
      "Moldau's packages could not be built. Nothing was changed.",
      `Check that "npm run build:packages" works in ${checkout}.`,
    );
}

function linkCheckout(checkout: string, directory: string): PackageSource {
  const link = (path: string): string =>
    `file:${relative(directory, join(checkout, path)).replaceAll(sep, '/')}`;
  const { packages } = readJson(checkout, 'package-lock.json') as { packages: object };
  const findSources = (name: string): string =>
    Object.keys(packages).find((path) => /^packages(?:\/[^/]+){2}$/.test(path) && basename(path) === name)!;
  const toolchain = readJson(checkout, 'tools/toolchain/package.json') as { optionalDependencies: object };
  // The system's Node.js can be too old for the sources. The checkout's is known to work if it runs this
  // command.
  const node = Object.keys(toolchain.optionalDependencies).find((name) =>
    process.execPath.startsWith(join(checkout, 'node_modules', name, sep)),
  );
  return {
    specifiers: {
      ...mapPackages((name) => link(findSources(name))),
      duckDb: undefined,
      ...(node !== undefined && { node: { [node]: link(`node_modules/${node}`) } }),
    },
    files: LINKED_FILES,
    provide: async () => {},
  };
}
