import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { checkFileLayout } from './file-layout.ts';

const HEADER = '// A queue.\n//\n// Invariants:\n// - It is bounded.\n';
const EXTRA_HEADER = "move this comment into the file's header, or attach it to the code that it describes";

/** Checks a file `send-queue.ts` that has a header of four lines. */
function check(...lines: string[]): string[] {
  return checkFileLayout('send-queue.ts', `${HEADER}${lines.join('\n')}\n`);
}

describe('one header', () => {
  it('accepts a header that a blank line follows, also below a hashbang', () => {
    assert.deepEqual(check('', 'const a = 1;'), []);
    assert.deepEqual(checkFileLayout('a.ts', `#!/usr/bin/env node\n${HEADER}\nconst a = 1;\n`), []);
  });

  it('rejects a file without a header, unless it is a test', () => {
    assert.deepEqual(checkFileLayout('a.ts', 'const a = 1;\n'), [
      'a.ts:1: start the file with a header that says what it does',
    ]);
    assert.deepEqual(checkFileLayout('a.test.ts', 'const a = 1;\n'), []);
  });

  it('rejects a block that stands alone below the header', () => {
    const expected = [`send-queue.ts:7: ${EXTRA_HEADER}`];
    assert.deepEqual(check("const a = 'é';", '', '// A second', '// module.', '', 'const b = 1;'), expected);
    assert.deepEqual(check('const a = 1;', '', '// The end.'), expected);
    assert.deepEqual(check('const a = 1;', '', '/** Detached. */', '', 'const b = 1;'), expected);
  });

  it('accepts a comment directly above code, unless it lists invariants', () => {
    assert.deepEqual(check('const a = 1;', '// The reason.', 'const b = 1;'), []);
    assert.deepEqual(check('const a = 1;', '// Invariant: b is 1.', 'const b = 1;'), [
      `send-queue.ts:6: ${EXTRA_HEADER}`,
    ]);
  });

  it('ignores lint directives, trailing comments, template literals and generated files', () => {
    assert.deepEqual(check('const a = 1;', '/* oxlint-enable eqeqeq */', '', 'const b = 1;'), []);
    assert.deepEqual(check('const a = 1; // why', '', 'const b = `', '// text', '', '`;'), []);
    assert.deepEqual(checkFileLayout('src/generated/a.ts', 'const a = 1;\n// Floating.\n\n'), []);
  });
});

describe('main export first', () => {
  it('accepts types, constants and the base class before the main export', () => {
    const before = ['interface Options {}', 'const LIMIT = 1;', 'export class Queue {}'];
    assert.deepEqual(check(...before, 'export class SendQueue extends Queue {}', 'function f() {}'), []);
  });

  it('rejects a function or class before the export that is named after the file', () => {
    for (const [name, main] of [
      ['SendQueue', 'export class SendQueue {}'],
      ['createSendQueue', 'export function createSendQueue() {}'],
      ['sendQueue', 'export const sendQueue = 1;'],
    ] as const)
      for (const other of ['export function other() {}', 'class other {}'])
        assert.deepEqual(check(other, main), [`send-queue.ts:6: move the main export ${name} above other`]);
  });

  it('prefers the exact name to a name with a prefix', () => {
    assert.deepEqual(check('export class SendQueue {}', 'export function openSendQueue() {}'), []);
  });

  it('takes the first export if none is named after the file and none is a constant', () => {
    const lines = ['function f() {}', 'export function send() {}'];
    assert.deepEqual(check(...lines), ['send-queue.ts:6: move the main export send above f']);
    assert.deepEqual(check(...lines, 'export const api = 1;'), []);
  });
});
