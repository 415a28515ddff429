// Creates and checks the offsets table of the PostgreSQL sinks. By default it has its own schema, because
// tools such as drizzle-kit and Prisma drop or report the tables that they do not know.
//
// Invariant: a connector never starts from zero while its offsets are in a table of an earlier version.

import type { Logger } from '@moldau/client';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { OWN_SCHEMA } from '../database/own-schema.ts';
import { type Query, quoteIdentifier } from '../database/postgres-database.ts';
import { checkOwnSchema, ownTableExists } from '../database/trusted-owners.ts';
import { DEFAULT_OFFSETS_TABLE } from './common-configs.ts';
import { quoteTable, rejectClusterSchema, requirePrivileges, runDdl } from './table-definition.ts';

export interface OffsetsTable {
  /** As the config has it. */
  readonly name: string;
  readonly connector: string;
  readonly logger: Logger;
}

/** The version of the offsets table and of the tables beside it. Its columns and its place show it. */
export const OFFSETS_TABLE_VERSION = 2;
const COLUMNS =
  'connector text, topic text, "partition" int, next bigint not null, history text, replica text, ' +
  'primary key (connector, topic, "partition")';
/** The table's comment is this text and the schema in which its sinks create their tables. */
const COMMENT = 'Offsets of the Moldau sinks for the schema ';

/**
 * Creates the table and its schema if they are missing, and migrates the offsets of an earlier version.
 * @throws ConnectorFailure
 */
export async function prepareOffsetsTable(query: Query, offsets: OffsetsTable): Promise<void> {
  const { name: table } = offsets;
  const quoted = quoteTable(table);
  if (!(await checkLocation(query, table))) {
    await runDdl(query, `create schema ${quoteIdentifier(schemaOf(table)!)}`);
    // Another role can have been first.
    await checkLocation(query, table);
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
  if ((await readVersion(query, table)) < OFFSETS_TABLE_VERSION) await migrate(query, offsets);
}

/**
 * Returns whether the table exists. It creates the table only for the offsets of an earlier version.
 * @throws ConnectorFailure
 */
export async function findOffsetsTable(query: Query, offsets: OffsetsTable): Promise<boolean> {
  if ((await readVersion(query, offsets.name)) < OFFSETS_TABLE_VERSION)
    await prepareOffsetsTable(query, offsets);
  return await ownTableExists(query, quoteTable(offsets.name));
}

/**
 * Checks that the sink could use or create the table. Changes nothing.
 * @throws ConnectorFailure
 */
export async function verifyOffsetsTable(query: Query, table: string): Promise<void> {
  if (!(await checkLocation(query, table))) return;
  await ownTableExists(query, quoteTable(table));
  await requirePrivileges(query, table, ['select', 'insert', 'update'], undefined);
}

/** Version 1 has no column `replica`, and its default table is in the search path. */
async function readVersion(query: Query, table: string): Promise<number> {
  const { rowCount } = await query(
    `select from pg_class c where oid in (to_regclass($1), to_regclass('moldau_offsets'))
       and case when oid = to_regclass($1)
         then not exists (select from pg_attribute where attrelid = c.oid and attname = 'replica')
         else relnamespace is distinct from to_regnamespace($2) end`,
    [quoteTable(table), OWN_SCHEMA],
  );
  return rowCount === 0 ? OFFSETS_TABLE_VERSION : 1;
}

async function migrate(query: Query, { name, connector, logger }: OffsetsTable): Promise<void> {
  const { migrateOffsetsTable } = await import('@moldau/migrations/cdc/offsets-table/from-1');
  const hasChanged = await migrateOffsetsTable({
    query,
    connector,
    quoteTable: (suffix) => quoteTable(name + suffix),
    async createTable(table, definition) {
      if (await ownTableExists(query, table)) return;
      await runDdl(query, `create table ${table} ${definition}`);
      await ownTableExists(query, table);
    },
    toFailure: (message) => new ConnectorFailure(message),
  });
  if (hasChanged)
    logger.info(
      { event: 'sink.offsets_migrated', table: name },
      'migrated the offsets of an earlier release',
    );
}

/** Returns false if the table's schema is missing, and the user may create it. */
async function checkLocation(query: Query, table: string): Promise<boolean> {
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
  if (table === DEFAULT_OFFSETS_TABLE) await rejectOtherSearchPath(query);
  return true;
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
      `${own}. For a new or an upgraded sink, set "offsets.table" to ${OWN_SCHEMA}.${own}_offsets. If you have ` +
      `renamed the schema, run: COMMENT ON TABLE ${DEFAULT_OFFSETS_TABLE} IS NULL;`,
  );
}

function schemaOf(table: string): string | undefined {
  return table.split('.').at(-2);
}
