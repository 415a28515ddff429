// Resolves imports between Moldau's own sources without file system calls. Node.js would look up a
// package.json, a file and a real path for each of thousands of imports, which is half of the broker's
// startup time.
//
//   ./x.ts, in packages/a/src/b/        packages/a/src/b/x.ts
//   @moldau/a/b/x.ts                    packages/a/src/b/x.ts, matching the package's `exports`
//
// All other imports are left to Node.js. The hook applies to everything that the process loads after this
// file.
import { registerHooks } from 'node:module';

const PACKAGES = new URL('../packages/', import.meta.url).href;
const SCOPE = '@moldau/';

/** Returns the URL of an imported Moldau source file, or undefined for any other import. */
export function resolveSourceImport(specifier: string, importer: string | undefined): string | undefined {
  if (!specifier.endsWith('.ts')) return undefined;
  if (specifier.startsWith('.')) return new URL(specifier, importer).href;
  if (specifier.includes('/test-support/')) return undefined;
  const path = specifier.indexOf('/', SCOPE.length);
  return specifier.startsWith(SCOPE) && path > 0
    ? `${PACKAGES}${specifier.slice(SCOPE.length, path)}/src${specifier.slice(path)}`
    : undefined;
}

registerHooks({
  resolve(specifier, { parentURL }, next) {
    const url = resolveSourceImport(specifier, parentURL);
    return url === undefined ? next(specifier) : { url, format: 'module-typescript', shortCircuit: true };
  },
});
