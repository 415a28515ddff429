// Renders text tables and wrapped paragraphs. Each column is as wide as its widest cell, and numbers are
// right-aligned. If the terminal is too narrow, long names are truncated in the middle, which keeps their
// prefix and suffix recognizable (`orders-eu-west-1-…-retry`).
//
// Invariants:
// - Nothing is truncated unless a width is given.
// - No line has trailing spaces.
// - Control characters in cells are escaped.

import { createRequire } from 'node:module';
import type stringWidth from 'string-width';
import { escapeControlChars } from '@moldau/primitives';

const require = createRequire(import.meta.url);
let measureWidth: typeof stringWidth | undefined;

export type Cell = string | number | boolean | null | undefined;

interface Column {
  readonly head: string;
  /** The alignment of the column. Default: right if all cells are numbers, otherwise left. */
  readonly align?: 'left' | 'right';
  /**
   * The minimum width to which the column can be narrowed to fit the terminal. If this is not set, the column
   * is never narrowed.
   */
  readonly shrinkTo?: number;
}

export interface Table {
  readonly columns: readonly (Column | string)[];
  readonly rows: readonly (readonly Cell[])[];
}

export interface TableStyle {
  /** Terminal width in columns. Undefined means unlimited. */
  readonly width?: number | undefined;
  readonly head?: (text: string) => string;
  /** Styles a cell. The text has already been truncated. */
  readonly cell?: (text: string, column: number, row: number) => string;
}

const GAP = 2;

export function renderTable(table: Table, style: TableStyle = {}): string {
  const columns = table.columns.map((column) => (typeof column === 'string' ? { head: column } : column));
  const rows = table.rows.map((row) => columns.map((_, at) => formatCell(row[at])));
  const right = columns.map((column, at) => alignsRight(column, table.rows, at));
  const widths = columns.map((column, at) =>
    Math.max(displayWidth(column.head), ...rows.map((row) => displayWidth(row[at]!))),
  );
  if (style.width !== undefined) shrinkColumns(style.width, columns, widths);
  const line = (cells: readonly string[], paint: (text: string, column: number) => string): string =>
    `${cells
      .map((cell, at) => {
        const text = truncateMiddle(cell, widths[at]!);
        const space = ' '.repeat(widths[at]! - displayWidth(text));
        const painted = paint(text, at);
        if (right[at] === true) return space + painted;
        return at === cells.length - 1 ? painted : painted + space;
      })
      .join(' '.repeat(GAP))
      .trimEnd()}\n`;
  const head = line(
    columns.map((column) => column.head.toUpperCase()),
    (text) => style.head?.(text) ?? text,
  );
  const body = rows.map((row, at) => line(row, (text, column) => style.cell?.(text, column, at) ?? text));
  return head + body.join('');
}

/** Renders aligned `name  value` lines. */
export function renderFields(
  fields: readonly (readonly [string, Cell])[],
  head?: (text: string) => string,
): string {
  const width = Math.max(...fields.map(([name]) => displayWidth(name)));
  return fields
    .map(([name, value]) => {
      const space = ' '.repeat(width - displayWidth(name) + GAP);
      return `${head?.(name) ?? name}${space}${formatCell(value)}`.trimEnd();
    })
    .map((line) => `${line}\n`)
    .join('');
}

/** Truncates the text to `width` columns by replacing its middle with `…`. */
export function truncateMiddle(text: string, width: number): string {
  if (displayWidth(text) <= width) return text;
  if (width <= 1) return '…'.slice(0, width);
  const characters = Array.from(text);
  const keep = width - 1;
  let front = '';
  let back = '';
  // Take characters alternately from the front and the back until the width is used up.
  for (let low = 0, high = characters.length - 1; low <= high;) {
    const fromFront = displayWidth(front) <= displayWidth(back);
    const next = fromFront ? characters[low]! : characters[high]!;
    if (displayWidth(front) + displayWidth(back) + displayWidth(next) > keep) break;
    if (fromFront) {
      front += next;
      low++;
    } else {
      back = next + back;
      high--;
    }
  }
  return `${front}…${back}`;
}

/** Narrows the widest shrinkable column until the line fits or no column can shrink further. */
function shrinkColumns(width: number, columns: readonly Column[], widths: number[]): void {
  let excess = widths.reduce((sum, each) => sum + each, 0) + GAP * (widths.length - 1) - width;
  while (excess > 0) {
    let widest = -1;
    for (const [at, column] of columns.entries()) {
      const minWidth = Math.max(column.shrinkTo ?? Number.MAX_SAFE_INTEGER, displayWidth(column.head));
      if (widths[at]! > minWidth && (widest < 0 || widths[at]! > widths[widest]!)) widest = at;
    }
    if (widest < 0) return;
    widths[widest]!--;
    excess--;
  }
}

function alignsRight(column: Column, rows: readonly (readonly Cell[])[], at: number): boolean {
  if (column.align !== undefined) return column.align === 'right';
  const cells = rows
    .map((row) => row[at])
    .filter((cell) => cell !== null && cell !== undefined && cell !== '-');
  return cells.length > 0 && cells.every((cell) => typeof cell === 'number');
}

function formatCell(cell: Cell): string {
  if (cell === null || cell === undefined || cell === '') return '-';
  if (typeof cell === 'boolean') return cell ? 'yes' : 'no';
  return escapeControlChars(String(cell));
}

/**
 * Wraps text into indented lines of at most `width` columns. A word that is longer than a line is not split.
 */
export function wrapText(text: string, width: number, indent = ''): string {
  const lines: string[] = [];
  let line = '';
  for (const word of text.split(/\s+/).filter((each) => each !== '')) {
    const candidate = line === '' ? indent + word : `${line} ${word}`;
    if (line !== '' && displayWidth(candidate) > width) {
      lines.push(line);
      line = indent + word;
    } else line = candidate;
  }
  return [...lines, line].join('\n');
}

/**
 * Measures text in terminal columns. The string-width library takes about 60 ms to load, which would
 * noticeably slow a short command. It is therefore loaded only for non-ASCII text.
 */
function displayWidth(text: string): number {
  if (/^[ -~]*$/.test(text)) return text.length;
  measureWidth ??= (require('string-width') as { readonly default: typeof stringWidth }).default;
  return measureWidth(text);
}
