// Checks that each claim of SECURITY.md links to a test. A link's title is a part of the test's name.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

const read = (file: string): string => readFileSync(join(import.meta.dirname, '..', file), 'utf8');
const TEST_NAME = /\b(?:test|it)\(\s*(['"`])(.+?)\1/g;

test('each claim of the threat model names a test that CI runs', () => {
  const tables = read('SECURITY.md').match(/(?:^\|.*\n)+/gm) ?? [];
  assert.equal(tables.length, 8, 'each actor has a table');
  for (const claim of tables.flatMap((table) => table.trim().split('\n').slice(2))) {
    const links = [...claim.split('|')[2]!.matchAll(/\]\(([^\s)]+)(?: "([^"]+)")?\)/g)];
    assert.notEqual(links.length, 0, claim);
    for (const [, file = '', title] of links) {
      // CI runs every file with such a name.
      assert.match(file, /^(?:packages|test)\/.+\.test\.ts$/);
      const names = Array.from(read(file).matchAll(TEST_NAME), (match) => match[2]!);
      assert.ok(
        title !== undefined && names.some((name) => name.includes(title)),
        `${file} has no test "${title}"`,
      );
    }
  }
});
