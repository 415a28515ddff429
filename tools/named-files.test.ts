import assert from 'node:assert/strict';
import { globSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { findMissingFiles } from './doc-checks.ts';
import { findFiles } from './find-files.ts';

const root = dirname(dirname(fileURLToPath(import.meta.url)));

test('every source file mentioned in the documentation exists', () => {
  const pages = findFiles(root, '*.md', '{docs,test}/**/*.md', 'bench/*.md');
  assert.ok(pages.length > 20, 'the documents were found');
  assert.deepEqual(findMissingFiles(root, pages), []);
});

test('matches names by path suffix and ignores placeholders', () => {
  const directory = mkdtempSync(join(tmpdir(), 'moldau-names-'));
  try {
    mkdirSync(join(directory, 'packages', 'a', 'src', 'log'), { recursive: true });
    writeFileSync(join(directory, 'packages', 'a', 'src', 'log', 'tail.ts'), '');
    writeFileSync(
      join(directory, 'page.md'),
      'Read `log/tail.ts`, tail.ts and `src/log/tail.ts`; write `handlers/NAME.ts` and `x.test.ts`.\nNot `og/tail.ts`, not gone.mjs, not `log/gone.ts`.\n',
    );
    assert.deepEqual(findMissingFiles(directory, ['page.md']), [
      'page.md: og/tail.ts',
      'page.md: gone.mjs',
      'page.md: log/gone.ts',
    ]);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test('the map in ARCHITECTURE.md lists every directory of the broker, client and connect packages', () => {
  const map = readFileSync(join(root, 'ARCHITECTURE.md'), 'utf8');
  const directories = globSync('packages/*/{broker,client,connect}/src/*/', { cwd: root });
  const missing = directories.filter(
    (directory) =>
      basename(directory) !== 'testing' && !new RegExp(`(?<![\\w-])${basename(directory)}/`).test(map),
  );
  assert.deepEqual(missing, []);
});
