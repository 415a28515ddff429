import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { countCoverage, findFalls, formatCoverage } from './baseline.ts';

const DIRECTORY = 'packages/core/log/src';

/** Counts a directory with one file, whose functions `called` were called. */
function count(source: string, called: string[]) {
  using root = mkdtempDisposableSync(join(tmpdir(), 'moldau-baseline-'));
  mkdirSync(join(root.path, DIRECTORY), { recursive: true });
  for (const file of ['a.ts', 'a.test.ts']) writeFileSync(join(root.path, DIRECTORY, file), source);
  return countCoverage([{ [`${DIRECTORY}/a.ts`]: called }], root.path);
}

function countOf(tested: number, untested: number) {
  const names = Array.from({ length: tested + untested }, (_, index) => `f${index}`);
  return count(names.map((name) => `function ${name}() {}`).join('\n'), names.slice(0, tested));
}

test('counts methods and top-level functions, but no callbacks or signatures', () => {
  const source = `
    export function open() { const nested = () => {}; [].map(() => {}); }
    const close = () => {};
    const api = { handle() {} };
    abstract class Log { constructor() {} abstract sync(): void; get size() { return 0; } #roll() {} }`;
  const coverage = count(source, ['open', 'get size']);
  assert.equal(formatCoverage(coverage), ` 40%   3 ${DIRECTORY}\n`);
  assert.deepEqual(
    coverage.get(DIRECTORY)!.untested.map((each) => each.split(' ')[1]),
    ['close', 'handle', '#roll'],
  );
});

test('reports a directory whose coverage has fallen, with its untested functions', () => {
  const [fall] = findFalls(countOf(14, 6), formatCoverage(countOf(18, 2)));
  assert.match(fall!, /^The coverage of packages\/core\/log\/src has fallen from 90% to 70%[^]*a\.ts f19$/);
});

test('tolerates three functions, deleted code, growth at the same percentage, and a new directory', () => {
  const baseline = formatCoverage(countOf(18, 2));
  for (const coverage of [countOf(15, 5), countOf(2, 2), countOf(90, 10), countOf(0, 0)])
    assert.deepEqual(findFalls(coverage, baseline), []);
  assert.deepEqual(findFalls(countOf(0, 10), ''), []);
});
