// Alters a replica as its source was altered, within the caller's transaction.
//
// Invariant: a step that the replica's owner has already made is skipped.

import { RecordError } from '@moldau/connect/toolkit';
import type { Change } from '../changes.ts';
import { newColumn } from '../column-values.ts';
import { type Query, quoteIdentifier, withSavepoint } from '../../database/postgres-database.ts';
import { type Column, quoteTable, readTable } from '../table-definition.ts';
import { enterReplicaMode } from '../replica-mode.ts';
import { familyOf, type Migration, type Retype } from './source-shape.ts';
import { type FormerKeyColumns, StaleRows } from './stale-rows.ts';

/**
 * @param change has revealed the migration
 * @param formerKeys those of the table's stale rows
 * @returns the former keys afterwards
 */
export async function applyMigration(
  query: Query,
  change: Change,
  migration: Migration,
  formerKeys: readonly FormerKeyColumns[],
): Promise<readonly FormerKeyColumns[]> {
  const { table, key } = change;
  const alter = `alter table ${quoteTable(table)}`;
  const before = await readTable(query, table);
  if (before === undefined) return [];
  for (const [from, to] of migration.renamed) {
    if (!before.columns.has(from)) continue;
    const column = quoteIdentifier(from);
    await query(
      before.columns.has(to)
        ? `${alter} drop ${column}`
        : `${alter} rename ${column} to ${quoteIdentifier(to)}`,
    );
  }
  const { columns, primaryKey } = (await readTable(query, table))!;
  const retyped = migration.retyped.filter((each) => needsRetype(columns.get(each.name), each));
  const stale = new StaleRows(query, table);
  const formerKey = migration.formerKey?.map((name) => migration.renamed.get(name) ?? name);
  const marks = formerKey?.every((name) => columns.has(name)) === true;
  const replacesKey =
    formerKey !== undefined &&
    (!isSameSet(primaryKey, [...key.keys()]) || retyped.some(({ name }) => key.has(name)));
  if (marks) {
    await enterReplicaMode(query, [{ table, deletes: 'unordered' }]);
    await stale.mark(formerKey, formerKeys.length);
  }
  if (replacesKey) await stale.dropKey();
  if (replacesKey && isSameSet(primaryKey, formerKey))
    await dropConstraints(query, table, primaryKey[0]!, ['p']);
  for (const { name, data } of retyped)
    await retype(query, table, name, newColumn(data, key.has(name), 'timestamp')!);
  if (replacesKey) {
    for (const [name, data] of key)
      await query(
        `${alter} add if not exists ${quoteIdentifier(name)} ${newColumn(data, true, 'timestamp')!.cast}`,
      );
    await stale.addKey([...key.keys()]);
  }
  for (const name of migration.dropped) await query(`${alter} drop if exists ${quoteIdentifier(name)}`);
  if (!marks) return formerKeys;
  return [...formerKeys, formerKey.map((name, index) => [migration.formerKey![index]!, columns.get(name)!])];
}

function needsRetype(column: Column | undefined, { formerFamily, data }: Retype): boolean {
  if (column === undefined || column.generated === 'expression') return false;
  const family = familyOf(newColumn(data, false, 'timestamp')!);
  // An event has many types as text, so any new type of the column can be the right one.
  return family === 'text' ? familyOf(column) === formerFamily : familyOf(column) !== family;
}

/** The source's copy replaces the values. Until then, they are cast, or else null. */
async function retype(query: Query, table: string, name: string, { cast }: Column): Promise<void> {
  const column = quoteIdentifier(name);
  const alter = `alter table ${quoteTable(table)} alter ${column}`;
  await dropConstraints(query, table, name, ['c', 'f']);
  await query(`${alter} drop identity if exists; ${alter} drop default`);
  try {
    await withSavepoint(query, `${alter} type ${cast} using ${column}::text::${cast}`);
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    await query(`${alter} drop not null; ${alter} type ${cast} using null`);
  }
}

/** @param kinds values of `pg_constraint.contype` */
async function dropConstraints(
  query: Query,
  table: string,
  column: string,
  kinds: readonly string[],
): Promise<void> {
  const { rows } = await query<{ name: string }>(
    `select conname as name from pg_constraint join pg_attribute on attrelid = conrelid and attnum = any(conkey)
     where conrelid = $1::regclass and attname = $2 and contype::text = any($3) and conparentid = 0`,
    [quoteTable(table), column, kinds],
  );
  for (const { name } of rows)
    await query(`alter table ${quoteTable(table)} drop constraint ${quoteIdentifier(name)} cascade`);
}

function isSameSet(a: readonly string[], b: readonly string[]): boolean {
  return a.length === b.length && a.every((name) => b.includes(name));
}
