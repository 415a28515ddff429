// Describes the tables that a config selects, including those that the source has not published yet.

import { describeCurrentTable, describeRelation, type Table } from './catalog.ts';
import type { Connection } from './connection.ts';
import type { Relation } from './pgoutput.ts';
import type { PublicationState } from './publication.ts';

const RELATIONS_QUERY = `
select c.oid, nspname as schema, relname as name, false as "hasFullIdentity",
  (select coalesce(json_agg(json_build_object('name', attname, 'typeOid', atttypid::int8, 'modifier', atttypmod,
      'isIdentity', false) order by attnum), '[]')
    from pg_attribute where attrelid = c.oid and attnum > 0 and not attisdropped and attgenerated = '') as columns
from pg_class c join pg_namespace n on n.oid = c.relnamespace
where c.oid = any($1::oid[]) or c.oid = any($2::regclass[]) order by 2, 3`;

export async function describeSelectedTables(
  connection: Connection,
  publication: string,
  { captured, addable }: PublicationState,
): Promise<Table[]> {
  const relations = await connection.query<Relation>(RELATIONS_QUERY, [
    captured.map(({ oid }) => oid),
    addable,
  ]);
  const tables: Table[] = [];
  for (const relation of relations)
    tables.push(
      (await describeCurrentTable(connection, relation.oid, publication)) ??
        (await describeRelation(connection, relation, [])),
    );
  return tables;
}
