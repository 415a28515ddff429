import assert from 'node:assert/strict';
import { test } from 'node:test';
import { escapeControlChars } from './escape-control-chars.ts';

test('escapes control characters, and keeps other text', () => {
  assert.equal(escapeControlChars('a\u001b[2Jb\nc\t\u009bé'), 'a\\x1b[2Jb\\nc\\t\\x9bé');
});
