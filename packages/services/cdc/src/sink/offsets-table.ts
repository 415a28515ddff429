// Creates and checks the offsets table of the PostgreSQL sinks. By default it has its own schema, because
// tools such as drizzle-kit and Prisma drop or report the tables that they do not know.
//
// Invariant: a connector never starts from zero while its offsets are in a table of the earlier layout.

import { ConnectorFailure } from '@moldau/connect/toolkit';
import { OWN_SCHEMA } from '../database/own-schema.ts';
import { type Query, quoteIdentifier } from '../database/postgres-database.ts';
import { checkOwnSchema, ownTableExists } from '../database/trusted-owners.ts';
import { DEFAULT_OFFSETS_TABLE } from './common-configs.ts';
import { quoteTable, rejectClusterSchema, requirePrivileges, runDdl } from './table-definition.ts';

const EARLIER_TABLE = 'moldau_offsets';
const COLUMNS =
  'connector text, topic text, "partition" int, next bigint not null, history text, replica text, ' +
  'primary key (connector, topic, "partition")';
/** The table's comment is this text and the schema in which its sinks create their tables. */
const COMMENT = 'Offsets of the Moldau sinks for the schema ';

/**
 * Creates the table and its schema if they are missing.
 * @throws ConnectorFailure
 */
export async function prepareOffsetsTable(query: Query, table: string, connector: string): Promise<void> {
  const quoted = quoteTable(table);
  if (!(await checkLocation(query, table, connector))) {
    await runDdl(query, `create schema ${quoteIdentifier(schemaOf(table)!)}`);
    // Another role can have been first.
    await checkLocation(query, table, connector);
  }
  await rejectClusterSchema(query, table);
  if (!(await ownTableExists(query, quoted))) {
    const { rows } = await query<{ comment: string }>(
      'select quote_nullable($1::text || current_schema()) as comment',
      [COMMENT],
    );
    await runDdl(
      query,
      `create table ${quoted} (${COLUMNS}); comment on table ${quoted} is ${rows[0]!.comment}`,
    );
    await ownTableExists(query, quoted);
  }
  await checkOffsetColumns(query, quoted);
}

/**
 * Checks that the sink could use or create the table. Changes nothing.
 * @throws ConnectorFailure
 */
export async function verifyOffsetsTable(query: Query, table: string, connector: string): Promise<void> {
  if (!(await checkLocation(query, table, connector))) return;
  const quoted = quoteTable(table);
  if (await ownTableExists(query, quoted)) await checkOffsetColumns(query, quoted);
  await requirePrivileges(query, table, ['select', 'insert', 'update'], undefined);
}

/** @throws ConnectorFailure if the offsets table has an earlier format */
export async function checkOffsetColumns(query: Query, quotedTable: string): Promise<void> {
  const { rows } = await query<{ name: string }>(
    `select name from pg_class c, unnest(array['history', 'replica']) name where oid = to_regclass($1)
       and not exists (select from pg_attribute where attrelid = c.oid and attname = name) order by name`,
    [quotedTable],
  );
  if (rows.length === 0) return;
  throw new ConnectorFailure(
    `The offsets table ${quotedTable} has an unsupported format: it lacks the column "${rows[0]!.name}". Nothing was ` +
      'changed. Use the Moldau version that created it, or drop it to write the topics again.',
  );
}

/** Returns false if the table's schema is missing, and the user may create it. */
async function checkLocation(query: Query, table: string, connector: string): Promise<boolean> {
  const isDefault = table === DEFAULT_OFFSETS_TABLE;
  if (isDefault) await rejectEarlierLayout(query, connector);
  const schema = schemaOf(table);
  if (schema === undefined) return true;
  if (schema === OWN_SCHEMA) await checkOwnSchema(query);
  const { rows } = await query<{ mayUse: boolean | null; mayCreate: boolean; user: string; name: string }>(
    `select (select has_schema_privilege(oid, 'usage') from pg_namespace where nspname = $1::text::name) as "mayUse",
       has_database_privilege(current_database(), 'create') as "mayCreate",
       quote_ident(current_user) as user, quote_ident($1::text) as name`,
    [schema],
  );
  const { mayUse, mayCreate, user, name } = rows[0]!;
  if (mayUse === null && mayCreate) return false;
  if (mayUse !== true)
    throw new ConnectorFailure(
      `The sink stores its offsets in ${table}, but the user may not ${mayUse === null ? 'create' : 'use'} that ` +
        'schema. Set "offsets.table" to a table in another schema, or run: ' +
        (mayUse === null
          ? `CREATE SCHEMA ${name} AUTHORIZATION ${user};`
          : `GRANT ALL ON SCHEMA ${name} TO ${user}; ` +
            `GRANT SELECT, INSERT, UPDATE, DELETE ON ALL TABLES IN SCHEMA ${name} TO ${user};`),
    );
  if (isDefault) await rejectOtherSearchPath(query);
  return true;
}

async function rejectEarlierLayout(query: Query, connector: string): Promise<void> {
  const { rowCount } = await query("select where has_table_privilege(to_regclass($1), 'select')", [
    EARLIER_TABLE,
  ]);
  if (rowCount === 0) return;
  // A search path can include the sink's own schema.
  const stored = await query(
    `select from ${EARLIER_TABLE} t join pg_class c on c.oid = t.tableoid
     where connector = $1 and c.relnamespace is distinct from to_regnamespace($2) limit 1`,
    [connector, OWN_SCHEMA],
  );
  if (stored.rowCount === 0) return;
  throw new ConnectorFailure(
    `The offsets of ${connector} are in the table ${EARLIER_TABLE}, but the sink now uses ${DEFAULT_OFFSETS_TABLE}. ` +
      `Nothing was changed. Set "offsets.table" to ${EARLIER_TABLE}, or move each table whose name starts with ` +
      `that: CREATE SCHEMA ${OWN_SCHEMA}; ALTER TABLE ${EARLIER_TABLE} SET SCHEMA ${OWN_SCHEMA};`,
  );
}

/** The sinks record their tables by unqualified names, which must mean the same tables to all of them. */
async function rejectOtherSearchPath(query: Query): Promise<void> {
  const { rows } = await query<{ theirs: string; own: string }>(
    `select theirs, current_schema() as own
     from obj_description(to_regclass($1), 'pg_class') comment, substr(comment, length($2::text) + 1) theirs
     where starts_with(comment, $2::text) and theirs <> all(current_schemas(false)::text[])`,
    [DEFAULT_OFFSETS_TABLE, COMMENT],
  );
  if (rows.length === 0) return;
  const { theirs, own } = rows[0]!;
  throw new ConnectorFailure(
    `The table ${DEFAULT_OFFSETS_TABLE} belongs to the sinks for the schema ${theirs}, but this sink writes to ` +
      `${own}. For a new sink, set "offsets.table" to ${OWN_SCHEMA}.${own}_offsets. If you have renamed the ` +
      `schema, run: COMMENT ON TABLE ${DEFAULT_OFFSETS_TABLE} IS NULL;`,
  );
}

function schemaOf(table: string): string | undefined {
  return table.split('.').at(-2);
}
