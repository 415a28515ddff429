import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { VERSION } from '@moldau/server/version';

const root = join(import.meta.dirname, '..', '..', '..', '..');
const printVersion = (env: NodeJS.ProcessEnv): string =>
  execFileSync(process.execPath, [join(import.meta.dirname, 'main.ts'), '--version'], {
    env,
    encoding: 'utf8',
  });

void test('--version prints the commit of the checkout', (t) => {
  const head = spawnSync('git', ['rev-parse', 'HEAD'], { cwd: root, encoding: 'utf8' });
  if (head.status !== 0 || !existsSync(join(root, '.git'))) return t.skip('not a git checkout');
  assert.equal(
    printVersion(process.env).replace('-dirty', ''),
    `${VERSION} (commit ${head.stdout.slice(0, 12)})\n`,
  );
});

void test('--version works when git is not installed', () => {
  assert.equal(printVersion({ ...process.env, PATH: '' }), `${VERSION} (commit unknown)\n`);
});
