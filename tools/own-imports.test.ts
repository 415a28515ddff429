import assert from 'node:assert/strict';
import { globSync, readFileSync, realpathSync } from 'node:fs';
import { findPackageJSON } from 'node:module';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { resolveSourceImport } from './own-imports.ts';

const root = dirname(import.meta.dirname);

test('resolves Moldau sources to the same files as Node.js', () => {
  const importer = pathToFileURL(join(root, 'packages', 'broker', 'src', 'broker.ts')).href;
  assert.equal(resolveSourceImport('../testing/x.ts', importer), new URL('../testing/x.ts', importer).href);
  const packages = globSync('packages/*/package.json', { cwd: root });
  assert.ok(packages.length > 5);
  for (const file of packages) {
    const { name, exports } = JSON.parse(readFileSync(join(root, file), 'utf8')) as {
      name: string;
      exports: Record<string, string>;
    };
    assert.equal(exports['./*.ts'], './src/*.ts', file);
    const found = resolveSourceImport(`${name}/a/b.ts`, importer);
    assert.equal(fileURLToPath(found!), join(root, dirname(file), 'src', 'a', 'b.ts'));
    assert.equal(realpathSync(findPackageJSON(name, importer)!), join(root, file));
  }
});

test('leaves third-party and built-in modules to Node.js', () => {
  for (const specifier of ['node:fs', 'pino', '@moldau/broker', '@moldau/broker.ts', '#x'])
    assert.equal(resolveSourceImport(specifier, import.meta.url), undefined, specifier);
});
