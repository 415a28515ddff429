// Explains the errors of DuckDB that inferred columns cause. DuckDB has no codes for them, so a changed
// message only loses its hint.

import type { TableReference } from '../tables/table.ts';

const UNKNOWN_FIELD = /^Referenced (?:column|table)|^Could not find key|does not have a column named/;
const NEEDS_OTHER_TYPE = /^No function matches.*VARCHAR|^Cannot compare.*VARCHAR|is not a struct/;
const MIXED_TYPES = /^Malformed JSON|^Failed to cast value to numerical|^No function matches.*\bJSON\b/;

interface QueryTables {
  /** A table whose columns come from a sample. */
  readonly sampled: TableReference | undefined;
  /** A table without rows. */
  readonly empty: TableReference | undefined;
}

export function addTypeHint(message: string, { sampled, empty }: QueryTables): string {
  if (empty !== undefined && UNKNOWN_FIELD.test(message))
    return `${message}\n\n"${empty.arguments.join(', ')}" is empty. Without a schema, its fields are unknown until it has a record.`;
  if (MIXED_TYPES.test(message))
    return `${message}\n\nA field with mixed types is JSON. Convert it, as in (title->>'$') = 'Up' or try_cast(price as double).`;
  if (sampled === undefined || !(UNKNOWN_FIELD.test(message) || NEEDS_OTHER_TYPE.test(message)))
    return message;
  const table = `${sampled.kind}('${sampled.arguments[0]}', sample := 'all')`;
  return `${message}\n\nThe columns come from a sample. If the field is rare, query ${table}.`;
}
