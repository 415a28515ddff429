// Stores in the database the highest owner epoch that has claimed a replication slot.
//
// A slot has no room for data, and the source's role may create no table. Every role may create a large
// object, however, which also reaches the standbys. A claim is the comment of an empty one:
//
//     moldau.owner moldau_shop 1798893600000
//
// A source without offsets cannot know whether the slot is its own. Each source therefore identifies itself
// with a shared advisory lock on its replication connection, which every role can see in pg_locks.
//
// Invariants:
// - The highest claim counts, so concurrent claims need no lock. A cluster that never took over has none.
// - Only the claims of roles that may replicate count. Any other user could otherwise stop the source.

import { type Connection, quoteLiteral, stateOf } from './connection.ts';

/** A source has the same identity in every restore and snapshot of its cluster. */
export interface SourceIdentity {
  readonly clusterId: string;
  readonly connector: string;
}

const INSUFFICIENT_PRIVILEGE = '42501';

const CLAIMS = `(
select m.oid, lomowner, substring(description from ' ([0-9]{1,16})$')::float8 as epoch
from pg_description join pg_largeobject_metadata m on m.oid = objoid
where classoid = 'pg_largeobject'::regclass and starts_with(description, $1)
  and exists (select from pg_roles r where r.oid = lomowner and (rolsuper or rolreplication)
    or rolname = 'rds_replication' and pg_has_role(lomowner, r.oid, 'member'))) claims`;

/** Returns 0 if the slot has no claim. */
export async function readClaim(connection: Connection, slot: string): Promise<number> {
  const [row] = await connection.query<{ epoch: number | null }>(
    `select max(epoch) as epoch from ${CLAIMS}`,
    [toPrefix(slot)],
  );
  return row!.epoch ?? 0;
}

/** Resolves to false if the server denies large objects. */
export async function addClaim(connection: Connection, slot: string, epoch: number): Promise<boolean> {
  // Without the grant, pg_dump would fail for other users.
  const block = `declare id oid := lo_create(0); begin
    execute format('comment on large object %s is %L', id, ${quoteLiteral(`${toPrefix(slot)}${epoch}`)});
    execute format('grant select on large object %s to public', id); end`;
  await connection.query('begin read write');
  try {
    await connection.query(`do ${quoteLiteral(block)}`);
    await removeClaims(connection, slot, epoch);
    await connection.query('commit');
    return true;
  } catch (error) {
    if (stateOf(error) !== INSUFFICIENT_PRIVILEGE) throw error;
    await connection.query('rollback');
    return false;
  }
}

/** Removes the role's claims below an epoch. */
export async function removeClaims(connection: Connection, slot: string, below = Infinity): Promise<void> {
  const claims = await connection.query<{ oid: number }>(
    `select oid from ${CLAIMS} where epoch < $2 and pg_has_role(lomowner, 'usage')`,
    [toPrefix(slot), below],
  );
  for (const { oid } of claims) await connection.query('select lo_unlink($1)', [oid]);
}

/** Lasts as long as the connection. It has no effect if the server denies advisory locks. */
export async function identifyClient(connection: Connection, identity: SourceIdentity): Promise<void> {
  // A replication connection accepts no parameters.
  const keys = [identity.clusterId, identity.connector].map((text) => `hashtext(${quoteLiteral(text)})`);
  await connection.query(`select pg_try_advisory_lock_shared(${keys.join(', ')})`).catch((error: unknown) => {
    if (stateOf(error) !== INSUFFICIENT_PRIVILEGE) throw error;
  });
}

/** Returns whether the slot's client has called `identifyClient` with this identity. */
export async function hasClient(
  connection: Connection,
  slot: string,
  { clusterId, connector }: SourceIdentity,
): Promise<boolean> {
  const rows = await connection.query(
    `select from pg_replication_slots join pg_locks on pid = active_pid
     where slot_name = $1 and locktype = 'advisory' and classid = hashtext($2)::oid and objid = hashtext($3)::oid`,
    [slot, clusterId, connector],
  );
  return rows.length > 0;
}

/** Ends the stream of the slot's client, if that has the role and the application name of this source. */
export async function evictClient(connection: Connection, slot: string): Promise<void> {
  await connection.query(
    `select pg_terminate_backend(pid, 5000) from pg_replication_slots join pg_stat_activity on pid = active_pid
     where slot_name = $1 and usename = current_user and application_name = current_setting('application_name')`,
    [slot],
  );
}

function toPrefix(slot: string): string {
  return `moldau.owner ${slot} `;
}
