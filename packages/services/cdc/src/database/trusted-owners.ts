// Keeps a sink away from the schemas and tables that another role has created in its way.
//
// A role with CREATE on the database can create `_moldau`, or the schema that "$user" in the search path
// names. Its triggers and functions there would run as the sink's user, who can be a superuser.
//
// Invariant: a sink uses such an object only if its owner could run code as the sink's user anyway.

import { ConnectorFailure } from '@moldau/connect/toolkit';
import type { QueryResult, QueryResultRow } from 'pg';
import { OWN_SCHEMA } from './own-schema.ts';

type Query = <Row extends QueryResultRow>(text: string, values?: unknown[]) => Promise<QueryResult<Row>>;

interface OwnedObject {
  readonly name: string;
  readonly owner: string;
  readonly user: string;
  readonly isTrusted: boolean;
}

/**
 * The owner must be a member of the user's role, as a superuser is. The reverse would prove nothing for a
 * user who is a superuser. The database's owner is trusted too, because it can set the default search path.
 *
 * The search path is not yet trusted, so the functions are qualified, and the operators match exactly.
 */
const describeOwner = (owner: string): string => `
  ${owner}::pg_catalog.regrole::pg_catalog.text as owner, pg_catalog.quote_ident(current_user) as user,
  pg_catalog.pg_has_role(${owner}, current_user, 'member') or pg_catalog.pg_has_role(${owner},
    (select datdba from pg_catalog.pg_database where datname = pg_catalog.current_database()), 'member'
  ) as "isTrusted"`;

const OTHER_OFFSETS_TABLE = 'Set "offsets.table" to a table in another schema';

const SCHEMA_QUERY = `select pg_catalog.quote_ident(nspname) as name, ${describeOwner('nspowner')}
  from pg_catalog.pg_namespace where nspname =`;

const TABLE_QUERY = `select oid::regclass::text as name, ${describeOwner('relowner')},
  relnamespace = to_regnamespace($2) as "isInOwnSchema" from pg_class where oid = to_regclass($1)`;

/**
 * Returns whether one of the sink's own tables exists. Also call it after creating one, because another role
 * can have been first.
 *
 * @throws ConnectorFailure if the table is in OWN_SCHEMA, and belongs to another role
 */
export async function ownTableExists(query: Query, quotedTable: string): Promise<boolean> {
  const { rows } = await query<OwnedObject & { isInOwnSchema: boolean | null }>(TABLE_QUERY, [
    quotedTable,
    OWN_SCHEMA,
  ]);
  if (rows[0]?.isInOwnSchema === true) requireTrustedOwner('table', rows[0], OTHER_OFFSETS_TABLE);
  return rows.length > 0;
}

/** @throws ConnectorFailure if OWN_SCHEMA belongs to another role */
export async function checkOwnSchema(query: Query): Promise<void> {
  const { rows } = await query<OwnedObject>(`${SCHEMA_QUERY} $1`, [OWN_SCHEMA]);
  if (rows[0] !== undefined) requireTrustedOwner('schema', rows[0], OTHER_OFFSETS_TABLE);
}

/**
 * Checks the schema that "$user" names in a search path, and returns the path to use. If that schema is
 * missing, the result lacks the entry, because another role could create it at any time.
 *
 * @throws ConnectorFailure if the schema belongs to another role
 */
export async function secureSearchPath(query: Query, searchPath: string): Promise<string> {
  const entries = searchPath.split(',');
  const others = entries.filter((entry) => !/^\s*"?\$user"?\s*$/i.test(entry));
  if (others.length === entries.length) return searchPath;
  const { rows } = await query<OwnedObject>(`${SCHEMA_QUERY} current_user`);
  if (rows[0] === undefined) return others.join(',');
  requireTrustedOwner('schema', rows[0], 'Set "currentSchema" in "connection.url"');
  return searchPath;
}

function requireTrustedOwner(kind: 'schema' | 'table', object: OwnedObject, alternative: string): void {
  const { name, owner, user, isTrusted } = object;
  if (isTrusted) return;
  throw new ConnectorFailure(
    `The ${kind} ${name} belongs to the role ${owner}, which could use it to run code as ${user}. ` +
      `${alternative}. Or, if you trust what that role has put there, run: ` +
      `ALTER ${kind.toUpperCase()} ${name} OWNER TO ${user};`,
  );
}
