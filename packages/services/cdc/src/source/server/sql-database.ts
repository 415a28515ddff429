// Implements the source's Database with connections to a PostgreSQL server.

import { isAscii } from 'node:buffer';
import { TextDecoder } from 'node:util';
import type { Clock } from '@moldau/runtime';
import { type DatabaseOptions, quoteIdentifier } from '../../database/postgres-database.ts';
import type { CaptureConfig } from '../capture-config.ts';
import { readAttributes } from './attributes.ts';
import { hasWaitingVerifier, readCatalogVersion } from './catalog-version.ts';
import { describeRelation } from './catalog.ts';
import { type Connection, Server } from './connection.ts';
import { type Catalog, type Database, type Replication, WATERMARK_PREFIX } from './database.ts';
import { includeFuturePartitions, readInclusion } from './outbox-publication.ts';
import { extendWithOutbox, inspectWithOutbox } from './own-outbox.ts';
import { parseLsn } from './pgoutput.ts';
import { ReplicationStream } from './replication-stream.ts';
import { readServerState, readSlot } from './server-state.ts';
import { addClaim, evictClient, hasClient, identifyClient, readClaim } from './slot-claims.ts';
import { SlotCopy } from './slot-copy.ts';
import { SqlRowReader } from './sql-row-reader.ts';
import { readTableDefinitions } from './table-definitions.ts';
import { readTableOrigin } from './table-origin.ts';
import { readPartitionFile } from './truncated-partition.ts';

export function createSqlDatabase(
  config: CaptureConfig,
  { clock, allowedPaths }: { readonly clock: Clock; readonly allowedPaths: DatabaseOptions['allowedPaths'] },
): Database {
  const server = new Server(config, allowedPaths);
  return {
    openCatalog: async () => createCatalog(await server.connect(), config),
    openReader: async (...timeouts) =>
      await SqlRowReader.open(await server.connect(), config.publication, ...timeouts),
    async openReplication(identity) {
      const connection = await server.connect('replication');
      await identifyClient(connection, identity);
      return await openReplication(connection, config, clock);
    },
    copySlot: async () => await SlotCopy.open(await server.connect(), config),
    [Symbol.dispose]: () => server[Symbol.dispose](),
  };
}

export function createCatalog(connection: Connection, config: CaptureConfig): Catalog {
  return {
    readServerState: () => readServerState(connection),
    readSlot: () => readSlot(connection, config.slot),
    readClaim: () => readClaim(connection, config.slot),
    addClaim: (epoch) => addClaim(connection, config.slot, epoch),
    hasClient: (identity) => hasClient(connection, config.slot, identity),
    evictClient: () => evictClient(connection, config.slot),
    readVersion: () => readCatalogVersion(connection),
    hasWaitingVerifier: () => hasWaitingVerifier(connection),
    inspectPublication: () => inspectWithOutbox(connection, config),
    extendPublication: (state) => extendWithOutbox(connection, config, state),
    includeFuturePartitions: (state, oids) => includeFuturePartitions(connection, config, state, oids),
    readInclusion: (oid) => readInclusion(connection, config, oid),
    readAttributes: () => readAttributes(connection),
    readTableDefinitions: (filter, captured) => readTableDefinitions(connection, config, filter, captured),
    describeRelation: (relation, previousKey) => describeRelation(connection, relation, previousKey),
    readTableOrigin: (relation, xid) => readTableOrigin(connection, relation, xid),
    readPartitionFile: (oid, xid) => readPartitionFile(connection, oid, xid),
    readOpenTransactions: () => readOpenTransactions(connection),
    async emitWatermark() {
      const [row] = await connection.query<{ lsn: string }>(
        `select set_config('synchronous_commit', 'local', true),
          pg_logical_emit_message(true, '${WATERMARK_PREFIX}', '')::text as lsn`,
      );
      return parseLsn(row!.lsn);
    },
  };
}

async function openReplication(
  connection: Connection,
  config: CaptureConfig,
  clock: Clock,
): Promise<Replication> {
  const { slot, publication, readsMessages: includesMessages } = config;
  const name = quoteIdentifier(slot);
  const codePage = await skipConversion(connection, publication);
  return {
    async identifySystem() {
      const [row] = await connection.query<{ systemid: string; timeline: unknown; xlogpos: string }>(
        'IDENTIFY_SYSTEM',
      );
      const history = { system: row!.systemid, timeline: Number(row!.timeline) };
      return { history, endLsn: parseLsn(row!.xlogpos) };
    },
    async findSwitchLsn(earlier, current) {
      // The first timeline has no history file.
      if (current === 1) return undefined;
      const [file] = await connection.query<{ content: unknown }>(`TIMELINE_HISTORY ${current}`);
      const lsn = new RegExp(`^${earlier}\\t(\\S+)`, 'm').exec(String(file?.content))?.[1];
      return lsn === undefined ? undefined : parseLsn(lsn);
    },
    async createSlot({ failsOver }) {
      // Without this, the server would finish creating a slot after the source has stopped. Windows lacks it.
      await connection.query('set client_connection_check_interval = 1000').catch(() => {});
      const [row] = await connection.query<{ consistent_point: string; snapshot_name: string }>(
        `CREATE_REPLICATION_SLOT ${name} LOGICAL pgoutput ${failsOver ? "(SNAPSHOT 'export', FAILOVER true)" : 'EXPORT_SNAPSHOT'}`,
      );
      return { lsn: parseLsn(row!.consistent_point), exportedSnapshot: row!.snapshot_name };
    },
    async enableFailover() {
      await connection.query(`ALTER_REPLICATION_SLOT ${name} (FAILOVER true)`);
    },
    async dropSlot() {
      await connection.query(`DROP_REPLICATION_SLOT ${name}`);
    },
    stream: (startLsn) =>
      new ReplicationStream(connection, clock, { slot, publication, includesMessages, startLsn, codePage }),
  };
}

/**
 * A database in SQL_ASCII or WIN1252 accepts any bytes. If the server converted them to UTF-8, one value
 * would end the stream for good. Returns the stream's decoder, unless that is UTF-8.
 */
async function skipConversion(connection: Connection, publication: string): Promise<TextDecoder | undefined> {
  const [row] = await connection.query<{ encoding: string }>('select getdatabaseencoding() as encoding');
  const { encoding } = row!;
  // The driver sends the publication's name as UTF-8.
  const hasCodePage = encoding === 'WIN1252' && isAscii(Buffer.from(publication));
  if (hasCodePage || encoding === 'SQL_ASCII') await connection.query(`set client_encoding = '${encoding}'`);
  return hasCodePage ? new TextDecoder('windows-1252') : undefined;
}

/** The order of the two queries covers a transaction that is being prepared. */
async function readOpenTransactions(connection: Connection): Promise<number[]> {
  const read = (column: string, from: string) =>
    connection.query<{ xid: string }>(
      `select ${column}::text as xid from ${from} = current_database() and ${column} is not null`,
    );
  const active = await read('backend_xid', 'pg_stat_activity where datname');
  const prepared = await read('transaction', 'pg_prepared_xacts where database');
  return [...active, ...prepared].map(({ xid }) => Number(xid));
}
