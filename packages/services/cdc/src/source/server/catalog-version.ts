// The cheap queries that tell the source when to compare its tables early. See catalog-watch.ts and
// boundary/migration-guard.ts.

import type { Connection } from './connection.ts';
import { Visibility } from './visibility.ts';

/** The `application_name` of `moldau cdc verify` while it waits for the source. Every user can see it. */
export const WAITING_VERIFIER = 'moldau cdc verify (waiting)';

export interface CatalogVersion {
  /** Changes with the schemas, tables, columns, indexes, types and publications, but not with VACUUM. */
  readonly text: string;
  /** The number of tables in the database. */
  readonly tables: number;
  readonly visibility: Visibility;
}

const SUM = 'sum(xmin::text::int8)';
const VERSION_QUERY = `
with relations as (
  select oid, xmin, relkind <> 'i' as is_table from pg_class
  where oid >= 16384 and relkind in ('r', 'p', 'c', 'i') and relpersistence = 'p'
    and relnamespace <> 'pg_toast'::regnamespace)
select (count(*) filter (where is_table))::int as tables, concat_ws(' ', ${SUM}, (select ${SUM} from pg_enum),
  (select ${SUM} from pg_namespace), (select ${SUM} from pg_publication),
  (select ${SUM} from pg_depend where refclassid = 'pg_publication'::regclass),
  (select ${SUM} from pg_attribute
    where attrelid = any(array(select oid from relations where is_table)) and attnum > 0)) as text,
  pg_current_snapshot()::text as snapshot
from relations`;

export async function readCatalogVersion(connection: Connection): Promise<CatalogVersion> {
  const [row] = await connection.query<{ text: string; tables: number; snapshot: string }>({
    name: 'catalog_version',
    text: VERSION_QUERY,
  });
  const { text, tables, snapshot } = row!;
  return { text, tables, visibility: new Visibility(snapshot) };
}

export async function hasWaitingVerifier(connection: Connection): Promise<boolean> {
  const rows = await connection.query(
    'select from pg_stat_activity where datname = current_database() and application_name = $1',
    [WAITING_VERIFIER],
  );
  return rows.length > 0;
}
