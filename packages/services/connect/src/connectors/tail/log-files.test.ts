import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { nodeLogFiles } from './log-files.ts';

/** The worker allows only `allowed`. The source follows links, as with follow.symlinks=true. */
function setUp(t: TestContext) {
  const scratch = mkdtempDisposableSync(join(tmpdir(), 'moldau tail '));
  t.after(() => scratch.remove());
  const root = scratch.path;
  const [allowed, outside] = [join(root, 'in'), join(root, 'out')];
  for (const directory of [allowed, outside]) mkdirSync(directory);
  return { root, allowed, outside, files: nodeLogFiles({ roots: undefined, allowedPaths: [allowed] }) };
}

test('follows no link out of the paths that the worker allows', POSIX_ONLY, async (t) => {
  const { allowed, outside, files } = setUp(t);
  writeFileSync(join(outside, 'a.log'), '');
  symlinkSync(join(outside, 'a.log'), join(allowed, 'a.log'));
  await assert.rejects(files.open(join(allowed, 'a.log')), /--allow-path/);
});

test('lists an allowed directory and its parent, but no other', async (t) => {
  const { root, allowed, outside, files } = setUp(t);
  for (const directory of [root, allowed]) await files.list(directory);
  await assert.rejects(files.list(outside), /--allow-path/);
});
