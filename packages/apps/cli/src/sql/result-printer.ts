// Converts the rows of a query to a table, JSON lines or CSV, piece by piece.
//
// Invariants:
// - Memory use does not grow with the number of rows. A long table is a series of pages with headings.
// - No control character of the data reaches a table or a terminal.
// - A number or a time is never shortened.

import { escapeControlChars } from '@moldau/primitives';
import type { ResultColumn, ResultValue } from '@moldau/sql';
import { csvFormat, jsonLinesFormat, type ResultFormat } from '@moldau/sql/result-format';
import type { OutputFormat } from '../output/output.ts';
import { renderTable } from '../output/table.ts';
import type { Terminal } from '../output/terminal.ts';

const MAX_PAGE_ROWS = 1000;
/** This counts the padding, because one long value widens every row of its page. */
const MAX_PAGE_CHARS = 1_000_000;
const MIN_TEXT_WIDTH = 24;

type Row = readonly ResultValue[];

export interface ResultPrinter {
  /** Returns the text that can be written now. */
  add(rows: readonly Row[]): Iterable<string>;
  /** Returns the remaining text. */
  finish(): string;
}

/** @param terminal undefined if the text does not go to stdout */
export function createResultPrinter(
  format: OutputFormat,
  columns: readonly ResultColumn[],
  terminal: Terminal | undefined,
): ResultPrinter {
  if (format === 'table') return new TablePrinter(columns, terminal);
  return createLinePrinter(format === 'csv' ? csvFormat(columns) : jsonLinesFormat(columns), terminal);
}

function createLinePrinter({ heading, line }: ResultFormat, terminal: Terminal | undefined): ResultPrinter {
  let unwritten = heading;
  const print = (rows: readonly Row[]): string => {
    const text = unwritten + rows.map(line).join('');
    unwritten = '';
    return terminal?.interactive === true ? text.replaceAll(/[^\n]+/g, escapeControlChars) : text;
  };
  return { add: (rows) => [print(rows)], finish: () => print([]) };
}

class TablePrinter implements ResultPrinter {
  readonly #columns: readonly ResultColumn[];
  readonly #terminal: Terminal | undefined;
  readonly #page: Row[] = [];
  #widths: readonly number[] = [];

  constructor(columns: readonly ResultColumn[], terminal: Terminal | undefined) {
    this.#columns = columns;
    this.#terminal = terminal;
  }

  *add(rows: readonly Row[]): Iterable<string> {
    for (const row of rows) {
      const { length } = this.#page;
      const width = this.#widthsWith(row).reduce((sum, each) => sum + each, 0);
      if (length === MAX_PAGE_ROWS || length * width > MAX_PAGE_CHARS) yield `${this.finish()}\n`;
      this.#widths = this.#widthsWith(row);
      this.#page.push(row);
    }
  }

  finish(): string {
    const page = this.#page.splice(0);
    this.#widths = [];
    const columns = this.#columns.map(({ name, kind }) => ({
      head: escapeControlChars(name).toUpperCase(),
      align: kind === 'number' ? ('right' as const) : ('left' as const),
      ...((kind === 'text' || kind === 'json') && { shrinkTo: MIN_TEXT_WIDTH }),
    }));
    const rows = page.map((row) => row.map((value) => (value === '' ? '""' : (value ?? 'NULL'))));
    const style: Terminal['style'] = (name, text) => this.#terminal?.style(name, text) ?? text;
    return renderTable(
      { columns, rows },
      {
        width: this.#terminal?.width,
        head: (text) => style('bold', text),
        cell: (text, column, row) => (page[row]![column] ? text : style('dim', text)),
      },
    );
  }

  #widthsWith(row: Row): number[] {
    return row.map((value, at) => Math.max(value?.length ?? 0, this.#widths[at] ?? 0));
  }
}
