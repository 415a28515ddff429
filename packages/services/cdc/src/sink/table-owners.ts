// Keeps the owners of a PostgreSQL sink's destinations in its offsets table, in rows without a connector:
//
//     connector   topic         partition   history
//     ''          TABLE         -1          the owner of the table
//     ''          NAME/TOPIC    -2          the owner of the rows of the connector NAME for a topic
//
// Invariant: reading creates and migrates nothing.

import { type Destination, RetriableError } from '@moldau/connect/toolkit';
import {
  type PostgresDatabase,
  type Query,
  rethrowAsConnectorFailure,
} from '../database/postgres-database.ts';
import { ownTableExists } from '../database/trusted-owners.ts';
import { WHERE_PARTITION } from './offset-row.ts';
import { type OffsetsTable, prepareOffsetsTable, verifyOffsetsTable } from './offsets-table.ts';
import { quoteTable, tableExists } from './table-definition.ts';

interface TableOwnersOptions {
  readonly database: Pick<PostgresDatabase, 'use'>;
  readonly offsets: OffsetsTable;
}

/** @param table the name of the topic's table, which has a `$` or a `*` if it depends on the records */
export function findTableDestinations(
  options: TableOwnersOptions,
  topic: string,
  table: string,
): Destination[] {
  const { database, offsets } = options;
  const { connector } = offsets;
  const quoted = quoteTable(offsets.name);
  const use = <T>(work: (query: Query) => Promise<T>): Promise<T> =>
    database.use(work).catch(async (error: unknown) => {
      // Its error names the missing privilege, and the remedy.
      if (error instanceof RetriableError) throw error;
      await database.use((query) => verifyOffsetsTable(query, offsets.name)).catch(rethrowAsConnectorFailure);
      return rethrowAsConnectorFailure(error);
    });
  const select = async (query: Query, where: string, values: readonly unknown[]) =>
    (await ownTableExists(query, quoted))
      ? // The table of the first release has no column `history`.
        (await query<{ history?: string | null }>(`select * from ${quoted} ${where} limit 1`, [...values]))
          .rows[0]
      : undefined;
  const read = async (...id: readonly [string, string, number]): Promise<string | undefined> =>
    (await use((query) => select(query, WHERE_PARTITION, id)))?.history ?? undefined;
  const storeAt = (key: string, kind: number) =>
    ({
      readOwner: () => read('', key, kind),
      replaceOwner: (expected, text) =>
        use(async (query) => {
          await prepareOffsetsTable(query, offsets);
          await query(
            `insert into ${quoted} as t (connector, topic, "partition", next, history) values ('', $1, $2, 0, $3) on conflict (connector, topic, "partition") do update set history = $3 where t.history is not distinct from $4`,
            [key, kind, text, expected ?? null],
          );
        }),
      readHistory: (partition) => read(connector, topic, partition),
    }) satisfies Partial<Destination>;
  const hasOffsets = async (query: Query): Promise<boolean> =>
    (await select(query, 'where connector = $1 and topic = $2', [connector, topic])) !== undefined;
  return [
    {
      ...storeAt(table, -1),
      name: `the table ${table}`,
      remedy: 'Give this cluster its own "connection.url" or table name.',
      ...(!/[$*]/.test(table) && { exists: () => use((query) => tableExists(query, quoteTable(table))) }),
    },
    {
      ...storeAt(`${connector}/${topic}`, -2),
      name: `the offsets of ${topic} for the connector ${connector} in ${offsets.name}`,
      remedy: 'Give this cluster its own "offsets.table" or "connection.url".',
      exists: () => use(hasOffsets),
    },
  ];
}
