// Tier: ci, because it waits for the recorder's timer in several processes.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { buildSync } from 'esbuild';
import { Measurement } from './measurement.ts';

const LOG = 'packages/core/log/src/log.ts';
const IMPORT = `import { append, Log } from './${LOG}';`;
/** Kills itself when the recorder has written a sample. */
const KILLED = `${IMPORT}
  import { globSync } from 'node:fs';
  append();
  setInterval(() => globSync('.cache/**/*.jsonl').length > 0 && process.kill(process.pid, 'SIGKILL'), 10);`;

function createCheckout(t: TestContext, files: Record<string, string>): string {
  const root = mkdtempSync(join(realpathSync(tmpdir()), 'moldau 측정-'));
  t.after(() => rmSync(root, { recursive: true }));
  mkdirSync(join(root, LOG, '..'), { recursive: true });
  const log = `export function append() {}
    export class Log { static #roll() {} static get size() { return Log.#roll(); } static close() {} }`;
  for (const [file, text] of Object.entries({ ...files, [LOG]: log, 'package.json': '{"type":"module"}' }))
    writeFileSync(join(root, file), text);
  return root;
}

function measure(root: string, program = 'main.ts') {
  const measurement = new Measurement('quick', root);
  // This process may be measured too.
  const { NODE_OPTIONS } = measurement.start();
  const env = { ...process.env, MOLDAU_COVERAGE: '', NODE_OPTIONS: NODE_OPTIONS!.split(' ').at(-1) };
  const { status, stdout, stderr } = spawnSync(process.execPath, [program], {
    cwd: root,
    env,
    encoding: 'utf8',
  });
  assert.equal(stdout + stderr, '');
  measurement.finish();
  return { status, called: measurement.read()![LOG]?.toSorted() };
}

test('records the called functions, and keeps the exit status', (t) => {
  const root = createCheckout(t, { 'main.ts': `${IMPORT} append(); Log.size; process.exit(3);` });
  assert.deepEqual(measure(root), { status: 3, called: ['#roll', 'append', 'get size'] });
});

test('records nothing for a file that is only loaded', (t) => {
  assert.equal(measure(createCheckout(t, { 'main.ts': IMPORT })).called, undefined);
});

test('does not count a killed process', (t) => {
  assert.equal(measure(createCheckout(t, { 'main.ts': KILLED })).called, undefined);
});

test('follows a thread and a child', (t) => {
  const root = createCheckout(t, {
    'main.ts': `import { fork } from 'node:child_process';
      import { Worker } from 'node:worker_threads';
      fork('child.ts');
      new Worker('./thread.ts', { execArgv: [] });`,
    'child.ts': `${IMPORT} append();`,
    'thread.ts': `${IMPORT} Log.close();`,
  });
  assert.deepEqual(measure(root).called, ['append', 'close']);
});

test('finds the source file of a function in a bundle', (t) => {
  const root = createCheckout(t, { 'main.ts': `${IMPORT} function own() { append(); } own();` });
  buildSync({
    absWorkingDir: root,
    entryPoints: ['main.ts'],
    outfile: 'bundle.js',
    bundle: true,
    format: 'esm',
  });
  assert.deepEqual(measure(root, 'bundle.js').called, ['append']);
});

test('the program runs although the recorder cannot write', (t) => {
  const main = `${IMPORT} append(); (await import('node:fs')).rmSync('.cache', { recursive: true });`;
  const root = createCheckout(t, { 'main.ts': main });
  const env = { ...process.env, ...new Measurement('quick', root).start() };
  const { status, stderr } = spawnSync(process.execPath, ['main.ts'], { cwd: root, env, encoding: 'utf8' });
  assert.deepEqual({ status, stderr }, { status: 0, stderr: '' });
});
