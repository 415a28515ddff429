// Explains the errors of DuckDB that inferred columns cause. DuckDB has no codes for them, so a changed
// message only loses its hint.

import type { TableReference } from '../tables/table.ts';

const UNKNOWN_FIELD = /^Referenced (?:column|table)|^Could not find key|does not have a column named/;
const MIXED_TYPES = /^Malformed JSON|^Failed to cast value to numerical|^No function matches.*\bJSON\b/;

/** @param empty a table of the query that has no rows */
export function addTypeHint(message: string, empty: TableReference | undefined): string {
  if (empty !== undefined && UNKNOWN_FIELD.test(message))
    return `${message}\n\n"${empty.arguments.join(', ')}" is empty. Without a schema, its fields are unknown until it has a record.`;
  if (MIXED_TYPES.test(message))
    return `${message}\n\nThe value is JSON. Convert it, as in (title->>'$') = 'Up' or try_cast(price as double).`;
  return message;
}
