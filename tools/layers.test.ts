import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { type ImportGraph, parseImports } from './import-graph.ts';
import { findImportCycles, findLayerViolations, findOversizedDirectories } from './layers.ts';
import { findPackage } from './packages.ts';

function toGraph(sources: Record<string, string>): ImportGraph {
  return new Map(Object.entries(sources).map(([file, text]) => [file, parseImports(file, text)]));
}

/** Returns the violations of one file, given as PACKAGE/PATH, that has one import. */
function check(file: string, specifier: string): string {
  const path = file.replace(/^[^/]+/, findPackage);
  return findLayerViolations(toGraph({ [path]: `import { x } from '${specifier}';` })).join();
}

describe('findLayerViolations', () => {
  it('allows imports of lower modules and rejects imports of higher ones', () => {
    assert.equal(check('broker/src/api/a.ts', '../storage/b.ts'), '');
    assert.match(check('broker/src/storage/b.ts', '../api/a.ts'), /storage may not import the higher module/);
    assert.match(check('client/src/topic.ts', './record.ts'), /topic\.ts may not import the higher module/);
  });

  it('rejects a module that is not listed', () => {
    assert.match(check('broker/src/new/a.ts', '../storage/b.ts'), /new\/a\.ts is in no known module/);
  });

  it('rejects a package of a higher group, except in a test', () => {
    assert.equal(check('client/src/kafka.ts', '@moldau/protocol'), '');
    assert.equal(check('connect/src/a.ts', '@moldau/registry'), '');
    assert.match(check('runtime/src/a.ts', '@moldau/client'), /from the higher group core/);
    assert.match(check('connect/src/a.ts', '@moldau/testing'), /from the higher group apps/);
    assert.equal(check('connect/src/a.test.ts', '@moldau/testing'), '');
  });

  it('allows only apps to import both the broker and the client', () => {
    assert.match(check('client/src/kafka.ts', '@moldau/broker'), /client may not import broker/);
    assert.match(check('broker/src/index.ts', '@moldau/client'), /broker may not import client/);
    assert.match(
      check('mirror/src/admin.ts', '@moldau/storage-tools'),
      /mirror may not import storage-tools/,
    );
    assert.equal(check('storage-tools/src/a.ts', '@moldau/broker'), '');
    assert.equal(check('cli/src/a.ts', '@moldau/broker'), '');
  });

  it('allows only tests to import test-support', () => {
    for (const specifier of ['../../test-support/a.ts', '@moldau/runtime/test-support/a.ts']) {
      assert.match(check('broker/src/api/a.ts', specifier), /product code may not import test code/);
      assert.equal(check('broker/src/api/a.test.ts', specifier), '');
    }
  });

  it('allows node: modules in the protocol package only for compression', () => {
    assert.match(check('protocol/src/a.ts', 'node:zlib'), /must run in a browser/);
    assert.equal(check('protocol/src/compression/a.ts', 'node:zlib'), '');
  });
});

describe('findImportCycles', () => {
  it('reports two packages that import each other through different files', () => {
    const graph = toGraph({
      'packages/services/streams/src/a.ts': "import '@moldau/connect';",
      'packages/services/connect/src/b.ts': "import '@moldau/streams';",
    });
    assert.deepEqual(findImportCycles(graph), ['streams -> connect -> streams']);
  });

  const edges = {
    'a value import': "import { a } from './a.ts';",
    'a type-only import': "import type {\n  A,\n} from './a.ts';",
    'a re-export': "export * from './a.ts';",
    'a dynamic import': "const load = () => import('./a.ts');",
  };
  for (const [kind, text] of Object.entries(edges))
    it(`finds a cycle that is closed by ${kind}`, () => {
      const graph = toGraph({ 'x/a.ts': "import './b.ts';", 'x/b.ts': "import './c.ts';", 'x/c.ts': text });
      assert.deepEqual(findImportCycles(graph), ['x/a.ts -> x/b.ts -> x/c.ts -> x/a.ts']);
    });

  it("finds a cycle through a package's entry point", () => {
    const graph = toGraph({
      'packages/base/protocol/src/index.ts': "export * from './a.ts';",
      'packages/base/protocol/src/a.ts': "import { b } from '@moldau/protocol';",
    });
    assert.equal(findImportCycles(graph).length, 1);
  });

  it('accepts a file that is imported along two paths', () => {
    const graph = toGraph({ 'a.ts': "import './b.ts';\nimport './c.ts';", 'b.ts': "import './c.ts';" });
    assert.deepEqual(findImportCycles(graph), []);
  });
});

describe('findOversizedDirectories', () => {
  const files = (count: number, directory: string): string[] =>
    Array.from({ length: count }, (_, index) => `${directory}/${index}.ts`);

  it('reports a directory with more than 25 source files', () => {
    assert.match(findOversizedDirectories(files(26, 'a')).join(), /^a has 26 source files/);
  });

  it('does not count tests, subdirectories or generated code', () => {
    const all = [...files(25, 'a'), 'a/0.test.ts', 'a/b/0.ts', ...files(26, 'a/generated')];
    assert.deepEqual(findOversizedDirectories(all), []);
  });
});
