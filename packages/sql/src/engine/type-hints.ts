// Explains the errors of DuckDB that inferred columns cause. DuckDB has no codes for them, so a changed
// message only loses its hint.

import type { TableReference } from '../tables/table.ts';

const UNKNOWN_FIELD = /^Referenced (?:column|table)|^Could not find key|does not have a column named/;
const NEEDS_OTHER_TYPE = /^No function matches.*VARCHAR|^Cannot compare.*VARCHAR|is not a struct/;
const MIXED_TYPES = /^Malformed JSON|^Failed to cast value to numerical|^No function matches.*\bJSON\b/;

/** @param sampled a table of the query whose columns come from a sample */
export function addTypeHint(message: string, sampled: TableReference | undefined): string {
  if (MIXED_TYPES.test(message))
    return `${message}\n\nA field with mixed types is JSON. Convert it, as in (title->>'$') = 'Up' or try_cast(price as double).`;
  if (sampled === undefined || !(UNKNOWN_FIELD.test(message) || NEEDS_OTHER_TYPE.test(message)))
    return message;
  const table = `${sampled.kind}('${sampled.arguments[0]}', sample := 'all')`;
  return `${message}\n\nThe columns come from a sample. If the field is rare, query ${table}.`;
}
