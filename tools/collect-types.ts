// Collects a package's type declarations. Those it needs from other @moldau packages are copied in, so that
// they need not be installed.
//
//   emitted/core/client/src/index.d.ts           --> DIR/client/index.d.ts, with rewritten imports
//   emitted/base/protocol/src/generated/*.d.ts   --> DIR/protocol/generated/*.d.ts, if imported transitively
//
// Invariant: the declarations import only third-party packages listed in package.json. A user's compiler may
// check them without `skipLibCheck` and without a `types` option. Since TypeScript 6, Node's types then
// require an explicit reference.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { findPackage } from './packages.ts';

const OWN_SCOPE = '@moldau/';
/**
 * Matches `import … from '…'`, `} from '…'`, `import '…'` and `import('…')`, but not import statements in
 * comments.
 */
const SPECIFIERS = /(^(?:import|export|\})[^'"\n]* from ['"]|^import ['"]|\bimport\(['"])([^'"\n]+)(['"])/gm;

const NODE_TYPES_REFERENCE = '/// <reference types="node" />\n';

/**
 * Copies the declarations reachable from a package's `src/index`. @param allowed third-party packages that
 * may be imported
 */
export function collectTypes(
  emitted: string,
  name: string,
  directory: string,
  allowed: readonly string[],
): void {
  const entry = `${name}/index`;
  const pending = [entry];
  const seen = new Set(pending);
  for (let path = pending.pop(); path !== undefined; path = pending.pop()) {
    const from = path;
    const code = readFileSync(join(emitted, sourcePath(from)), 'utf8');
    const published = code.replaceAll(
      SPECIFIERS,
      (_match, before: string, specifier: string, after: string) => {
        const target = resolveImport(from, specifier);
        if (target === undefined) {
          if (!specifier.startsWith('node:') && !allowed.includes(specifier))
            throw new Error(
              `the types of ${name} need ${specifier} (${from}.d.ts), which is not one of its dependencies`,
            );
          return before + specifier + after;
        }
        if (!seen.has(target)) pending.push(target);
        seen.add(target);
        const relative = posix.relative(posix.dirname(from), target);
        return `${before}${relative.startsWith('.') ? relative : `./${relative}`}.js${after}`;
      },
    );
    const file = join(directory, `${from}.d.ts`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, from === entry ? NODE_TYPES_REFERENCE + published : published);
  }
}

/** `client/errors/kafka-error` is emitted as `core/client/src/errors/kafka-error.d.ts`. */
function sourcePath(path: string): string {
  const slash = path.indexOf('/');
  return `${posix.relative('packages', findPackage(path.slice(0, slash)))}/src${path.slice(slash)}.d.ts`;
}

/** Resolves an import to PACKAGE/PATH without extension. Returns undefined for a third-party import. */
function resolveImport(from: string, specifier: string): string | undefined {
  if (specifier.startsWith('.')) return posix.join(posix.dirname(from), specifier.replace(/\.[tj]s$/, ''));
  if (!specifier.startsWith(OWN_SCOPE)) return undefined;
  const [, name, path] = /^.*\/([^/]+)\/src\/(.+)\.ts$/.exec(import.meta.resolve(specifier))!;
  return `${name}/${path}`;
}
