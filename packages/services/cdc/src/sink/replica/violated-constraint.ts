// A constraint of a replica that rejects a row which the source has accepted. Either the source has dropped
// it, or the row that gave up a unique value is in another partition or in a later chunk of a copy.
//
// Invariants: the primary key is never dropped, and a unique index is replaced by a plain one.

import type { Logger } from '@moldau/client';
import { sqlState } from '@moldau/postgres';
import { INDEX_COLUMNS } from '../../database/index-columns.ts';
import type { Query } from '../../database/postgres-database.ts';
import { quoteTable } from '../table-definition.ts';

export interface ViolatedConstraint {
  readonly name: string;
  /** The changes of another row can end the violation of a `unique` or exclusion constraint. */
  readonly kind: 'unique' | 'check';
  /** Empty for a check. */
  readonly columns: readonly string[];
  /** The statements that remove the constraint. */
  readonly removal: string;
}

const CHECK_VIOLATION = '23514';
const VIOLATIONS = new Set(['23505', '23P01', CHECK_VIOLATION]);

const IS_REPLICA_QUERY = `
select from to_regclass(format('%I.%I', $1::text, $2::text)) id where $3::regclass in (id, pg_partition_root(id))`;

const CHECK_QUERY = `
select format('ALTER TABLE %s DROP CONSTRAINT IF EXISTS %I;', coalesce(pg_partition_root(id), id), $3::text) as removal
from to_regclass(format('%I.%I', $1::text, $2::text)) id`;

// The error names the index of a partition, which only its parent can drop.
const INDEX_QUERY = `
select case when conname is null then format('DROP INDEX %s CASCADE;', indexrelid::regclass)
    else format('ALTER TABLE %s DROP CONSTRAINT %I CASCADE;', indrelid::regclass, conname) end
  || ' ' || replace(regexp_replace(pg_get_indexdef(indexrelid), '^CREATE UNIQUE', 'CREATE'), ' ON ONLY ', ' ON ') || ';' as removal,
  ${INDEX_COLUMNS} as columns
from to_regclass(format('%I.%I', $1::text, $2::text)) id
  join pg_index i on indexrelid = coalesce(pg_partition_root(id), id) and not indisprimary
  left join pg_constraint on conindid = indexrelid and contype in ('u', 'x')`;

/** Returns undefined if the error of a write has another cause. */
export async function findViolatedConstraint(
  query: Query,
  replica: string,
  error: unknown,
): Promise<ViolatedConstraint | undefined> {
  const { cause } = error as Error;
  if (!VIOLATIONS.has(sqlState(cause) ?? '')) return undefined;
  const { schema, table, constraint: name } = cause as Partial<Record<string, string>>;
  if (schema === undefined || table === undefined || name === undefined) return undefined;
  // A trigger can have written to another table, whose constraints are not the source's.
  if ((await query(IS_REPLICA_QUERY, [schema, table, quoteTable(replica)])).rowCount === 0) return undefined;
  const kind = sqlState(cause) === CHECK_VIOLATION ? 'check' : 'unique';
  const { rows } = await (kind === 'unique'
    ? query<{ removal: string }>(INDEX_QUERY, [schema, name])
    : query<{ removal: string }>(CHECK_QUERY, [schema, table, name]));
  return rows[0] && { name, kind, columns: [], ...rows[0] };
}

/** Drops the constraint that has caused the error, and commits the caller's transaction. */
export async function dropViolatedConstraint(
  query: Query,
  table: string,
  error: unknown,
  logger: Logger,
): Promise<void> {
  // Another writer can have removed it before this one has the lock.
  await query(`lock table ${quoteTable(table)}`);
  const violated = await findViolatedConstraint(query, table, error);
  if (violated !== undefined) await query(violated.removal);
  await query('commit');
  if (violated === undefined) return;
  logger.warn(
    { event: 'sink.constraint_dropped', table, constraint: violated.name },
    'dropped a constraint that rejected a row of the source',
  );
}
