// Keeps a sink from becoming a replica by default, after it has appended rows. A replica would delete them.
// A project file, a request or a standalone process can all bring such a config.

import { ConnectorFailure } from '@moldau/connect/toolkit';
import type { Query } from '../database/postgres-database.ts';
import type { OffsetsTable } from './offsets-table.ts';
import { quoteTable } from './table-definition.ts';

/**
 * The offsets table must exist.
 *
 * @throws ConnectorFailure if the connector has written records, and none of them as a replica
 */
export async function rejectAppendedRows(
  query: Query,
  { name, connector }: Omit<OffsetsTable, 'logger'>,
): Promise<void> {
  const { rowCount } = await query(
    `select from ${quoteTable(name)} where connector = $1 having max(next) > 0 and count(replica) = 0`,
    [connector],
  );
  if (rowCount === 0) return;
  throw new ConnectorFailure(
    'Without "insert.mode", the sink keeps a replica, and would delete rows that it has appended so far. ' +
      'To continue as before, set "insert.mode" to insert. For a replica, drop or rename its tables, and ' +
      `run "moldau connect reset ${connector}".`,
  );
}
