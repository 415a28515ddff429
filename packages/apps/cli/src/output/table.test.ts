import assert from 'node:assert/strict';
import { test } from 'node:test';
import { renderTable, truncateMiddle, wrapText } from './table.ts';

const TABLE = {
  columns: [{ head: 'topic', shrinkTo: 8 }, 'n', { head: 'id', align: 'right' as const }],
  rows: [
    ['orders-eu-west-1-retry', 5, 'x'],
    ['a', 1000, null],
  ],
};

test('sizes columns to their content and right-aligns numbers', () => {
  assert.equal(
    renderTable(TABLE),
    'TOPIC                      N  ID\norders-eu-west-1-retry     5   x\na                       1000   -\n',
  );
});

test('truncates names in the middle to fit a narrow terminal', () => {
  const lines = renderTable(TABLE, { width: 22 }).trimEnd().split('\n');
  assert.ok(
    lines.every((line) => line.length <= 22),
    lines.join('\n'),
  );
  assert.match(lines[1]!, /^order.*….*etry +5 +x$/);
});

test('counts wide characters as two columns', () => {
  assert.equal(truncateMiddle('한국어토픽이름', 8), '한국…름');
  assert.equal(
    renderTable({
      columns: ['a', 'b'],
      rows: [
        ['한국', 'x'],
        ['ab', 'y'],
      ],
    }),
    'A     B\n한국  x\nab    y\n',
  );
});

test('wraps at word boundaries and indents each line', () => {
  assert.equal(wrapText('one two  three\nfour', 9, '  '), '  one two\n  three\n  four');
  assert.equal(wrapText('averylongword and', 5), 'averylongword\nand');
});
