// Finds the packages of this repository, which are in packages/GROUP/NAME.
//
// Every program loads this file at startup through own-imports.ts, so it only lists four directories.
import { readdirSync } from 'node:fs';

/** The groups of packages, top first. A package may import its own group and those after it. */
export const GROUPS = ['apps', 'services', 'core', 'base'] as const;

/** Matches the path of a package's source file that is not a test. */
export const PRODUCT_FILE = /^packages\/[^/]+\/[^/]+\/src\/(?!.*\.test\.ts$)/;

/** Maps a package's name, such as "client", to its directory relative to the repository root. */
export const PACKAGES: ReadonlyMap<string, string> = new Map(
  GROUPS.flatMap((group) =>
    readdirSync(new URL(`../packages/${group}`, import.meta.url), { withFileTypes: true })
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => [name, `packages/${group}/${name}`] as const),
  ),
);

/**
 * Returns a package's directory relative to the repository root, such as "packages/core/client".
 * @throws if there is no such package
 */
export function findPackage(name: string): string {
  const directory = PACKAGES.get(name);
  if (directory === undefined)
    throw new Error(`Unknown package "${name}". The packages are: ${[...PACKAGES.keys()].join(', ')}.`);
  return directory;
}

/** Returns the name on npm of the package in the directory `name`. */
export function toNpmName(name: string): string {
  return name === 'cli' ? 'moldau' : `@moldau/${name}`;
}
