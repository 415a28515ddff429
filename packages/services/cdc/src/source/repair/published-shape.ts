// Finds a migration that was undone before the source read the catalog again. It does no I/O.
//
// The source reads each table's definition every ten seconds, and compares it with the previous one. That
// misses this migration, although it has left a wrong record in the topic:
//
//     10:00:00   definition (id, price)
//     10:00:02   RENAME price TO cost
//     10:00:03   UPDATE                     publishes { id: 1, cost: 5 }
//     10:00:04   RENAME cost TO price
//     10:00:10   definition (id, price)     the same as before
//
// `Migrations` therefore notes the shape of the events that do not fit the last definition, here (id, cost).
// It compares that shape with the next definition too, because the migration is usually not undone.
//
// Invariant: the shape of a copy fits the definition that the table had meanwhile. Otherwise each repair
// would cause another.

import type { ColumnDefinition, TableDefinition } from '../server/table-definitions.ts';
import { type Divergence, findDivergence, widest } from './find-divergence.ts';

/** The table as an event has shown it. The event is a change from the stream, or a row of a copy. */
export interface PublishedShape {
  readonly oid: number;
  readonly key: readonly string[];
  /** The columns in the key or the value, in the order of the table. */
  readonly columns: readonly Pick<ColumnDefinition, 'name' | 'typeOid' | 'modifier'>[];
  /** The columns of the replica identity. Absent with REPLICA IDENTITY FULL. */
  readonly identity?: readonly string[];
  /** The number of columns that the stream had, including the omitted ones. Absent for a copy. */
  readonly width?: number;
}

const REASON = 'Some rows were published while it had another definition.';

/** Returns how events of this shape differ from the rows of the table, if they do. */
export function compareShape(shape: PublishedShape, definition: TableDefinition): Divergence | undefined {
  const found = widest([
    findDivergence(toDefinition(shape, definition), definition),
    hasExpectedColumns(shape, definition) ? undefined : { extent: 'values', reason: REASON },
  ]);
  return found && { ...found, reason: REASON };
}

/**
 * Returns a divergence if an event had an enum label that the column's type lacks, as after `RENAME VALUE`.
 * The shape cannot show that, because the type keeps its OID.
 */
export function compareLabel(
  [name, label]: readonly [column: string, label: string],
  { columns, key }: TableDefinition,
): Divergence | undefined {
  const labels = columns.find((column) => column.name === name)?.labels ?? {};
  if (Object.values(labels).includes(label)) return undefined;
  // A copy overwrites a wrong value. A wrong key needs a delete.
  return { extent: key.includes(name) ? 'rows' : 'values', reason: REASON };
}

/**
 * Returns the table's definition at the time of the event. An event shows only the OID, the key and the
 * types. The rest comes from `current`, so that it causes no divergence.
 */
function toDefinition(shape: PublishedShape, current: TableDefinition): TableDefinition {
  const published = new Map(shape.columns.map((column) => [column.name, column]));
  return {
    ...current,
    oid: shape.oid,
    key: fitsKey(shape, current) ? current.key : shape.key,
    columns: current.columns.map((column) => ({ ...column, ...published.get(column.name) })),
    streamedPartitions: [],
  };
}

/** Returns false if the event had a column that the table lacks, lacked one, or had another order. */
function hasExpectedColumns({ columns, width = 0 }: PublishedShape, definition: TableDefinition): boolean {
  const published = new Set(columns.map(({ name }) => name));
  const expected = definition.columns.filter(({ name, position = Infinity }) => {
    // An event may lack a column that was added later, because a missing field equals null. Such a column
    // follows all columns that the stream had. A copy has no width, so any column can be later.
    const canBeAddedLater = position >= width;
    return published.has(name) || !canBeAddedLater;
  });
  return expected.map(({ name }) => name).join('\0') === [...published].join('\0');
}

/** Returns false if the event shows that the table had another key. */
function fitsKey({ key, identity }: PublishedShape, definition: TableDefinition): boolean {
  const exists = (name: string): boolean => definition.columns.some((column) => column.name === name);
  if (!key.every(exists)) return false;
  // Events have no key if the publication omits a part of it.
  const isKeyPublished = definition.key.every(exists);
  if (!isKeyPublished || definition.hasInvalidKeyIndex === true) return true;
  const isDefinedKey = (names: readonly string[]): boolean =>
    new Set(names).symmetricDifference(new Set(definition.key)).size === 0;
  // If the replica identity is an index that includes the primary key, the definition has the columns of that
  // index, but the event has the primary key.
  return isDefinedKey(key) || (identity !== undefined && isDefinedKey(identity));
}
