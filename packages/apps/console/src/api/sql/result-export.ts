// Turns the result of a query into a file. The page imports this module.
//
// Invariant: a file shows whether its result has notices. CSV has no place for them, so its name does.
import { csvFormat, distinctNames, jsonLinesFormat, spreadsheetFormat } from '@moldau/sql/result-format';
import type { QueryResult } from './sql-contract.ts';

export type ExportFormat = 'csv' | 'spreadsheet' | 'json';

type Result = Pick<QueryResult, 'columns' | 'rows' | 'notices'>;

export function exportResult(result: Result, format: ExportFormat): { name: string; text: string } {
  const name = result.notices.length === 0 ? 'query' : 'query-incomplete';
  if (format === 'json') return { name: `${name}.json`, text: [...resultDocument(result)].join('') };
  const { heading, line } = (format === 'csv' ? csvFormat : spreadsheetFormat)(result.columns);
  return { name: `${name}.csv`, text: heading + result.rows.map(line).join('') };
}

/** Yields the JSON of a `ResultDocument` row by row. Every row repeats the names, so it can be large. */
export function* resultDocument({
  columns,
  rows,
  notices,
}: Omit<Result, 'rows'> & { readonly rows: Iterable<Result['rows'][number]> }): Generator<string> {
  const named = distinctNames(columns).map((name, index) => ({ ...columns[index], name }));
  yield `{"isExact":${notices.length === 0},"notices":${JSON.stringify(notices)},\n`;
  yield `"columns":${JSON.stringify(named)},\n"rows":[`;
  const { line } = jsonLinesFormat(columns);
  let count = 0;
  for (const row of rows) yield `${count++ === 0 ? '' : ','}\n${line(row).trimEnd()}`;
  yield '\n]}\n';
}
