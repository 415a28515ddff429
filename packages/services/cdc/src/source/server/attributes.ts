// Reads the numbers of columns from PostgreSQL's catalog. A column keeps its number when it is renamed.

import { isClusterTableSql } from '../../database/cluster-database.ts';
import type { Connection } from './connection.ts';

export interface Attribute {
  readonly number: number;
  readonly name: string;
}

export interface TableAttributes {
  readonly oid: number;
  /** The table as schema.table, and the tables of which it is a partition. */
  readonly names: readonly string[];
  /** In the order of their numbers. */
  readonly attributes: readonly Attribute[];
}

/** An expression for the TableAttributes of the pg_class row `c`. */
export const TABLE_ATTRIBUTES = `json_build_object('oid', c.oid::int8,
  'names', array(select s.nspname || '.' || t.relname from pg_class t join pg_namespace s on s.oid = t.relnamespace
    where t.oid = any(c.oid || array(select relid::oid from pg_partition_ancestors(c.oid)))),
  'attributes', array(select json_build_object('number', attnum, 'name', attname) from pg_attribute
    where attrelid = c.oid and attnum > 0 and not attisdropped order by attnum))`;

/** Returns the columns of every table of the database, except those of a Moldau cluster. */
export async function readAttributes(connection: Connection): Promise<TableAttributes[]> {
  const rows = await connection.query<{ value: TableAttributes }>(
    `select ${TABLE_ATTRIBUTES} as value from pg_class c
    where c.relkind in ('r', 'p') and c.relpersistence <> 't' and c.oid >= 16384
      and not ${isClusterTableSql('c.relnamespace', 'c.relowner')}`,
  );
  return rows.map(({ value }) => value);
}
