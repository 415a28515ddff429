// Tier: ci, because it starts many processes.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync, mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { flag, parseFlags } from './flags.ts';
import type { SuiteReport } from './suite.ts';

/** Runs `body` as the main function of a suite, in a new process. */
function runSuite(body: string, args: readonly string[] = [], ci = '') {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-suite-test-'));
  const [program, reportPath] = [join(directory.path, 'main.mjs'), join(directory.path, 'report.json')];
  writeFileSync(
    program,
    `import { flag } from ${JSON.stringify(import.meta.resolve('./flags.ts'))};
     import { MissingToolError } from ${JSON.stringify(import.meta.resolve('./missing-tool.ts'))};
     import { runCommand } from ${JSON.stringify(import.meta.resolve('./run-command.ts'))};
     import { Suite, withViolations } from ${JSON.stringify(import.meta.resolve('./suite.ts'))};
     const suite = new Suite('demo', { only: flag.texts('the cases'), seed: flag.seed(7) });
     await suite.run(async () => { ${body} });`,
  );
  const env = { ...process.env, CI: ci, MOLDAU_SUITE_REPORT: reportPath, TMPDIR: directory.path };
  const result = spawnSync(process.execPath, [program, ...args], { env, encoding: 'utf8' });
  return {
    ...result,
    outcome: [result.status, result.stdout.trimEnd().split('\n').at(-1)],
    report: existsSync(reportPath)
      ? (JSON.parse(readFileSync(reportPath, 'utf8')) as SuiteReport)
      : undefined,
    directories: readdirSync(directory.path).filter((name) => name.startsWith('moldau-demo-')).length,
  };
}

const PASS = `await suite.test('good', async () => 'fine');`;
const SCRATCH = 'suite.scratchDirectory(); suite.scratchDirectory({ keepOnFailure: true });';

test('fails for an error or a violation, keeps the logs, and reports how to replay each case', () => {
  const { outcome, report, directories } = runSuite(
    `${SCRATCH} ${PASS}
     await suite.test('throws', async () => { throw new Error('boom'); }, { only: "it's" });
     await suite.test('violates', async () => ({ violations: ['lost a record'] }), { only: undefined });`,
    ['--only', 'a', '--only', 'b'],
  );
  assert.deepEqual([...outcome, directories], [1, '1 passed, 2 failed, 0 skipped', 1]);
  assert.deepEqual([report?.suite, report?.seed], ['demo', 7]);
  assert.deepEqual(
    report?.cases.map(({ name, status, replay, detail }) => [name, status, replay, detail?.split('\n')[0]]),
    [
      ['good', 'passed', 'npm run suite -- demo --only a --only b --seed 7', 'fine'],
      ['throws', 'failed', String.raw`npm run suite -- demo --only 'it'\''s' --seed 7`, 'Error: boom'],
      ['violates', 'failed', 'npm run suite -- demo --seed 7', 'lost a record'],
    ],
  );
});

test('marks a case as timed out only if its failure cannot mean wrong data', () => {
  const { report } = runSuite(
    `const hang = (options) =>
       runCommand(process.execPath, ['-e', 'setInterval(() => {}, 1000)'], { deadlineMs: 1, ...options });
     const abort = (violations) => hang().catch((error) => { throw withViolations(error, violations); });
     await suite.setUp('a setup overruns', hang);
     await suite.test('a command overruns', () => abort([]));
     await suite.test('it overruns after a violation', () => abort(['lost a record']));
     await suite.test('a consumer overruns', () => hang({ awaitsData: true }));
     await suite.test('a command fails', () => runCommand(process.execPath, ['-e', 'process.exit(1)']));
     await suite.test('violates', async () => ({ violations: ['lost a record'] }));`,
  );
  assert.deepEqual(
    report?.cases.map(({ status, timedOut = false }) => [status, timedOut]),
    [true, true, false, false, false, false].map((timedOut) => ['failed', timedOut]),
  );
});

test('skips for a missing tool, but fails with CI=true', () => {
  const body = `${SCRATCH} ${PASS} setInterval(() => {}, 1000); throw new MissingToolError('no java');`;
  const { outcome, directories } = runSuite(body);
  assert.deepEqual([...outcome, directories], [0, '1 passed, 0 failed, 1 skipped', 0]);
  assert.deepEqual(runSuite(body, [], 'true').outcome, [1, '1 passed, 1 failed, 0 skipped']);
});

test('records a failed setup and an explicit skip', () => {
  const body = `await suite.setUp('fine', async () => 1);
    await suite.setUp('broken', async () => { throw new Error('boom'); });
    await suite.test('unsupported', async () => ({ skipped: 'no such feature' }));`;
  assert.deepEqual(runSuite(body, [], 'true').outcome, [1, '0 passed, 1 failed, 1 skipped']);
});

for (const [name, body] of Object.entries({
  'exits with status 0': 'process.exit(0);',
  'waits for an event that cannot occur': 'await new Promise(() => {});',
  'has an unhandled rejection': `Promise.reject(new Error('late')); await new Promise(setImmediate);`,
  'cannot clean up': `suite.cleanup.defer(() => { throw new Error('stuck'); });`,
}))
  test(`fails if the program ${name}`, () => {
    assert.deepEqual(runSuite(PASS + body).outcome, [1, '1 passed, 1 failed, 0 skipped']);
  });

test('cleans up and fails after a signal', POSIX_ONLY, () => {
  const { outcome, stdout, directories } = runSuite(
    `${SCRATCH} suite.cleanup.defer(() => console.log('stopped'));
     process.kill(process.pid, 'SIGHUP'); await new Promise(() => setInterval(() => {}, 1000));`,
  );
  assert.deepEqual([...outcome, directories], [1, '0 passed, 1 failed, 0 skipped', 0]);
  assert.match(stdout, /stopped\nFAILED.*interrupted by SIGHUP/);
});

test('exits with 2 for an invalid flag or an empty selection, and with 0 for --help', () => {
  const invalid = runSuite(PASS, ['--seed', 'x']);
  assert.equal(invalid.status, 2);
  assert.match(invalid.stderr, /--seed x: expected an integer of at least 0/);
  assert.equal(runSuite('').status, 2);
  const help = runSuite(PASS, ['--help']);
  assert.deepEqual([help.status, help.report], [0, undefined]);
  assert.match(help.stdout, /--only TEXT\.\.\. +the cases/);
});

test('parses each kind of flag, and rejects invalid values', () => {
  const flags = {
    short: flag.boolean(''),
    kills: flag.integer('', 5, 0),
    minutes: flag.number('', 1),
    on: flag.choice('', ['local', 'cluster']),
    only: flag.choices('', ['a', 'b', 'c']),
  };
  const parse = (line: string) => parseFlags(flags, line.split(' ').filter(Boolean));
  assert.deepEqual(parse(''), { short: false, kills: 5, minutes: 1, on: 'local', only: ['a', 'b', 'c'] });
  assert.deepEqual(parse('--short --kills 0 --minutes 0.5 --on cluster --only c,a --only b'), {
    short: true,
    kills: 0,
    minutes: 0.5,
    on: 'cluster',
    only: ['c', 'a', 'b'],
  });
  for (const line of ['--kills 1.5', '--kills=', '--minutes 0', '--on x', '--only a,x', '--typo', 'word'])
    assert.throws(() => parse(line), { name: 'UsageError' }, line);
});
