// Test files share a process, but each must pass or fail as if it ran alone.
import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { runTestFiles } from './test-files.ts';

/**
 * Each entry has a file's name and body, its expected number of passing tests, and its expected failure text.
 */
const FILES: readonly (readonly [name: string, body: string, passed: number, failure?: RegExp])[] = [
  ['hooks', `beforeEach(() => { throw new Error('not yours'); });`, 0],
  ['innocent', `test('one', () => {}); describe('group', () => { test('two', () => {}); });`, 2],
  [
    'wrong',
    `test('one', () => {}); test('two', () => assert.equal(1, 2));`,
    1,
    /wrong.*:\d+\n✖ two .*\n.*equal/,
  ],
  ['missing', `import './nothing.ts';`, 0, /missing.* ms\)\n.*ENOENT/],
  [
    'late',
    `test('one', () => void Promise.reject(new Error('late')));`,
    1,
    /after its test had ended[^]*late/,
  ],
  [
    'endless',
    `test('one', () => {}); test('two', () => new Promise(() => {}));`,
    1,
    /✖ two .*\n.*(did not finish|timed out)/,
  ],
  [
    'uncaught',
    `test('one', () => new Promise((done) => setImmediate(() => { setImmediate(done); throw new Error('stray'); })));`,
    1,
    /stray/,
  ],
  [
    'escaped',
    `test('one', async () => { await null; void test('two', () => {}); await new Promise(setImmediate); });`,
    1,
    /two was defined after/,
  ],
  ['ending', `test('one', () => process.exit(0));`, 0, /ending.* its process exited with status 0/],
  ['next', `test('one', () => {});`, 1],
  ['own.isolated', `const { seen } = globalThis; test('one', () => assert.equal(seen, undefined));`, 1],
];

test('any kind of failure is reported and affects only its own file', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-test-files-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const files = FILES.map(([name, body]) => {
    const file = join(directory, `${name}.test.ts`);
    const imports = `import assert from 'node:assert/strict';\nimport { beforeEach, describe, test } from 'node:test';\n`;
    writeFileSync(file, `${imports}${body}\nglobalThis.seen = true;\n`);
    return file;
  });
  const reports = new Map<string, { passed: number; failures: string }>();
  await runTestFiles({
    files,
    timeoutMs: 2_000,
    graceMs: 60_000,
    onReport: (file, { passed, failures }) => reports.set(file, { passed, failures: failures.join('\n') }),
  });
  for (const [index, [name, , passed, failure]] of FILES.entries()) {
    const report = reports.get(files[index]!);
    assert.equal(report?.passed, passed, `${name}: ${report?.failures}`);
    if (failure === undefined) assert.equal(report.failures, '', name);
    else assert.match(report.failures, failure, name);
  }
});
