// Gives a command the config, the converters and the table formats of a source, without running it.

import { planConnectors, type PlannedSource, trustedAccess } from '@moldau/connect/inspect';
import { ConnectorFailure, type Conversion, type RawConfig } from '@moldau/connect/toolkit';
import type { Clock } from '@moldau/runtime';
import type { KafkaCredentials } from '@moldau/schemas/client/kafka-credentials';
import { CaptureConfig } from '../source/capture-config.ts';
import type { ColumnFilter } from '../source/column-filter.ts';
import { TableFormat } from '../source/events/table-format.ts';
import { SHORT_NAME, type SourceConfigs } from '../source/postgres-source-configs.ts';
import { postgresSource } from '../source/postgres-source.ts';
import type { Table } from '../source/server/catalog.ts';
import { type Connection, Server } from '../source/server/connection.ts';
import type { Catalog } from '../source/server/database.ts';
import type { PublicationState } from '../source/server/publication.ts';
import { createCatalog } from '../source/server/sql-database.ts';

export interface InspectedSource extends Disposable {
  readonly config: CaptureConfig;
  readonly conversion: Conversion;
  readonly server: Server;
  readonly connection: Connection;
  readonly catalog: Catalog;
  readonly publication: PublicationState;
  createFormat(table: Table, filter: ColumnFilter): TableFormat;
}

/** @throws ConfigError, ConnectorFailure or RetriableError */
export async function openInspectedSource(
  raw: RawConfig,
  clock: Clock,
  credentials?: KafkaCredentials,
): Promise<InspectedSource> {
  const planned = await planSource(raw);
  const config = new CaptureConfig(planned.config as SourceConfigs);
  using cleanup = new DisposableStack();
  const server = cleanup.use(new Server(config, undefined));
  const connection = await server.connect();
  const catalog = createCatalog(connection, config);
  const { moneyScale } = await catalog.readServerState();
  const publication = await catalog.inspectPublication();
  const problems = [...publication.problems, ...publication.unmatched.map(({ message }) => message)];
  if (problems.length > 0) throw new ConnectorFailure(problems.join('\n'));
  const conversion = planned.conversion(clock, credentials);
  const options = {
    config,
    formats: { ...config.configs, moneyScale },
    hasStableKeys: config.configs['stable.key.schemas'] !== 'false',
    canResend: () => false,
    hasEvents: () => false,
    onDiscarded: () => {},
  };
  const owned = cleanup.move();
  return {
    config,
    conversion,
    server,
    connection,
    catalog,
    publication,
    createFormat: (table, filter) => new TableFormat(table, { ...options, filter }),
    [Symbol.dispose]: () => owned.dispose(),
  };
}

/** @throws ConfigError or ConnectorFailure */
export async function planSource(raw: RawConfig): Promise<PlannedSource> {
  const [planned] = await planConnectors(
    { cdc: raw },
    { access: trustedAccess(process.env, []), plugins: [postgresSource] },
  );
  if (planned?.kind !== 'source' || planned.definition.name !== SHORT_NAME)
    throw new ConnectorFailure(`"connector.class" must select ${SHORT_NAME}.`);
  return planned;
}
