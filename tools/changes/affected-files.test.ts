import assert from 'node:assert/strict';
import { test } from 'node:test';
import { parseImports } from '../import-graph.ts';
import { findAffectedFiles } from './affected-files.ts';

const BROKER = 'packages/core/broker/src';
const TESTING = 'packages/apps/testing/src';
const STREAMS = 'packages/services/streams/src';

const SOURCES: Readonly<Record<string, string>> = {
  [`${BROKER}/log.ts`]: '',
  [`${BROKER}/log.test.ts`]: "import './log.ts'; read('../golden/log.txt'); read('../../../../docs/log.md');",
  [`${BROKER}/index.ts`]: "export * from './log.ts';",
  [`${BROKER}/worker.ts`]: '',
  [`${BROKER}/other.test.ts`]: '',
  [`${TESTING}/index.ts`]: "import '@moldau/broker';",
  [`${TESTING}/index.test.ts`]: "import './index.ts';",
  [`${STREAMS}/join.test.ts`]: "import '@moldau/testing';",
  'tools/links.test.ts': '',
};

function selectTests(...changed: string[]): string[] {
  const graph = new Map(Object.entries(SOURCES).map(([file, text]) => [file, parseImports(file, text)]));
  const affected = findAffectedFiles(changed, graph, (file) => SOURCES[file]!);
  return [...graph.keys()]
    .filter((file) => affected.has(file) && file.endsWith('.test.ts'))
    .map((file) => /(\w+)\.test\.ts$/.exec(file)![1]!);
}

test('selects the tests that import a changed file indirectly, but not through the test broker', () => {
  assert.deepEqual(selectTests(`${BROKER}/log.ts`), ['log', 'index', 'links']);
});

test('selects the users of the test broker if it has changed itself', () => {
  assert.deepEqual(selectTests(`${TESTING}/index.ts`), ['index', 'join', 'links']);
});

test('selects a test that names the changed file', () => {
  assert.deepEqual(selectTests('packages/core/broker/golden/log.txt'), ['log', 'links']);
  assert.deepEqual(selectTests('docs/log.md'), ['log', 'links']);
});

test('selects the whole package for a file that no other file names', () => {
  assert.deepEqual(selectTests(`${BROKER}/worker.ts`), ['log', 'other', 'index', 'links']);
});

test('selects only a changed test and the checks of the repository', () => {
  assert.deepEqual(selectTests(`${BROKER}/other.test.ts`), ['other', 'links']);
});

test('selects everything for a file that all tests use, and nothing without a change', () => {
  assert.deepEqual(selectTests('package-lock.json'), ['log', 'other', 'index', 'join', 'links']);
  assert.deepEqual(selectTests('tools/packages.ts'), selectTests('package-lock.json'));
  assert.deepEqual(selectTests(), []);
});
