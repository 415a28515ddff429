// Creates the default outbox: a table that stays empty, and the function through which applications write.
//
//     GRANT EXECUTE ──> send(message) ──> INSERT, DELETE ──> WAL ──> the source
//
// A logical message cannot take its place. Every role can emit one, and the stream does not say which has.
//
// Invariants:
// - A new outbox has no privileges but its owner's, whatever the database's default privileges are.
// - The table enters the publication in the transaction that creates it, so the stream has every event.
// - An outbox that another role has created is read only if that role is trusted, or if the publication's
//   owner has added it.

import { OUTBOX_FUNCTION, OUTBOX_SCHEMA, OUTBOX_TABLE } from '@moldau/client/outbox-message';
import { ConnectorFailure } from '@moldau/connect/toolkit';
import { quoteIdentifier } from '../../database/postgres-database.ts';
import { type CaptureConfig, qualify } from '../capture-config.ts';
import type { Connection } from './connection.ts';
import { extendPublication, inspectPublication, type PublicationState } from './publication.ts';

/**
 * The function deletes by ctid. Any other scan would make the serializable transactions that send events
 * conflict with each other. The key lets a published table have deletes.
 */
const DEFINITION = [
  `CREATE SCHEMA ${OUTBOX_SCHEMA};`,
  `COMMENT ON SCHEMA ${OUTBOX_SCHEMA} IS 'The outbox of Moldau, version 1';`,
  `CREATE TABLE ${OUTBOX_TABLE} (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, message text NOT NULL);`,
  `CREATE FUNCTION ${OUTBOX_FUNCTION}(text) RETURNS void LANGUAGE plpgsql SECURITY DEFINER`,
  'SET search_path = pg_catalog, pg_temp SET enable_seqscan = off SET enable_tidscan = on AS',
  `'DECLARE added tid; BEGIN INSERT INTO ${OUTBOX_TABLE} (message) VALUES ($1) RETURNING ctid INTO added;`,
  `DELETE FROM ${OUTBOX_TABLE} WHERE ctid = added; END';`,
  "DO 'DECLARE grantee text; BEGIN FOR grantee IN",
  "SELECT ''PUBLIC'' UNION SELECT a.grantee::regrole::text FROM pg_default_acl, aclexplode(defaclacl) a",
  'WHERE a.grantee <> 0 AND pg_get_userbyid(a.grantee) <> current_user LOOP EXECUTE',
  `format(''REVOKE ALL ON SCHEMA ${OUTBOX_SCHEMA} FROM %1$s; REVOKE ALL ON ${OUTBOX_TABLE} FROM %1$s;`,
  `REVOKE ALL ON FUNCTION ${OUTBOX_FUNCTION} FROM %1$s'', grantee); END LOOP; END';`,
  `GRANT USAGE ON SCHEMA ${OUTBOX_SCHEMA} TO PUBLIC;`,
].join(' ');

interface OutboxState {
  readonly hasSchema: boolean;
  readonly hasTable: boolean;
  /** An owner of the schema or the table who is not trusted, in the sense of publication.ts. */
  readonly foreignOwner: string | null;
  readonly mayCreate: boolean;
  /** Null if the publication does not exist. */
  readonly ownsPublication: boolean | null;
  /** Another publication FOR ALL TABLES. */
  readonly otherPublication: string | null;
}

const STATE_QUERY = `
select n.oid is not null as "hasSchema", c.oid is not null as "hasTable",
  (select min(owner::regrole::text) from unnest(array[n.nspowner, c.relowner]) owner
    where not pg_has_role(owner, current_user, 'member')
      and not pg_has_role(owner, 'pg_database_owner', 'member')) as "foreignOwner",
  has_database_privilege(current_database(), 'create') as "mayCreate",
  (select pg_has_role(pubowner, 'usage') from pg_publication where pubname = $1) as "ownsPublication",
  (select min(pubname::text) from pg_publication where puballtables and pubname <> $1) as "otherPublication"
from (select) one left join pg_namespace n on n.nspname = $2
  left join pg_class c on c.relnamespace = n.oid and n.nspname || '.' || c.relname = $3`;

/**
 * Like `inspectPublication`, with the problem of an outbox that the source cannot create. Changes nothing.
 *
 * @throws ConnectorFailure if the source would read an outbox that an untrusted role has created
 */
export async function inspectWithOutbox(
  connection: Connection,
  config: CaptureConfig,
): Promise<PublicationState> {
  const publication = await inspectPublication(connection, config);
  if (!config.hasOwnOutbox) return publication;
  const outbox = await readState(connection, config);
  const captured = publication.captured.find((table) => qualify(table) === OUTBOX_TABLE);
  const isUnlisted = captured?.entry === 0 || publication.addable.includes(OUTBOX_TABLE);
  const transfer = `OWNER TO ${quoteIdentifier(config.user)};`;
  if (outbox.foreignOwner !== null && isUnlisted)
    throw new ConnectorFailure(
      `The outbox ${OUTBOX_SCHEMA} belongs to the role ${outbox.foreignOwner}, which could publish any event. ` +
        'Drop that schema. Or, if you trust what that role has put there, run: ' +
        `ALTER SCHEMA ${OUTBOX_SCHEMA} ${transfer} ALTER TABLE ${OUTBOX_TABLE} ${transfer} ` +
        `ALTER FUNCTION ${OUTBOX_FUNCTION} ${transfer}`,
    );
  const problem = outbox.hasTable ? undefined : findObstacle(outbox, publication, config);
  return problem === undefined
    ? publication
    : { ...publication, problems: [...publication.problems, problem] };
}

/** Like `extendPublication`, and creates the outbox if it is missing and the source may. */
export async function extendWithOutbox(
  connection: Connection,
  config: CaptureConfig,
  state: PublicationState,
): Promise<PublicationState> {
  const extended = await extendPublication(connection, config, state);
  if (!config.hasOwnOutbox || extended.captured.some((table) => qualify(table) === OUTBOX_TABLE))
    return extended;
  const outbox = await readState(connection, config);
  if (outbox.hasTable) return extended;
  const problem = findObstacle(outbox, extended, config);
  if (problem !== undefined) return { ...extended, problems: [...new Set([...extended.problems, problem])] };
  // The statements of one query are one transaction.
  await connection.query(toStatements(extended, config));
  const next = await inspectWithOutbox(connection, config);
  return { ...next, problems: [...new Set([...extended.problems, ...next.problems])] };
}

async function readState(connection: Connection, config: CaptureConfig): Promise<OutboxState> {
  const values = [config.publication, OUTBOX_SCHEMA, OUTBOX_TABLE];
  return (await connection.query<OutboxState>(STATE_QUERY, values))[0]!;
}

/** Returns why the source does not create the missing outbox, if it does not. */
function findObstacle(
  outbox: OutboxState,
  publication: PublicationState,
  config: CaptureConfig,
): string | undefined {
  if (outbox.hasSchema)
    return `The schema ${OUTBOX_SCHEMA} lacks the outbox's table. Run: DROP SCHEMA ${OUTBOX_SCHEMA} CASCADE;`;
  const remedy = `As the owner of the database, run: BEGIN; ${toStatements(publication, config)} COMMIT;`;
  // A subscriber stops at the first change of a table that it lacks.
  if (outbox.otherPublication !== null)
    return `The publication ${outbox.otherPublication} would send the outbox's new table to its subscribers, so create the table there first. ${remedy}`;
  const mayPublish =
    publication.hasAllTables || (config.editsPublication && outbox.ownsPublication !== false);
  if (outbox.mayCreate && mayPublish) return undefined;
  return `The database has no outbox, and the source may not create it. ${remedy}`;
}

function toStatements({ exists, hasAllTables }: PublicationState, config: CaptureConfig): string {
  if (hasAllTables) return DEFINITION;
  const name = quoteIdentifier(config.publication);
  const create = `CREATE PUBLICATION ${name} WITH (publish_via_partition_root = ${config.publishesViaRoot}); `;
  return `${DEFINITION} ${exists ? '' : create}ALTER PUBLICATION ${name} ADD TABLE ${OUTBOX_TABLE};`;
}
