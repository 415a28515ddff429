// Tier: ci, because it needs util-linux.

import assert from 'node:assert/strict';
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempDisposableSync, readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { sandboxCommand } from './sandbox.ts';

test('without namespaces, a query cannot change the cache that another process has filled', (t) => {
  using cache = mkdtempDisposableSync(join(tmpdir(), 'moldau-'));
  const run = (code: string, writable: string[] = []): void => {
    // The probe for namespaces fails, because this path is not a directory.
    const [program, ...args] = sandboxCommand({ readable: [import.meta.filename], writable });
    execFileSync(program, [...args, '-e', code], { cwd: cache.path, env: {}, stdio: 'pipe' });
  };
  run("fs.writeFileSync('entry', 'code')", [cache.path]);
  run("fs.readFileSync('entry')");
  if (spawnSync('setpriv', ['--nnp', '--landlock-access', 'fs:make-dir', 'true']).status !== 0)
    return t.skip('setpriv or the kernel lacks Landlock');
  for (const call of [
    "writeFileSync('entry', 'x')",
    "writeFileSync('new', 'x')",
    "renameSync('entry', 'new')",
  ])
    assert.throws(() => run(`fs.${call}`), /EACCES/);
  assert.equal(readFileSync(join(cache.path, 'entry'), 'utf8'), 'code');
});
