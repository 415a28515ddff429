// Keeps the meaning of a PostgreSQL sink's config that was stored without a revision, which is format 0.
// Format 1 has the same keys, but other defaults for the short class names:
//
//     sink                           format 0                        format 1
//     postgres                       the topic a.b is a table b      the topic a.b is the table a_b
//                                    in the schema a
//     debezium-postgres, a replica   folds names to lower case,      keeps the case of names,
//                                    skips deletes and truncates     applies deletes and truncates
//
// The step states the former defaults in the config. It cannot name the topics that a pattern selects or a
// transform chooses, so such a `postgres` sink needs "topics.to.tables.mapping" from its operator.
//
// Invariant: a value that the config has is never replaced.

type Config = Readonly<Record<string, string>>;

const REPLICA_DEFAULTS = {
  'delete.enabled': 'false',
  'truncate.enabled': 'false',
  'quote.identifiers': 'false',
};

export function migratePostgresSinkConfig(config: Config): Config {
  if (config['connector.class'] === 'postgres') return withTableNames(config);
  const isReplica =
    config['connector.class'] === 'debezium-postgres' &&
    config['insert.mode']?.toLowerCase() === 'upsert' &&
    config['replica.mode']?.toLowerCase() !== 'false';
  return isReplica ? { ...REPLICA_DEFAULTS, ...config } : config;
}

function withTableNames(config: Config): Config {
  const format = config['table.name.format'] ?? '${topic}';
  const mapping = splitList(config['topics.to.tables.mapping']);
  const added = splitList(config['topics'])
    .filter((topic) => topic.includes('.') && !mapping.some((pair) => pair.startsWith(`${topic}:`)))
    .map((topic) => `${topic}:${format.replaceAll('${topic}', topic)}`);
  if (added.length === 0 || !format.includes('${topic}')) return config;
  return { ...config, 'topics.to.tables.mapping': [...mapping, ...added].join() };
}

function splitList(text = ''): string[] {
  return text.split(',').flatMap((item) => item.trim() || []);
}
