import assert from 'node:assert/strict';
import { test } from 'node:test';
import { markdownTable, replaceSection } from './replace-section.ts';

test('replaces only the named section, idempotently', () => {
  const page =
    'before\n<!-- generated: a -->\nold\n<!-- end of generated: a -->\nafter\n<!-- generated: b -->\n<!-- end of generated: b -->\n';
  const once = replaceSection(page, 'a', 'new\n');
  assert.equal(once, page.replace('\nold\n', '\n\nnew\n\n'));
  assert.equal(replaceSection(once, 'a', 'new'), once);
});

test('throws if the section is missing or unterminated', () => {
  assert.throws(() => replaceSection('page\n', 'a', ''), /there is no section "<!-- generated: a -->"/);
  assert.throws(() => replaceSection('<!-- generated: a -->\n', 'a', ''), /there is no section/);
});

test('renders a header row and escapes pipes in cells', () => {
  assert.equal(markdownTable(['x', 'y'], [['1|2', '3']]), '| x | y |\n| --- | --- |\n| 1\\|2 | 3 |');
});
