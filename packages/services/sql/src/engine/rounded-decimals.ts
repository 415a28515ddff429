// Replaces decimals by doubles, for a calculation that needs more than DuckDB's 38 digits.

import type { Notice } from '../query.ts';
import type { ColumnType } from '../tables/table.ts';

export const ROUNDED_DECIMALS: Notice = {
  kind: 'limit',
  message:
    'A calculation needs more than 38 digits, so the decimals were read as doubles, which have about 15. ' +
    'To choose where it rounds, use round() or cast a value to double.',
};

export function withDoubles(type: ColumnType): ColumnType {
  if (type.kind === 'decimal') return { kind: 'double' };
  if (type.kind === 'list') return { ...type, items: withDoubles(type.items) };
  if (type.kind === 'map') return { ...type, values: withDoubles(type.values) };
  if (type.kind !== 'struct') return type;
  return { ...type, fields: type.fields.map((field) => ({ ...field, type: withDoubles(field.type) })) };
}

export function hasDecimals(type: ColumnType): boolean {
  if (type.kind === 'list') return hasDecimals(type.items);
  if (type.kind === 'map') return hasDecimals(type.values);
  return type.kind === 'struct'
    ? type.fields.some((field) => hasDecimals(field.type))
    : type.kind === 'decimal';
}
