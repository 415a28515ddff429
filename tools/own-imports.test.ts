import assert from 'node:assert/strict';
import { globSync, readFileSync, realpathSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { resolveSourceImport } from './own-imports.ts';

const root = dirname(import.meta.dirname);

const importer = pathToFileURL(join(root, 'packages', 'core', 'broker', 'src', 'broker.ts')).href;

test('resolves Moldau sources to the same files as Node.js', () => {
  assert.equal(resolveSourceImport('../testing/x.ts', importer), new URL('../testing/x.ts', importer).href);
  const packages = globSync('packages/*/*/package.json', { cwd: root });
  assert.ok(packages.length > 5);
  for (const file of packages) {
    const { name, exports = {} } = JSON.parse(readFileSync(join(root, file), 'utf8')) as {
      name: string;
      exports?: Record<string, string>;
    };
    for (const [subpath, target] of Object.entries(exports)) {
      const found = resolveSourceImport(name + subpath.slice(1).replace('*', 'a/b'), importer);
      assert.equal(fileURLToPath(found!), join(root, dirname(file), target.replace('*', 'a/b')));
    }
    assert.equal(realpathSync(findPackageJSON(name, importer)!), join(root, file));
  }
});

test('leaves third-party modules, built-in modules and paths that are not exported to Node.js', () => {
  for (const specifier of ['node:fs', 'pino', '@moldau/broker/not-exported', '#x'])
    assert.equal(resolveSourceImport(specifier, importer), undefined, specifier);
});

test('leaves imports from outside packages/ to Node.js, because they may use an installed package', () => {
  assert.equal(resolveSourceImport('@moldau/broker', import.meta.url), undefined);
});
