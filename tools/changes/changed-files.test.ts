// Tier: ci, because it needs git.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { listChangedFiles, listFiles } from './changed-files.ts';

test('lists the committed, moved, edited and new files of a branch, but no later change of main', (t) => {
  const root = mkdtempSync(join(tmpdir(), 'moldau-changes-'));
  t.after(() => rmSync(root, { recursive: true }));
  const git = (...args: string[]) =>
    execFileSync('git', ['-c', 'user.name=a', '-c', 'user.email=a@example.com', ...args], { cwd: root });
  const write = (file: string, text = file): void => writeFileSync(join(root, file), text);
  git('init', '--quiet', '--initial-branch=main');
  for (const file of ['moved', 'edited', 'upstream']) write(file);
  git('add', '.');
  git('commit', '--quiet', '-m', 'first');
  write('upstream', 'later');
  git('commit', '--quiet', '-am', 'second');
  git('switch', '--quiet', '-c', 'work', 'main~1');
  git('mv', 'moved', 'renamed');
  git('commit', '--quiet', '-m', 'move');
  write('edited', 'again');
  write('new file');

  assert.deepEqual(listChangedFiles(root), ['edited', 'moved', 'renamed', 'new file']);
  assert.deepEqual(listChangedFiles(root, 'HEAD'), ['edited', 'new file']);
  assert.throws(() => listChangedFiles(root, 'missing'), /no common ancestor of HEAD and missing/);

  rmSync(join(root, 'upstream'));
  assert.deepEqual(listFiles(root), ['edited', 'new file', 'renamed']);
});
