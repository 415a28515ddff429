// Converts the configs of stored connectors to format 2.
//
//     format 0    connector-NAME   { properties, revision? }
//     format 1    connector-NAME   { properties, revision?, format: 1 }
//     format 2    the same, but `debezium-postgres` has another default for "insert.mode"
//
// In format 0, a collector can have had its own port and limits, and secrets can be in plain text. The worker
// encrypts those when it stores the result. A PostgreSQL sink without a revision had other defaults.
//
// Invariants:
// - A config that means the same in format 2 stays as it is.
// - No collector gets the events that were meant for another one.
import { migratePostgresSinkConfig } from '../cdc/sink-configs/from-0.ts';
import { stateInsertMode } from '../cdc/sink-configs/from-1.ts';

type Config = Readonly<Record<string, string>>;

interface StoredConnector {
  readonly name: string;
  readonly config: Config;
  readonly revision?: number | undefined;
  readonly format?: number;
}

export interface MigratedConfig {
  readonly config: Config;
  /** Sentences that say what has changed, and what the operator must do. */
  readonly changes: readonly string[];
}

const LIMITS = ['max.rate', 'max.requests', 'max.connections'];
const MAX_BODY_BYTES = 8 * 1024 * 1024;

/**
 * Omits a connector with a Java class name, because a worker of Kafka Connect can still need its record.
 *
 * @param connectors all connectors in an earlier format
 */
export function migrateConfigs(connectors: readonly StoredConnector[]): Map<string, MigratedConfig> {
  const own = connectors.filter(({ config }) => !/^[\w.]*Connector$/.test(config['connector.class'] ?? ''));
  const paths = own.flatMap(({ config, format = 0 }) =>
    format === 0 && isCollector(config) ? findPath(config) : [],
  );
  return new Map(
    own.map(({ name, config, revision, format = 0 }) => {
      if (format > 0 || !isCollector(config))
        return [name, stateDefaults(config, format === 0 && revision === undefined)];
      const isPathTaken = paths.filter((path) => path === findPath(config)).length > 1;
      return [name, migrateCollector(name, config, isPathTaken)];
    }),
  );
}

function stateDefaults(earlier: Config, hasFirstDefaults: boolean): MigratedConfig {
  const config = stateInsertMode(hasFirstDefaults ? migratePostgresSinkConfig(earlier) : earlier);
  const changes = Object.entries(config)
    .filter(([name, value]) => earlier[name] !== value)
    .map(([name, value]) => `"${name}" is now ${value}, its former default. Add it to your project file.`);
  return { config, changes };
}

function isCollector(config: Config): boolean {
  return config['connector.class'] === 'http';
}

function findPath({ path = '/collect' }: Config): string {
  return path;
}

function migrateCollector(name: string, earlier: Config, isPathTaken: boolean): MigratedConfig {
  const { port, host, 'address.header': addressHeader, ...rest } = earlier;
  const config: Record<string, string> = rest;
  const changes: string[] = [];
  if (port)
    changes.push(
      'All collectors now listen on one port, 9070 by default. To keep the address of this one, start the ' +
        `broker or the worker with --collector ${host || '127.0.0.1'}:${port}.`,
    );
  if (port && isPathTaken) {
    config['path'] = `${findPath(earlier).replace(/\/$/, '')}/${name.replaceAll(/[^\w.~-]/g, '_')}`;
    changes.push(`Another collector has the same path, so send the events of this one to ${config['path']}.`);
  }
  if (addressHeader)
    changes.push(
      `"address.header" was removed. Let the proxy set X-Forwarded-For, and name it in --collector-trusted-proxies.`,
    );
  for (const limit of LIMITS) {
    if (config[limit]) changes.push(`"${limit}" was removed. "budget.bytes" now limits each client.`);
    delete config[limit];
  }
  if (Number(config['max.body.bytes']) > MAX_BODY_BYTES) {
    config['max.body.bytes'] = String(MAX_BODY_BYTES);
    changes.push(`"max.body.bytes" was lowered to its maximum, ${MAX_BODY_BYTES}.`);
  }
  const origins = config['cors.origins']?.split(',').map((origin) => origin.trim()) ?? [];
  if (origins.some((origin) => toOrigin(origin) !== origin)) {
    config['cors.origins'] = origins.map(toOrigin).join();
    changes.push(`"cors.origins" was changed to the form that browsers send, ${config['cors.origins']}.`);
  }
  return { config, changes };
}

/** A placeholder, `*` and `null` are no URLs. */
function toOrigin(text: string): string {
  const url = /^https?:\/\/[^$*]+$/i.test(text) ? URL.parse(text) : null;
  return url?.origin ?? text;
}
