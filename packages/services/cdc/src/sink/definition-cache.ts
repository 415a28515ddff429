// Keeps the definitions of a writer's tables. Each batch needs them twice, and the query that reads one costs
// PostgreSQL more than the write of a row.
//
// Invariant: a definition is reused only if the catalog still has the rows that it was read from.

import { isClusterTableSql } from '../database/cluster-database.ts';
import type { Query } from '../database/postgres-database.ts';
import { quoteTable, readTable, type TableDefinition } from './table-definition.ts';

const MAX_TABLES = 100;
const FIRST_USER_OID = 16_384;

/**
 * One transaction can update a row twice, which changes only its `ctid`. The definition of a partitioned
 * table depends on its partitions, so it has no version.
 */
const VERSION_QUERY = `
select concat_ws(' ', c.oid, c.xmin, c.ctid, relhastriggers, relhasrules, ${isClusterTableSql('c.relnamespace', 'c.relowner')},
  array(select indexrelid from pg_index where indrelid = c.oid and indisprimary),
  array(select concat_ws(' ', a.xmin, a.ctid, format_type(atttypid, -1), attcollation::regcollation,
    case when atttypid >= ${FIRST_USER_OID} then (
      select concat(t.xmin, t.ctid, pg_has_role(typowner, 'usage'),
        array(select concat(e.xmin, e.ctid) from pg_enum e where enumtypid = atttypid order by e.oid))
      from pg_type t where t.oid = atttypid) end)
    from pg_attribute a where attrelid = c.oid and attnum > 0 order by attnum)) as version
from pg_class c where c.oid = to_regclass($1) and relkind = 'r'`;

export class DefinitionCache {
  readonly #tables = new Map<string, { readonly version: string; readonly definition: TableDefinition }>();

  /** Equals `readTable`. */
  async read(query: Query, table: string): Promise<TableDefinition | undefined> {
    // After a change between the two queries, this version is outdated and never recurs.
    const version = await readVersion(query, table);
    const cached = this.#tables.get(table);
    if (cached !== undefined && cached.version === version) return cached.definition;
    this.#tables.delete(table);
    const definition = await readTable(query, table);
    if (version === undefined || definition === undefined || !isCoveredByVersion(definition))
      return definition;
    if (this.#tables.size === MAX_TABLES) this.#tables.clear();
    this.#tables.set(table, { version, definition });
    return definition;
  }
}

async function readVersion(query: Query, table: string): Promise<string | undefined> {
  return (await query<{ version: string }>(VERSION_QUERY, [quoteTable(table)])).rows[0]?.version;
}

/** The version has the type of each column, but not the types within a domain or an array. */
function isCoveredByVersion({ columns }: TableDefinition): boolean {
  return columns
    .values()
    .every(({ name, array, cast, declared }) => name !== 'user-defined' || (!array && cast === declared));
}
