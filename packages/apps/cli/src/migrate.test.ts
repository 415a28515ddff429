// Runs `moldau migrate` as a process to test how it parses locations.
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'node:test';
import { CLI } from '../test-support/cli-file.ts';

test('rejects a mistyped URL without creating a directory or printing the password', (t) => {
  const cwd = mkdtempSync(join(tmpdir(), 'moldau-migrate-'));
  t.after(() => rmSync(cwd, { recursive: true, force: true }));
  const command = [CLI, 'migrate', '--from', 'data', '--to', 'postgre://me:secret@db/data'];
  const { status, stderr } = spawnSync(process.execPath, command, { cwd, encoding: 'utf8' });
  assert.match(stderr, /is a URL, but not a PostgreSQL URL/);
  assert.doesNotMatch(stderr, /secret/);
  assert.deepEqual([status, readdirSync(cwd)], [2, []]);
});
