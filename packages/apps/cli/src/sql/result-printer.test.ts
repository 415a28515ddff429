import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ResultColumn, ResultValue } from '@moldau/sql';
import type { OutputFormat } from '../output/output.ts';
import { detectTerminal, type Terminal } from '../output/terminal.ts';
import { createResultPrinter } from './result-printer.ts';

const TERMINAL = detectTerminal(
  { stdout: { isTTY: true, columns: 40 }, stderr: {}, stdin: {}, environment: {} },
  false,
);

function print(format: OutputFormat, rows: ResultValue[][], terminal?: Terminal, name = 'a'): string[] {
  const columns: ResultColumn[] = [
    { name, kind: 'text', type: 'VARCHAR' },
    { name: 'n', kind: 'number', type: 'HUGEINT' },
  ];
  const printer = createResultPrinter(format, columns, terminal);
  return [...printer.add(rows), printer.finish()];
}

test('a table distinguishes null from the empty string, and aligns numbers', () => {
  assert.deepEqual(
    print('table', [
      [null, '1'],
      ['', '100'],
    ]),
    ['A       N\nNULL    1\n""    100\n'],
  );
});

test('a narrow terminal shortens text, but no number', () => {
  assert.match(print('table', [['x'.repeat(99), '9'.repeat(38)]], TERMINAL)[0]!, /x…x+ {2}9{38}\n/);
});

test('no format sends control characters to a terminal, but a file gets them', () => {
  const text = '\u001b[2J\r\u009b';
  for (const format of ['table', 'json', 'csv'] as const)
    assert.doesNotMatch(print(format, [[text, '1']], TERMINAL, text).join(''), /(?!\n)\p{Cc}/u);
  assert.equal(print('csv', [[text, '1']]).join(''), `a,n\n"${text}",1\n`);
});

test('a long table has all rows in small pages, even if one value is huge', () => {
  const rows = Array.from({ length: 2500 }, (_, at) => ['x'.repeat(at === 900 ? 100_000 : 1), String(at)]);
  const pages = print('table', rows);
  assert.deepEqual(
    pages.join('').match(/\d+/g),
    rows.map(([, number]) => number),
  );
  assert.ok(pages.every((page) => page.length < 2_000_000 && page.match(/\d+/g)!.length <= 1000));
});
