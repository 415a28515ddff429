/**
 * @moldau/cdc: the PostgreSQL connectors for @moldau/connect. The source captures changes as Debezium does,
 *   and the sinks write records or change events to tables.
 *
 *     await using running = await startConnectors({ kafka, connectors, plugins: cdcConnectors });
 */

import type { ConnectorDefinition } from '@moldau/connect/toolkit';
import { debeziumPostgres } from './sink/debezium-postgres.ts';
import { postgres } from './sink/postgres.ts';
import { postgresSource } from './source/postgres-source.ts';

/** The PostgreSQL source and sinks, for the `plugins` of `startConnectors()` or `startConnectWorker()`. */
export const cdcConnectors: readonly ConnectorDefinition[] = [postgres, debeziumPostgres, postgresSource];
