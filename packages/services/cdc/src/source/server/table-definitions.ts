// Reads what PostgreSQL's catalog shows of the migrations that change rows without streaming them.
//
// Invariants:
// - The query needs no privilege, and takes no lock of a table. It therefore avoids pg_partition_tree and
//   pg_relation_size, which wait for a running migration.
// - One statement reads all tables, so the result has either all of a migration or none of it.

import { type CaptureConfig, qualify } from '../capture-config.ts';
import type { ColumnFilter } from '../column-filter.ts';
import type { Connection } from './connection.ts';
import type { CapturedTable } from './publication.ts';

export interface ColumnDefinition {
  /** PostgreSQL's `attnum`, which a rename keeps. */
  readonly number: number;
  readonly name: string;
  readonly typeOid: number;
  readonly modifier: number;
  /** The transaction that has last altered the column. */
  readonly xid: string;
  /** True if ADD COLUMN has given the existing rows a value without rewriting them. */
  readonly isFilled: boolean;
  /** The enum labels, and the attribute numbers of the composite types, within the column's type. By OID. */
  readonly labels: Readonly<Record<string, string>> | null;
  /** The transaction that has last changed each of `labels`. */
  readonly labelXids?: Readonly<Record<string, string>> | null;
  /** True if the type has a composite or a range. The source does not see the labels in such a value. */
  readonly isNested?: true | null;
  /** The column's index in the stream. */
  readonly position?: number;
  /** The id of the column's mask, if it has one. */
  readonly mask?: string;
}

interface PartitionDefinition {
  readonly oid: number;
  /** PostgreSQL's `relfilenode`. It starts as the OID, and is 0 if the partition has partitions itself. */
  readonly file: number;
  /** The transaction that has made it a partition. Null if that was in an earlier cluster. */
  readonly xid: string | null;
  /** False if it is known to have been created as a partition, and so without rows. */
  readonly isAttached: boolean;
}

/** The source stores this, so a new field must be optional. */
export interface TableDefinition {
  readonly oid: number;
  /** PostgreSQL's `relfilenode`, which a rewrite, TRUNCATE and VACUUM FULL change. */
  readonly file: number;
  /** The names of the columns in the key of an event. */
  readonly key: readonly string[];
  /** True if the index of the key is not valid. A copy can then have another key. */
  readonly hasInvalidKeyIndex?: boolean;
  /** The columns in the key or the value of an event. */
  readonly columns: readonly ColumnDefinition[];
  /** The highest number of any column, including the omitted and the dropped ones. */
  readonly lastColumn: number;
  /** The highest number of a dropped column, or 0. */
  readonly lastDroppedColumn: number;
  readonly partitions: readonly PartitionDefinition[];
  /** The versions of the catalog rows through which the publication includes the table. */
  readonly membership?: readonly string[];
  /**
   * Changes with `file` if the table was unlogged for a while. It is the OID of the TOAST table, which
   * TRUNCATE and VACUUM FULL keep, or else `file`. Null if PostgreSQL rejects SET UNLOGGED for the table.
   */
  readonly storage?: number | null;
  /** The OIDs of the other partitions whose changes the stream has delivered since the catalog was read. */
  readonly streamedPartitions?: readonly number[];
}

export interface DefinedTable {
  readonly table: CapturedTable;
  readonly definition: TableDefinition;
  readonly estimatedRows: number;
  /** The end of the WAL when the definition was read. */
  readonly lsn: number;
  /** The generated columns that the config selects, and the publication omits. */
  readonly omittedColumns: readonly string[];
  /** The names of the tables that inherit from it and are not captured. */
  readonly omittedChildren: readonly string[];
}

interface DefinitionRow extends Omit<TableDefinition, 'key' | 'columns'> {
  readonly columns: readonly (ColumnDefinition & { readonly isPublished: boolean })[];
  readonly children: readonly { readonly oid: number; readonly schema: string; readonly name: string }[];
  readonly estimatedRows: number;
  readonly lsn: number;
}

const FIRST_USER_OID = 16_384;

/** ATTACH PARTITION updates every column. One that is as old as a system column therefore rules it out. */
const IS_ATTACHED = `not exists (select from pg_attribute a, pg_attribute s
  where a.attrelid = m.oid and a.attnum > 0 and not a.attisdropped and s.attrelid = m.oid and s.attnum = -1
    and a.xmin = s.xmin and a.cmin = s.cmin)`;

/** The publication's entries, by the OID of their table or schema. pg_depend has both in every version. */
const ENTRIES = `(select jsonb_object_agg(e.refobjid::text, objid)
  from pg_publication p join pg_depend d on (refclassid, refobjid) = (p.tableoid, p.oid)
    join pg_depend e using (classid, objid) where pubname = $2)`;

/** The publication's options, and for a table that it does not list, each entry that includes the table. */
const MEMBERSHIP = `p.xmin::text || array(
  select concat_ws(' ', entry, case when included <> t.oid then s.xmin end,
    (select xmin from pg_inherits where inhrelid = c.oid and t.oid <> c.oid))
  from pg_class t, pg_depend s, unnest(array[t.oid, t.relnamespace]) included,
    jsonb_extract_path_text((select by_oid from entries), included::text) entry
  where not p.listed and not p.puballtables and entry is not null
    and t.oid = any(c.oid || array(select relid::oid from pg_partition_ancestors(c.oid)))
    and (s.classid, s.objid, s.refclassid) = (t.tableoid, t.oid, 'pg_namespace'::regclass) order by 1)`;

const DEFINITIONS_QUERY = `
with recursive tree(root, oid, xid) as (
  select oid, oid, '' from unnest($1::oid[]) oid
  union select root, inhrelid, i.xmin::text from tree join pg_inherits i on inhparent = tree.oid),
entries(by_oid) as materialized ${ENTRIES},
members as (
  select root, array_agg(m.oid) as oids,
    sum(greatest(reltuples, pg_stat_get_live_tuples(m.oid)))
      filter (where relkind = 'r' and (m.oid = root or relispartition)) as rows,
    json_agg(json_build_object('oid', m.oid::int8, 'file', relfilenode::int8, 'xid', xid,
      'isAttached', ${IS_ATTACHED}) order by m.oid) filter (where m.oid <> root and relispartition) as partitions,
    json_agg(json_build_object('oid', m.oid::int8, 'schema', nspname, 'name', relname) order by m.oid)
      filter (where m.oid <> root and not relispartition) as children
  from tree m join pg_class c using (oid) join pg_namespace n on n.oid = relnamespace group by root),
types(root, oid) as (
  select atttypid, atttypid from pg_attribute where attrelid = any($1) and atttypid >= ${FIRST_USER_OID}
  union select root, part from types join pg_type t using (oid), lateral (
    select typbasetype union all select typelem
    union all select atttypid from pg_attribute where attrelid = typrelid
    union all select rngsubtype from pg_range where t.oid in (rngtypid, rngmultitypid)) p(part)
  where part >= ${FIRST_USER_OID}),
nested as (
  select distinct root, true as is_nested from types join pg_type using (oid) where typtype in ('c', 'r', 'm')),
labels as (
  select root, jsonb_object_agg(id, label) as labels, jsonb_object_agg(id, xid) as xids
  from types join pg_type t using (oid), lateral (
    select oid::text, enumlabel::text, xmin::text from pg_enum where enumtypid = t.oid
    union all select t.oid::text, array_agg(attnum order by attnum)::text,
      (select xmin::text from pg_class where oid = typrelid) from pg_attribute
      where attrelid = typrelid and attnum > 0 and not attisdropped having count(*) > 0) l(id, label, xid)
  group by root)
select c.oid, c.relfilenode as file, c.relnatts as "lastColumn", coalesce(rows, 0)::float8 as "estimatedRows",
  coalesce(partitions, '[]') as partitions, coalesce(children, '[]') as children,
  (pg_current_wal_insert_lsn() - '0/0')::float8 as lsn, ${MEMBERSHIP} as membership,
  exists (select from pg_index where indrelid = c.oid and (indisprimary or indisreplident)
    and not indisvalid) as "hasInvalidKeyIndex",
  case when not p.listed then coalesce(nullif(c.reltoastrelid, 0), c.relfilenode) end as storage,
  (select coalesce(max(attnum), 0) from pg_attribute where attrelid = c.oid and attisdropped) as "lastDroppedColumn",
  (select coalesce(json_agg(json_build_object('number', attnum, 'name', attname, 'typeOid', atttypid::int8,
      'modifier', atttypmod, 'xid', a.xmin::text, 'labels', labels, 'labelXids', xids, 'isNested', is_nested,
      'isFilled', exists (select from pg_attribute where attrelid = any(oids) and attname = a.attname and atthasmissing),
      'isPublished', attgenerated = '' or p.list is not null or (attgenerated = 's' and p.generated))
      order by attnum), '[]')
    from pg_attribute a left join labels on labels.root = atttypid left join nested on nested.root = atttypid
    where attrelid = c.oid and attnum > 0 and not attisdropped and coalesce(p.list @> to_jsonb(attnum), true)) as columns
from members join pg_class c on c.oid = members.root, lateral (
  select nullif(to_jsonb(r) -> 'prattrs', 'null') as list, r.oid is not null as listed, p.xmin, puballtables,
    coalesce(to_jsonb(p) ->> 'pubgencols' = 's', false) as generated
  from pg_publication p left join pg_publication_rel r on prpubid = p.oid and prrelid = c.oid where pubname = $2) p`;

/** Describes the captured tables whose rows the source publishes. Omits one that has been dropped since. */
export async function readTableDefinitions(
  connection: Connection,
  config: CaptureConfig,
  filter: ColumnFilter,
  captured: readonly CapturedTable[],
): Promise<DefinedTable[]> {
  const tables = new Map(
    captured.filter((table) => config.roleOf(table) !== 'signal').map((table) => [table.oid, table]),
  );
  const rows = await connection.query<DefinitionRow>(DEFINITIONS_QUERY, [
    [...tables.keys()],
    config.publication,
  ]);
  return rows
    .toSorted((a, b) => a.oid - b.oid)
    .map(({ columns: all, children, estimatedRows, lsn, ...storage }) => {
      const streamed = all.filter(({ isPublished }) => isPublished);
      const columns = all.map((column) => ({ ...column, position: streamed.indexOf(column) }));
      const table = tables.get(storage.oid)!;
      const customKey = columns.map(({ name }) => name).filter((name) => config.namesKeyColumn(table, name));
      const key = customKey.length > 0 ? customKey : table.key;
      const selected = columns.flatMap((column) => {
        const rule = filter.findRule(table, column);
        const isIncluded = config.includesColumn(table, column.name);
        if (isIncluded && rule?.mask !== undefined) return { ...column, mask: rule.mask.id };
        return (isIncluded && rule === undefined) || key.includes(column.name) ? column : [];
      });
      return {
        table,
        definition: { ...storage, key, columns: selected.filter(({ isPublished }) => isPublished) },
        estimatedRows,
        lsn,
        omittedColumns: selected.filter(({ isPublished }) => !isPublished).map(({ name }) => name),
        omittedChildren: children.filter(({ oid }) => !tables.has(oid)).map(qualify),
      };
    });
}
