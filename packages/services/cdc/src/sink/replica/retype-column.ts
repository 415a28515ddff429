// Gives a column of a replica the new type of its source, within the caller's transaction.
//
// Invariants:
// - The values become null only after a migration for which the source copies the table or reports it.
// - A value of the primary key is never truncated or cleared.

import { RecordError, RetriableError } from '@moldau/connect/toolkit';
import { type Query, quoteIdentifier, withSavepoint } from '../../database/postgres-database.ts';
import type { Change } from '../changes.ts';
import { familyOf, newColumn, TEXT_COLUMN, toDefinition } from '../column-types.ts';
import { type Column, quoteTable, readTable } from '../table-definition.ts';
import { findDestinationType } from './destination-types.ts';
import { extendEnum, hasSameOrder } from './enum-labels.ts';
import type { Retype } from './source-shape.ts';
import { hasType, isRetyped } from './type-changes.ts';

export interface MigrationSession {
  readonly query: Query;
  /** See `RoundTransaction.defineTypes`. */
  readonly defineTypes: (statements: string[]) => Promise<void>;
}

export async function retypeColumn(
  session: MigrationSession,
  change: Change,
  { name, keepsValues = false }: Retype,
): Promise<void> {
  const { query } = session;
  const { columns, primaryKey } = (await readTable(query, change.table))!;
  const current = columns.get(name)!;
  const target = await provideColumn(session, change, name, current);
  const column = quoteIdentifier(name);
  const alter = `alter table ${quoteTable(change.table)} alter ${column}`;
  const retype = `${alter} type ${toDefinition(target)}`;
  const isSameFamily = familyOf(current) === familyOf(target);
  const isBuiltIn = target.name !== 'user-defined';
  // This keeps the default and the constraints, and often needs no rewrite.
  const failure = isSameFamily ? await attempt(query, retype) : 'definition';
  if (failure === undefined) return;
  // A view can depend on the column, which is then widened only when a value needs it.
  if (isSameFamily && isBuiltIn && (failure === 'definition' || primaryKey.includes(name))) return;
  if (isEnumChange(current, target) && (await changeEnum(query, change.table, name, current, target))) return;
  await dropConstraints(query, change.table, name, ['c', 'f']);
  await query(`${alter} drop identity if exists; ${alter} drop default`);
  try {
    await withSavepoint(query, `${retype} using ${column}::text::${target.declared}`);
  } catch (error) {
    if (!(error instanceof RecordError)) throw error;
    if (keepsValues || primaryKey.includes(name)) return;
    await query(`${alter} drop not null; ${retype} using null`);
  }
}

/** Drizzle replaces an enum by way of `text`. */
function isEnumChange(from: Column, to: Column): boolean {
  const both = [from, to];
  return (
    from.array === to.array &&
    both.some((each) => each.enum) &&
    both.every((each) => each.enum || each.name === 'text')
  );
}

/**
 * Converts the column together with its default. If a view or that default prevents it, a column keeps its
 * enum, which gains the new labels. Returns false if the caller must convert it.
 */
async function changeEnum(
  query: Query,
  table: string,
  name: string,
  from: Column,
  to: Column,
): Promise<boolean> {
  const { rows } = await query<{ hasView: boolean; value: string | null }>(
    `select pg_get_expr(adbin, adrelid) as value, exists (select from pg_depend
       where (classid, refobjid, refobjsubid) = ('pg_rewrite'::regclass, attrelid, attnum)) as "hasView"
     from pg_attribute left join pg_attrdef on (adrelid, adnum) = (attrelid, attnum)
     where attrelid = $1::regclass and attname = $2`,
    [quoteTable(table), name],
  );
  const { hasView, value } = rows[0]!;
  if (hasView) return Boolean(from.enum);
  if (value === null) return false;
  const column = quoteIdentifier(name);
  const alter = `alter table ${quoteTable(table)} alter ${column}`;
  const [former, cast] = [from, to].map((each) => `::${each.enum?.type ?? 'text'}`);
  await query('savepoint move');
  await dropConstraints(query, table, name, ['c', 'f']);
  const failure = await attempt(
    query,
    `${alter} drop default; ${alter} type ${toDefinition(to)} using ${column}::text::${to.declared};
     ${alter} set default ${value.replaceAll(former!, () => cast!)}`,
  );
  await query(failure === undefined ? 'release move' : 'rollback to move; release move');
  return failure === undefined || Boolean(from.enum && to.enum);
}

/** Returns false if the replica's owner has already made the migration. */
export function needsRetype(column: Column | undefined, change: Change, retype: Retype): boolean {
  if (column === undefined || column.generated === 'expression') return false;
  const { name, formerFamily, formerType } = retype;
  const type = change.types?.get(name);
  if (type === undefined || formerType === undefined) {
    const family = familyOf(inferColumn(change, name));
    // An event has many types as text, so any new type of the column can be the right one.
    return family === 'text' ? familyOf(column) === formerFamily : familyOf(column) !== family;
  }
  // Prisma replaces an enum to remove a label. The earlier events then have a dropped type.
  if (type.name === '') return !column.enum || column.array;
  if (column.enum?.isOwned === true && !hasSameOrder(column.enum.labels, type.labels ?? [])) return true;
  return isRetyped(formerType, type) && (hasType(column, formerType) || !hasType(column, type));
}

/** Returns the column for a field of the change, after it has created the enum that the column needs. */
export async function provideColumn(
  session: MigrationSession,
  change: Change,
  name: string,
  former?: Column,
): Promise<Column> {
  const { query } = session;
  const type = change.types?.get(name);
  const column =
    (type && (await findDestinationType(query, change, name, type))) ?? inferColumn(change, name);
  if (column.enum?.isOwned !== true) return column;
  const used = former?.enum ? await readUsedLabels(query, change.table, name, former) : [];
  const statements = extendEnum(column.enum, type!.labels!, used);
  if (statements.length === 0) return column;
  await session.defineTypes(statements);
  // Another sink can have created the enum first, with other labels.
  return column.enum.isMissing === true ? await provideColumn(session, change, name, former) : column;
}

/** @param kinds values of `pg_constraint.contype` */
export async function dropConstraints(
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

function inferColumn({ key, fields }: Change, name: string): Column {
  return newColumn(key.get(name) ?? fields.get(name)!, key.has(name), 'timestamp') ?? TEXT_COLUMN;
}

async function readUsedLabels(
  query: Query,
  table: string,
  name: string,
  { array }: Column,
): Promise<string[]> {
  const label = `${array ? 'unnest' : ''}(${quoteIdentifier(name)})::text`;
  const { rows } = await query<{ label: string | null }>(
    `select distinct ${label} as label from ${quoteTable(table)}`,
  );
  return rows.flatMap((row) => row.label ?? []);
}

/** Returns what has prevented the statement, if anything. */
export async function attempt(query: Query, statement: string): Promise<'values' | 'definition' | undefined> {
  try {
    await query(`savepoint retype; ${statement}; release retype`);
    return undefined;
  } catch (error) {
    if (error instanceof RetriableError) throw error;
    await query('rollback to retype; release retype');
    return error instanceof RecordError ? 'values' : 'definition';
  }
}
