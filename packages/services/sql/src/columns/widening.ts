// Decides whether a query keeps its meaning if a column gets another type.

import type { Column, ColumnType } from '../tables/table.ts';

const NUMBER_KINDS = new Set(['integer', 'bigint', 'hugeint', 'decimal', 'double']);

/** One stray "n/a" must not turn numbers into JSON, or times into text, because those sort differently. */
export function isWidening(before: readonly Column[], after: readonly Column[]): boolean {
  const types = new Map(after.map(({ name, type }) => [name, type]));
  return before.every(({ name, type }) => types.has(name) && widens(type, types.get(name)!));
}

function widens(before: ColumnType, after: ColumnType): boolean {
  if (before.kind === 'struct' && after.kind === 'struct') return isWidening(before.fields, after.fields);
  if (before.kind === 'list' && after.kind === 'list') return widens(before.items, after.items);
  if (before.kind === 'map' && after.kind === 'map') return widens(before.values, after.values);
  // Only a column that was always null changes from text to a type other than these.
  if (before.kind === 'text') return after.kind !== 'json' && after.kind !== 'bytes';
  return before.kind === after.kind || (NUMBER_KINDS.has(before.kind) && NUMBER_KINDS.has(after.kind));
}
