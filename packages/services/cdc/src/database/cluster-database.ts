// Keeps the connectors of the built-in worker out of the database of a Moldau cluster. The worker has the
// broker's address and operating system user, so trust, peer and ident authentication admit both alike.
//
// Invariants:
// - The check asks the database itself, so it covers every host name, socket, proxy and standby.
// - It runs before any other statement of each connection.

import { ConnectorFailure } from '@moldau/connect/toolkit';
import type { BoundedClient } from './bounded-client.ts';

/** Every name is qualified, because the connector's URL can set the search path. */
const FIND_CLUSTER_TABLES = `
select distinct relname from pg_catalog.pg_class
where relname operator(pg_catalog.=) any ('{metadata_snapshot,broker_ids}')`;

let isProtected = false;

/** Enables `checkDatabaseAccess` for this process. */
export function protectClusterDatabases(): void {
  isProtected = true;
}

/** @throws ConnectorFailure if the client has reached a cluster's database without a password */
export async function checkDatabaseAccess(client: BoundedClient): Promise<void> {
  if (!isProtected || client.limiter.wasAskedForPassword) return;
  const { rows } = await client.query(FIND_CLUSTER_TABLES);
  if (rows.length < 2) return;
  throw new ConnectorFailure(
    `The database "${client.database}" has the tables of a Moldau cluster, and PostgreSQL has not asked for ` +
      'a password. The built-in worker cannot use it. Use another database, or require a password in pg_hba.conf.',
  );
}
