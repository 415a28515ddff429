// Finds out whether a table of the replication stream belongs to a Moldau cluster. A publication FOR ALL
// TABLES sends those too. The catalog can lack the table for two reasons:
//
// - The transaction that has created it is not visible yet, for example because it waits for a standby.
// - The table has been dropped since. Only the name of its schema is left.
//
// Invariant: a table that is not visible yet is never taken for an application's, if it can be a cluster's.

import { RetriableError } from '@moldau/connect/toolkit';
import { CLUSTER_SCHEMA, isClusterTableSql } from '../../database/cluster-database.ts';
import type { Connection } from './connection.ts';
import type { Relation } from './pgoutput.ts';
import { Visibility } from './visibility.ts';

/** An `unknown` table has been dropped from a schema that has the name of a cluster's. */
export type TableOrigin = 'application' | 'cluster' | 'unknown';

const ORIGIN_QUERY = `
select pg_current_snapshot()::text as snapshot,
  (select ${isClusterTableSql('c.relnamespace', 'c.relowner')} from pg_class c where c.oid = $1) as "inCluster"`;

/**
 * @param xid the transaction of the table's change
 * @throws RetriableError if only that transaction can show the origin, and it is not visible yet
 */
export async function readTableOrigin(
  connection: Connection,
  { oid, schema }: Relation,
  xid: number,
): Promise<TableOrigin> {
  const rows = await connection.query<{ snapshot: string; inCluster: boolean | null }>(ORIGIN_QUERY, [oid]);
  const { snapshot, inCluster } = rows[0]!;
  if (inCluster === true) return 'cluster';
  if (inCluster === false || schema !== CLUSTER_SCHEMA) return 'application';
  if (new Visibility(snapshot).includes(xid)) return 'unknown';
  throw new RetriableError(`The commit of transaction ${xid} is still waiting for a standby.`);
}
