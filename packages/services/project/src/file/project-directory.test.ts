import assert from 'node:assert/strict';
import { mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { POSIX_ONLY } from '@moldau/runtime/test-support';
import { readProject } from './read-project.ts';

/** Reads one config, in a project beside the file "secret". Its own files have the same names. */
function readInputs(value: string, links: Record<string, string> = {}) {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-inputs-'));
  for (const file of ['secret', 'other/file', 'project/secret']) {
    mkdirSync(dirname(join(directory.path, file)), { recursive: true });
    writeFileSync(join(directory.path, file), `KEY=${file}`);
  }
  for (const [name, target] of Object.entries(links))
    symlinkSync(target, join(directory.path, 'project', name));
  const text = JSON.stringify({ connectors: { a: { 'connector.class': 'x', value } } });
  const { inputs } = readProject(join(directory.path, 'project', 'moldau.yaml'), {
    text,
    environment: { DOLLAR: '$' },
  });
  return inputs.map((input) => [input.text, input.isOutside]);
}

void test('reports the placeholders that a worker resolves, and rejects one that is assembled', () => {
  assert.deepEqual(readInputs('$${file:/etc/shop:password}'), [['$${file:/etc/shop:password}', false]]);
  assert.throws(() => readInputs('${env:DOLLAR}{file:/etc/shop:password}'), /resolve again/);
});

void test('names the .env file that can supply a missing variable', () => {
  assert.throws(() => readInputs('${env:MISSING}'), /is not set\. Set it, or add it to .*project.\.env\./);
});

void test('a key cannot lead out of the project', () => {
  assert.throws(() => readInputs('${file:secret:a/../../secret:KEY}'), /has no property/);
  assert.throws(() => readInputs('${directory:secret:a/../..:secret}'), /must be a file name/);
  assert.deepEqual(readInputs('${file:secret:KEY}'), [['${file:secret:KEY}', false]]);
  assert.deepEqual(readInputs('${file:../secret:KEY}'), [['${file:../secret:KEY}', true]]);
});

void test('follows symbolic links as the operating system does', POSIX_ONLY, () => {
  const links = { other: '../other', link: 'other/../secret', '.env': '../secret' };
  for (const placeholder of ['${file:link}', '${env:KEY}'])
    assert.deepEqual(readInputs(placeholder, links), [[placeholder, true]]);
  assert.deepEqual(readInputs('${env:DOLLAR}', links), [['${env:DOLLAR}', false]]);
});

void test('does not parse a key outside of the project as a schema, whose error would quote it', () => {
  using directory = mkdtempDisposableSync(join(tmpdir(), 'moldau-inputs-'));
  mkdirSync(join(directory.path, 'project'));
  const read = (content: string) => {
    writeFileSync(join(directory.path, 'key.avsc'), content);
    return readProject(join(directory.path, 'project', 'moldau.yaml'), { text: 'schemas: {a: ../key.avsc}' });
  };
  for (const key of ['"secret"\n', '123456']) assert.throws(() => read(key), /outside of the project/);
  assert.equal(read('{"type":"string"}').inputs.length, 1);
});
