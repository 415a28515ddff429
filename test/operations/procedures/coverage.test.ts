import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BLOCKS, parseBlocks } from './blocks.ts';
import { findCoverageProblems } from './coverage.ts';
import { PROCEDURES } from './pages/all-procedures.ts';

test('every command block in docs/operations is run by a test, or marked with a reason', () => {
  assert.ok(BLOCKS.filter(({ kind }) => kind === 'commands').length > 60, 'the blocks were found');
  assert.deepEqual(findCoverageProblems(BLOCKS), []);
});

test('reports a new command block unless it is marked', () => {
  const page = '    moldau new\n\n<!-- not run: no engine -->\n\n    docker run\n\n```text\noutput\n```\n';
  assert.deepEqual(findCoverageProblems(parseBlocks('a.md', page)), [
    'docs/operations/a.md:1: no test runs this block. See test/operations/procedures/README.md',
  ]);
});

test('each test has its own name', () => {
  assert.equal(new Set(PROCEDURES.map(({ name }) => name)).size, PROCEDURES.length);
});
