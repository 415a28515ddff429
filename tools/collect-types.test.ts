import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, test } from 'node:test';
import { collectTypes } from './collect-types.ts';
import { findFiles } from './find-files.ts';

const directory = mkdtempSync(join(tmpdir(), 'moldau-types-'));
const emitted = join(directory, 'emitted');

after(() => rmSync(directory, { recursive: true, force: true }));

function write(path: string, ...lines: readonly string[]): void {
  const file = join(emitted, path);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, lines.join('\n'));
}

test('copies only the @moldau declarations that are needed and leaves third-party imports unchanged', () => {
  write(
    'core/client/src/index.d.ts',
    "/** import { b } from '@moldau/protocol/messages/b' */",
    "import { a } from './a/a.ts';",
    'export {',
    '  b,',
    "} from '@moldau/protocol/messages/b';",
    "export type C = import('./a/c.ts').C;",
    "import { api } from '@opentelemetry/api';",
    "import type { Socket } from 'node:net';",
    "export declare const from = 'here.ts';",
  );
  write('core/client/src/a/a.d.ts', "import { p } from '@moldau/protocol';");
  write('core/client/src/a/c.d.ts', "export * from '../index.ts';");
  write('core/client/src/unused.d.ts', '');
  write('base/protocol/src/index.d.ts', "export * from './generated/b.ts';");
  write('base/protocol/src/generated/b.d.ts', 'export declare const b: 1;');
  const target = join(directory, 'types');
  collectTypes(emitted, 'client', target, ['@opentelemetry/api']);
  const files = findFiles(target, '**/*.d.ts');
  assert.deepEqual(files, [
    'client/a/a.d.ts',
    'client/a/c.d.ts',
    'client/index.d.ts',
    'protocol/generated/b.d.ts',
    'protocol/index.d.ts',
  ]);
  const read = (file: string): string => readFileSync(join(target, file), 'utf8');
  assert.deepEqual(read('client/index.d.ts').split('\n'), [
    '/// <reference types="node" />',
    "/** import { b } from '@moldau/protocol/messages/b' */",
    "import { a } from './a/a.js';",
    'export {',
    '  b,',
    "} from '../protocol/generated/b.js';",
    "export type C = import('./a/c.js').C;",
    "import { api } from '@opentelemetry/api';",
    "import type { Socket } from 'node:net';",
    "export declare const from = 'here.ts';",
  ]);
  assert.equal(read('client/a/a.d.ts'), "import { p } from '../../protocol/index.js';");
});

test('throws if the types import an undeclared package', () => {
  write('core/kafkajs/src/index.d.ts', "import { x } from 'pino';");
  assert.throws(() => collectTypes(emitted, 'kafkajs', join(directory, 'types'), []), /need pino/);
});
