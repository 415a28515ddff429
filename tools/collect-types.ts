// Collects a package's type declarations. Those it needs from other @moldau packages are copied in, so that
// they need not be installed.
//
//   emitted/client/src/index.d.ts           --> DIR/client/index.d.ts, with rewritten imports
//   emitted/protocol/src/generated/*.d.ts   --> DIR/protocol/generated/*.d.ts, if imported transitively
//
// Invariant: the declarations import only third-party packages listed in package.json. A user's compiler may
// check them without `skipLibCheck` and without a `types` option. Since TypeScript 6, Node's types then
// require an explicit reference.

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';

const OURS = '@moldau/';
/**
 * Matches `import … from '…'`, `} from '…'`, `import '…'` and `import('…')`, but not import statements in
 * comments.
 */
const SPECIFIERS = /(^(?:import|export|\})[^'"\n]* from ['"]|^import ['"]|\bimport\(['"])([^'"\n]+)(['"])/gm;

const NODE = '/// <reference types="node" />\n';

/**
 * Copies the declarations reachable from `packages/NAME/src/index`. @param allowed third-party packages that
 * may be imported
 */
export function collectTypes(emitted: string, name: string, folder: string, known: readonly string[]): void {
  const entry = `${name}/index`;
  const waiting = [entry];
  const seen = new Set(waiting);
  for (let path = waiting.pop(); path !== undefined; path = waiting.pop()) {
    const from = path;
    const code = readFileSync(join(emitted, sourcePath(from)), 'utf8');
    const published = code.replaceAll(
      SPECIFIERS,
      (_whole, before: string, specifier: string, after: string) => {
        const target = targetOf(from, specifier);
        if (target === undefined) {
          if (!specifier.startsWith('node:') && !known.includes(specifier))
            throw new Error(`the types of ${name} need ${specifier} (${from}.d.ts), which is not one of its dependencies`);
          return before + specifier + after;
        }
        if (!seen.has(target)) waiting.push(target);
        seen.add(target);
        const relative = posix.relative(posix.dirname(from), target);
        return `${before}${relative.startsWith('.') ? relative : `./${relative}`}.js${after}`;
      },
    );
    const file = join(folder, `${from}.d.ts`);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, from === entry ? NODE + published : published);
  }
}

/** `client/errors/kafka-error` is emitted as `client/src/errors/kafka-error.d.ts`. */
function sourcePath(path: string): string {
  const slash = path.indexOf('/');
  return `${path.slice(0, slash)}/src${path.slice(slash)}.d.ts`;
}

/** Resolves an import to PACKAGE/PATH without extension. Returns undefined for a third-party import. */
function targetOf(from: string, specifier: string): string | undefined {
  const path = specifier.replace(/\.(?:ts|js)$/, '');
  if (path.startsWith('.')) return posix.join(posix.dirname(from), path);
  if (!path.startsWith(OURS)) return undefined;
  const ours = path.slice(OURS.length);
  return ours.includes('/') ? ours : `${ours}/index`;
}
