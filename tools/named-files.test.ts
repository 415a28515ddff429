import assert from 'node:assert/strict';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { missingFiles } from './named-files.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

test('every source file mentioned in the documentation exists', () => {
  const pages = globSync(['*.md', 'docs/**/*.md', 'bench/*.md', 'test/*/*.md'], { cwd: root });
  assert.ok(pages.length > 20, 'the documents were found');
  assert.deepEqual(missingFiles(root, pages), []);
});

test('matches names by path suffix and ignores placeholders', () => {
  const folder = mkdtempSync(join(tmpdir(), 'moldau-names-'));
  try {
    mkdirSync(join(folder, 'packages', 'a', 'src', 'log'), { recursive: true });
    writeFileSync(join(folder, 'packages', 'a', 'src', 'log', 'tail.ts'), '');
    writeFileSync(
      join(folder, 'page.md'),
      'Read `log/tail.ts`, tail.ts and `src/log/tail.ts`; write `handlers/NAME.ts` and `x.test.ts`.\nNot `og/tail.ts`, not gone.mjs, not `log/gone.ts`.\n',
    );
    assert.deepEqual(missingFiles(folder, ['page.md']), [
      'page.md: og/tail.ts',
      'page.md: gone.mjs',
      'page.md: log/gone.ts',
    ]);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test('the map in ARCHITECTURE.md lists every directory of the broker, client and connect packages', () => {
  const map = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8');
  const folders = globSync('packages/{broker,client,connect}/src/*/', { cwd: root });
  const missing = folders.filter(
    (folder) => basename(folder) !== 'testing' && !new RegExp(`(?<![\\w-])${basename(folder)}/`).test(map),
  );
  assert.deepEqual(missing, []);
});
