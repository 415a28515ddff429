// Compares what events have shown of a table with its definition. That reveals a migration that was undone
// between two readings of the catalog. It does no I/O.
//
// Invariant: the shape of a copy fits the definition that the table had meanwhile. Otherwise each repair
// would cause another.

import type { ColumnDefinition, TableDefinition } from '../server/table-definitions.ts';
import { type Divergence, findDivergence, widest } from './find-divergence.ts';

/** The source stores this, so a new field must be optional. */
export interface PublishedShape {
  readonly oid: number;
  readonly key: readonly string[];
  /** The columns in the key or the value, in the order of the table. */
  readonly columns: readonly Pick<ColumnDefinition, 'name' | 'typeOid' | 'modifier'>[];
  /** The columns of the replica identity. Absent for a copy, and with REPLICA IDENTITY FULL. */
  readonly identity?: readonly string[];
  /** The number of columns that the stream had, including the omitted ones. Absent for a copy. */
  readonly width?: number;
}

const REASON = 'Some rows were published while it had another definition.';

/** Returns how events of this shape differ from the rows of the table, if they do. */
export function compareShape(shape: PublishedShape, definition: TableDefinition): Divergence | undefined {
  const published = new Map(shape.columns.map((column) => [column.name, column]));
  const earlier = {
    ...definition,
    oid: shape.oid,
    key: hasSameKey(shape, definition) ? definition.key : shape.key,
    columns: definition.columns.map((column) => ({ ...column, ...published.get(column.name) })),
    streamedPartitions: [],
  };
  // Only a column that was added later may be missing. It follows all columns that the stream had.
  const expected = definition.columns.filter(
    ({ name, position = Infinity }) => published.has(name) || position < (shape.width ?? 0),
  );
  const hasSameNames = expected.map(({ name }) => name).join('\0') === [...published.keys()].join('\0');
  const found = widest([
    findDivergence(earlier, definition),
    hasSameNames ? undefined : { extent: 'values', reason: REASON },
  ]);
  return found && { ...found, reason: REASON };
}

/** @param label an enum label that an event had in a column */
export function compareLabel(
  [name, label]: readonly [column: string, label: string],
  { columns, key }: TableDefinition,
): Divergence | undefined {
  const labels = columns.find((column) => column.name === name)?.labels ?? {};
  if (Object.values(labels).includes(label)) return undefined;
  return { extent: key.includes(name) ? 'rows' : 'values', reason: REASON };
}

function hasSameKey({ key, identity }: PublishedShape, definition: TableDefinition): boolean {
  const exists = (name: string): boolean => definition.columns.some((column) => column.name === name);
  if (!key.every(exists)) return false;
  // Events have no key if the publication omits a part of it.
  if (identity === undefined || !definition.key.every(exists)) return true;
  return [key, identity].some(
    (names) => new Set(names).symmetricDifference(new Set(definition.key)).size === 0,
  );
}
