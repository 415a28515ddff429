// Finds a package's third-party dependencies and their licenses. That includes the dependencies of the
// @moldau packages it uses, which are bundled instead of installed.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** Maps package names to versions. */
export type Versions = Readonly<Record<string, string>>;

export interface DependenciesOfOthers {
  /** Direct dependencies. */
  readonly own: Versions;
  /** Dependencies of the @moldau packages that it uses. */
  readonly inherited: Versions;
  /** Optional dependencies, both direct and inherited. */
  readonly optional: Versions;
}

interface PackageJson {
  readonly dependencies?: Versions;
  readonly optionalDependencies?: Versions;
}

const OURS = '@moldau/';

/** @param name a directory in `packages` */
export function dependenciesOfOthers(root: string, name: string): DependenciesOfOthers {
  const { dependencies = {}, optionalDependencies = {} } = JSON.parse(
    readFileSync(join(root, 'packages', name, 'package.json'), 'utf8'),
  ) as PackageJson;
  const own: Record<string, string> = {};
  const inherited: Record<string, string> = {};
  const optional: Record<string, string> = { ...optionalDependencies };
  for (const [each, version] of Object.entries(dependencies)) {
    if (!each.startsWith(OURS)) own[each] = version;
    else {
      const below = dependenciesOfOthers(root, each.slice(OURS.length));
      Object.assign(inherited, below.own, below.inherited);
      Object.assign(optional, below.optional);
    }
  }
  return { own: sorted(own), inherited: sorted(inherited), optional: sorted(optional) };
}

function sorted(versions: Versions): Versions {
  return Object.fromEntries(Object.entries(versions).toSorted(([a], [b]) => (a < b ? -1 : 1)));
}
