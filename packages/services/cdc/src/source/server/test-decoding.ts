// Parses an insert in the output of PostgreSQL's plugin test_decoding. It does no I/O.
//
//     table public.outbox: INSERT: id[integer]:1 "Text"[character varying]:'it''s' tags[text[]]:null
//
// Invariant: a value has the text that pgoutput sends for it.

import { ConnectorFailure } from '@moldau/connect/toolkit';

export interface DecodedColumn {
  readonly name: string;
  /** The SQL name of the type, without a modifier. */
  readonly type: string;
  readonly text: string | null;
}

const COLUMN = / (\w+|(?:"[^"]*")+)\[((?:[^"[\]]|"[^"]*"|\[\])+)\]:(B?'|[^ ']+)/y;
const KEYWORDS = new Map([
  ['null', null],
  ['true', 't'],
  ['false', 'f'],
]);

/**
 * @param line what follows `INSERT:`
 * @throws ConnectorFailure if it is malformed
 */
export function parseColumns(line: string): DecodedColumn[] {
  const columns: DecodedColumn[] = [];
  for (let at = 0; at < line.length;) {
    COLUMN.lastIndex = at;
    const [, identifier = '', type = '', start = ''] = COLUMN.exec(line) ?? rejectLine(at);
    const name = identifier.startsWith('"') ? identifier.slice(1, -1).replaceAll('""', '"') : identifier;
    at = COLUMN.lastIndex;
    if (start.endsWith("'")) {
      const end = findClosingQuote(line, at);
      columns.push({ name, type, text: line.slice(at, end).replaceAll("''", "'") });
      at = end + 1;
    } else columns.push({ name, type, text: KEYWORDS.has(start) ? KEYWORDS.get(start)! : start });
  }
  return columns;
}

/** A regular expression would overflow its stack with a large value. */
function findClosingQuote(line: string, from: number): number {
  for (let at = line.indexOf("'", from); at >= 0; at = line.indexOf("'", at + 2))
    if (line[at + 1] !== "'") return at;
  return rejectLine(from);
}

function rejectLine(at: number): never {
  throw new ConnectorFailure(`The output of test_decoding is malformed at character ${at}.`);
}
