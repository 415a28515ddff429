import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';

const MAIN = join(import.meta.dirname, '../main.ts');

void test('prints each config error on its own line', () => {
  const input = 'connectors: { a: { connector.class: file }, b: { connector.class: files, topics: clicks } }';
  const { status, stderr } = spawnSync(process.execPath, [MAIN, 'connect', 'run', '-', '--check'], {
    encoding: 'utf8',
    input,
  });
  assert.equal(status, 2);
  assert.match(stderr, /^moldau: a: "connector.class" .*\nmoldau: b: "directory" is missing.*\n$/);
});
