import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseImports } from '../import-graph.ts';
import { LintCache, type PassedFiles } from './lint-cache.ts';

type Tree = Readonly<Record<string, string | undefined>>;

const TREE: Tree = {
  'tsconfig.json': '{}',
  'a.ts': "import './b.ts';",
  'b.ts': "import type { C } from './c.ts';",
  'c.ts': 'export type C = 1;',
  'other.ts': '',
};
const SOURCES = ['a.ts', 'b.ts', 'c.ts', 'other.ts'];

function open(tree: Tree, passed: PassedFiles): LintCache {
  const graph = new Map(SOURCES.map((file) => [file, parseImports(file, tree[file] ?? '')]));
  return new LintCache({ graph, globalFiles: ['tsconfig.json'], read: (file) => tree[file] }, passed);
}

function checkedAfter(change: Tree, passedFiles = SOURCES): string[] {
  const cache = open({ ...TREE, ...change }, open(TREE, {}).withPassed(passedFiles));
  return SOURCES.filter((file) => cache.needsCheck(file));
}

test('skips only the files that have passed, if nothing has changed', () => {
  assert.deepEqual(checkedAfter({}), []);
  assert.deepEqual(checkedAfter({}, ['a.ts', 'c.ts']), ['b.ts', 'other.ts']);
});

test('checks a changed or deleted file, and the files that import it indirectly', () => {
  assert.deepEqual(checkedAfter({ 'c.ts': 'export type C = 2;' }), ['a.ts', 'b.ts', 'c.ts']);
  assert.deepEqual(checkedAfter({ 'c.ts': undefined }), ['a.ts', 'b.ts', 'c.ts']);
  assert.deepEqual(checkedAfter({ 'a.ts': '' }), ['a.ts']);
});

test('checks every file after a config has changed', () => {
  assert.deepEqual(checkedAfter({ 'tsconfig.json': '{"strict":true}' }), SOURCES);
});

test('terminates on an import cycle', () => {
  assert.deepEqual(checkedAfter({ 'c.ts': "import './a.ts';" }), ['a.ts', 'b.ts', 'c.ts']);
});
