// Formats the result of a query as the lines of a file. The console's page imports this module too.
//
// Invariants:
// - Numbers keep all their digits, and null differs from the empty string.
// - No column is lost, even if two have the same name.

import { csvField, spreadsheetField } from '@moldau/primitives/csv';
import type { ResultColumn, ResultValue } from './query.ts';

/** A file is the heading, followed by the line of each row. */
export interface ResultFormat {
  readonly heading: string;
  readonly line: (row: readonly ResultValue[]) => string;
}

/** One object per line. JSON has no `NaN` and no infinities, so those are strings. */
export function jsonLinesFormat(columns: readonly ResultColumn[]): ResultFormat {
  const names = distinctNames(columns).map((name) => JSON.stringify(name));
  return {
    heading: '',
    line: (row) => `{${row.map((value, at) => `${names[at]}:${toJson(value, columns[at]!)}`).join()}}\n`,
  };
}

/** CSV for programs, which has every value unchanged. */
export function csvFormat(columns: readonly ResultColumn[]): ResultFormat {
  const line = (row: readonly ResultValue[]): string =>
    `${row.map((value) => (value === null ? '' : csvField(value))).join()}\n`;
  return { heading: line(distinctNames(columns)), line };
}

/** CSV that is safe to open in a spreadsheet. Without the byte order mark, Excel would not read UTF-8. */
export function spreadsheetFormat(columns: readonly ResultColumn[]): ResultFormat {
  const field = (value: ResultValue, at: number): string => {
    if (value === null) return '';
    return columns[at]!.kind === 'number' && isFiniteNumber(value) ? value : spreadsheetField(value);
  };
  return {
    heading: `\uFEFF${distinctNames(columns).map(spreadsheetField).join()}\r\n`,
    line: (row) => `${row.map(field).join()}\r\n`,
  };
}

function toJson(value: ResultValue, { kind }: ResultColumn): string {
  if (value === null) return 'null';
  // In JSON, a line break can only be white space.
  if (kind === 'json') return value.replaceAll(/[\r\n]/g, '');
  return kind === 'boolean' || (kind === 'number' && isFiniteNumber(value)) ? value : JSON.stringify(value);
}

const isFiniteNumber = (value: string): boolean => /^-?\d/.test(value);

/** Numbers the repetitions of a name: `id`, `id_1`. */
export function distinctNames(columns: readonly ResultColumn[]): string[] {
  const names = columns.map(({ name }) => name);
  const used = new Set(names);
  const nextNumbers = new Map<string, number>();
  return names.map((name) => {
    let number = nextNumbers.get(name) ?? 0;
    while (number > 0 && used.has(`${name}_${number}`)) number++;
    nextNumbers.set(name, number + 1);
    return number === 0 ? name : `${name}_${number}`;
  });
}
