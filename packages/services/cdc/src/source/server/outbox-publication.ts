// Finds out how the publication includes an outbox table, and makes it include the table's future partitions.

import type { CaptureConfig } from '../capture-config.ts';
import type { Connection } from './connection.ts';
import { extendPublication, type PublicationState } from './publication.ts';

export interface Inclusion {
  /** The transaction that has created the table. */
  readonly creationXid: string;
  /** True if the publication names the table itself, with all its rows and columns. */
  readonly isListed: boolean;
  /** True for a partition whose table was in the publication before the partition was created. */
  readonly isInherited: boolean;
  /** The qualified names of all partitions of the table's root. Empty unless it is a partition. */
  readonly siblings: readonly string[];
}

/** No statement updates the row of a system column, so it still has the id of the creating transaction. */
const INCLUSION_QUERY = `
select a.xmin::text as "creationXid",
  exists (select from pg_publication_rel r where prpubid = p.oid and prrelid = $1
    and to_jsonb(r) ->> 'prqual' is null and to_jsonb(r) ->> 'prattrs' is null) as "isListed",
  exists (select from pg_publication_rel r where prpubid = p.oid and r.oid < $1 and prrelid <> $1
    and prrelid in (select pg_partition_ancestors($1))) as "isInherited",
  array(select nspname || '.' || relname from pg_class c join pg_namespace n on n.oid = relnamespace
    where relispartition and pg_partition_root(c.oid) = nullif(pg_partition_root($1)::oid, $1)) as siblings
from pg_attribute a, pg_publication p where attrelid = $1::oid and attname = 'ctid' and pubname = $2`;

/** Without a primary key, publishing a table would break the updates of its new partitions. */
const ROOTS_QUERY = `
select c.oid::regclass::text as quoted from pg_class c, pg_publication p
where c.oid in (select pg_partition_root(unnest($1::oid[]))) and pubname = $2 and not pubviaroot
  and pg_has_role(relowner, 'usage') and pg_has_role(pubowner, 'usage')
  and exists (select from pg_index where indrelid = c.oid and indisprimary and indimmediate)
  and not exists (select from pg_publication_rel where prpubid = p.oid and prrelid = c.oid)
  and not exists (select from pg_class leaf where relispartition and relkind <> 'p'
    and pg_partition_root(leaf.oid) = c.oid and leaf.oid <> all($1))`;

/** Returns undefined if the table has been dropped. */
export async function readInclusion(
  connection: Connection,
  config: CaptureConfig,
  oid: number,
): Promise<Inclusion | undefined> {
  return (await connection.query<Inclusion>(INCLUSION_QUERY, [oid, config.publication]))[0];
}

/** Adds each table whose partitions are all among `oids`, so that its new partitions are streamed. */
export async function includeFuturePartitions(
  connection: Connection,
  config: CaptureConfig,
  publication: PublicationState,
  oids: readonly number[],
): Promise<void> {
  if (!config.editsPublication || oids.length === 0) return;
  const roots = await connection.query<{ quoted: string }>(ROOTS_QUERY, [oids, config.publication]);
  await extendPublication(connection, config, { ...publication, addable: roots.map(({ quoted }) => quoted) });
}
