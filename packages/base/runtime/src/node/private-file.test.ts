import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { POSIX_ONLY } from '../../test-support/posix-only.ts';
import { writePrivateFile } from './private-file.ts';

test('does not write through a symbolic link at its temporary path', POSIX_ONLY, (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-private-file-'));
  t.after(() => rmSync(directory, { recursive: true }));
  const [path, victim] = [join(directory, 'ca.key'), join(directory, 'victim')];
  writeFileSync(victim, 'original');
  symlinkSync(victim, `${path}.${process.pid}.new`);
  writePrivateFile(path, 'secret');
  assert.deepEqual([readFileSync(path, 'utf8'), readFileSync(victim, 'utf8')], ['secret', 'original']);
  assert.equal(statSync(path).mode & 0o777, 0o600);
});
