// A constraint of a replica that rejects a row which the source has accepted. Either the source has dropped
// it, or the row that gave up a unique value is in another partition or in a later chunk of a copy.
//
// Invariants: the primary key is never dropped, and a unique index is replaced by a plain one.

import { sqlState } from '@moldau/postgres';
import type { Query } from '../../database/postgres-database.ts';
import { quoteTable } from '../table-definition.ts';

export interface ViolatedConstraint {
  readonly name: string;
  /** Whether the changes of another row can end the violation. */
  readonly dependsOnOrder: boolean;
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
  || ' ' || replace(regexp_replace(pg_get_indexdef(indexrelid), '^CREATE UNIQUE', 'CREATE'), ' ON ONLY ', ' ON ') || ';' as removal
from to_regclass(format('%I.%I', $1::text, $2::text)) id
  join pg_index on indexrelid = coalesce(pg_partition_root(id), id) and not indisprimary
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
  const dependsOnOrder = sqlState(cause) !== CHECK_VIOLATION;
  const { rows } = await (dependsOnOrder
    ? query<{ removal: string }>(INDEX_QUERY, [schema, name])
    : query<{ removal: string }>(CHECK_QUERY, [schema, table, name]));
  return rows[0] && { name, dependsOnOrder, removal: rows[0].removal };
}
