// Keeps the meaning of a `debezium-postgres` config of format 1. Without "insert.mode", that sink has added a
// row for each change. In format 2, it keeps a replica, and would delete such rows.
//
// Invariant: a value that the config has is never replaced.

type Config = Readonly<Record<string, string>>;

export function stateInsertMode(config: Config): Config {
  return config['connector.class'] === 'debezium-postgres' ? { 'insert.mode': 'insert', ...config } : config;
}
