// Test files share a process, but each must pass or fail as if it ran alone.
import assert from 'node:assert/strict';
import { mkdtempDisposableSync, writeFileSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { runTestFiles } from './test-files.ts';

const HANG_MS = 600_000;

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

/** Writes and runs the files, and returns their reports in the same order. */
async function run(files: typeof FILES, timeoutMs: number) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-test-files-'));
  const paths = files.map(([name, body]) => {
    const path = join(directory.path, `${name}.test.ts`);
    const imports = `import assert from 'node:assert/strict';\nimport { beforeEach, describe, test } from 'node:test';\n`;
    writeFileSync(path, `${imports}${body}\nglobalThis.seen = true;\n`);
    return path;
  });
  const reports = new Map<string, { passed: number; failures: string; timedOut?: true }>();
  await runTestFiles({
    files: paths,
    timeoutMs,
    graceMs: HANG_MS,
    onReport: (file, { passed, failures, timedOut }) =>
      reports.set(file, { passed, failures: failures.join('\n'), ...(timedOut && { timedOut }) }),
  });
  return paths.map((path) => reports.get(path));
}

test('any kind of failure is reported and affects only its own file', async () => {
  const reports = await run(FILES, HANG_MS);
  for (const [index, [name, , passed, failure]] of FILES.entries()) {
    const report = reports[index];
    assert.equal(report?.passed, passed, `${name}: ${report?.failures}`);
    if (failure === undefined) assert.equal(report.failures, '', name);
    else assert.match(report.failures, failure, name);
  }
});

test('a file does not see the environment variables that an earlier file has changed', async () => {
  const body = `test('one', () => {
    assert(!('ADDED' in process.env) && 'PATH' in process.env);
    delete process.env.PATH;
    process.env.ADDED = 'a';
    process.env = { ADDED: 'b' };
  });`;
  // There are more files than processes.
  const files = Array.from({ length: availableParallelism() + 1 }, (_, n) => [`env-${n}`, body, 1] as const);
  for (const report of await run(files, HANG_MS)) assert.deepEqual(report, { passed: 1, failures: '' });
});

test('a file has timed out only if all its failures are timeouts', async () => {
  const module = JSON.stringify(import.meta.resolve('@moldau/runtime/test-support/timeout-error'));
  const slow = `import { TimeoutError } from ${module};
    describe('group', () => test('slow', () => { throw new TimeoutError('not ready'); }));`;
  const files = [
    ['slow', slow, 0],
    ['slow-and-wrong', `${slow} test('wrong', () => assert.equal(1, 2));`, 0],
    ['fine', `test('one', () => {});`, 1],
  ] as const;
  assert.deepEqual(
    (await run(files, HANG_MS)).map((report) => report?.timedOut),
    [true, undefined, undefined],
  );
});

test('a test that never ends fails at the timeout', async () => {
  const [report] = await run([['endless', `test('one', () => new Promise(() => {}));`, 0]], 1);
  assert.match(report!.failures, /✖ one .*\n.*(did not finish|timed out)/);
});
