import assert from 'node:assert/strict';
import { test } from 'node:test';
import { wrapText } from './wrapped.ts';

test('wraps at word boundaries and indents each line', () => {
  assert.equal(wrapText('one two  three\nfour', 9, '  '), '  one two\n  three\n  four');
  assert.equal(wrapText('averylongword and', 5), 'averylongword\nand');
});
