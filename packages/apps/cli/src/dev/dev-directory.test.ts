import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { lockDevDirectory } from './dev-directory.ts';

test('writes through no symbolic link of a cloned repository', POSIX_ONLY, async () => {
  for (const link of ['.moldau', '.moldau/.gitignore', '.moldau/dev.lock', '.moldau/dev/data/logs/wal']) {
    using project = mkdtempDisposableSync(join(tmpdir(), 'moldau-dev-'));
    const previous = process.cwd();
    using _restore = { [Symbol.dispose]: () => process.chdir(previous) };
    process.chdir(project.path);
    writeFileSync('notes', 'mine');
    mkdirSync(dirname(link), { recursive: true });
    symlinkSync(join(project.path, 'notes'), link);
    await assert.rejects(lockDevDirectory(), /has symbolic links/, link);
    assert.equal(readFileSync('notes', 'utf8'), 'mine');
  }
});
