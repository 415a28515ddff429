// Finds the configs of a running PostgreSQL sink that a project file may not omit. With their defaults, the
// sink would continue in other tables, or delete rows that it has kept so far.
//
// Invariant: a file that states a value, also the default one, is never rejected here.

type Config = Readonly<Record<string, string>>;

const REPLICA_CONFIGS = ['quote.identifiers', 'delete.enabled', 'truncate.enabled'];
const MAPPING = 'topics.to.tables.mapping';

/** Returns one message for each such config. It has no value of the user, because that can be a secret. */
export function findOmittedConfigs(config: Config, stored: Config): string[] {
  const describe = (key: string, effect: string, kept: string, changed: string): string[] =>
    key in config
      ? []
      : [`without "${key}", the running sink ${effect}. Set it to ${kept}, or to ${changed} for that change`];
  if (config['connector.class'] === 'postgres' && stored[MAPPING])
    return describe(MAPPING, 'would write to other tables', 'the value in "moldau export"', '""');
  if (config['connector.class'] !== 'debezium-postgres') return [];
  const [mode, storedMode] = [config, stored].map((each) => (each['insert.mode'] ?? 'upsert').toLowerCase());
  if (mode !== 'upsert') return [];
  if (storedMode !== 'upsert' && !('insert.mode' in config))
    return describe('insert.mode', 'can delete rows', 'the value in "moldau export"', 'upsert');
  return REPLICA_CONFIGS.filter((key) => stored[key]?.toLowerCase() === 'false').flatMap((key) =>
    describe(
      key,
      key === 'quote.identifiers' ? 'can write to other tables' : 'can delete rows',
      'false',
      'true',
    ),
  );
}
