import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { collectSiteFiles, type SiteFiles } from './site-files.ts';

function collect(files: Readonly<Record<string, string>>): SiteFiles {
  const root = mkdtempSync(join(tmpdir(), 'moldau-site-'));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return collectSiteFiles(root);
  } finally {
    rmSync(root, { recursive: true });
  }
}

test('follows links out of docs/ and rewrites them, except in code', () => {
  const code = '`[a](b.md)`\n```html\n<!-- kept --> [a](b.md)\n```\n';
  const { pages, assets } = collect({
    'docs/README.md': `[a](../bench) [b](../DESIGN.md#top) [c](https://example.org)<!-- x -->\n${code}`,
    'DESIGN.md': '# Top\n[`run`](.ci/run) ![chart](bench/a.svg)',
    'UNLINKED.md': '',
    'bench/README.md': '',
    'bench/a.svg': '',
    '.ci/run': '',
  });
  assert.deepEqual(Object.fromEntries(pages.map(({ path, markdown }) => [path, markdown])), {
    'index.md': `[a](/repository/bench/index.md) [b](/repository/DESIGN.md#top) [c](https://example.org)\n${code}`,
    'repository/bench/index.md': '',
    'repository/DESIGN.md': '# Top\n[`run`](/repository/dot-ci/run.txt) ![chart](/repository/bench/a.svg)',
  });
  assert.deepEqual([...assets.keys()], ['.ci/run', 'bench/a.svg']);
});

test('fails on a link to a missing file or heading', () => {
  assert.throws(
    () => collect({ 'docs/a.md': '[x](gone.md)', 'docs/b.md': '[x](a.md#gone)' }),
    /docs\/a\.md: gone\.md: .*\ndocs\/b\.md: a\.md#gone: /,
  );
});

test("the repository's pages give a site without a dead link", () => {
  const { pages } = collectSiteFiles(join(import.meta.dirname, '..', '..'));
  assert.ok(pages.some(({ source }) => source === 'CONTRIBUTING.md'));
});
