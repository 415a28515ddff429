// The `debezium-postgres` sink: the PostgreSQL sink with the configs, defaults and semantics of the Debezium JDBC
// sink connector (https://debezium.io/documentation/reference/stable/connectors/jdbc.html).
//
// Unlike the `postgres` sink, it reads Debezium's change event envelope without a transform.

import { defineSink, RecordError, type SinkRecord } from '../../connector.ts';
import { getField, isPlainObject } from '../../data/schema.ts';
import { choice, flag, list, optional, type SettingsOf, text, whole } from '../../settings/setting.ts';
import { type Change, type ChangeRules, tableFor, toChange } from './changes.ts';
import { UTC } from './column-times.ts';
import { parseConnectionUrl } from './connection-url.ts';
import { PostgresDatabase } from './postgres-database.ts';
import {
  COMMON_SETTINGS,
  openPostgresSink,
  timeZoneSetting,
  urlProblems,
  urlWarnings,
} from './postgres-sink.ts';
import { deleteOffsets } from './postgres-writer.ts';

const DEFAULT_TABLE_NAMING = 'io.debezium.sink.naming.DefaultCollectionNamingStrategy';
const DEFAULT_COLUMN_NAMING = 'io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy';
const TABLE_NAMING = optional(
  choice('how tables are named', [
    DEFAULT_TABLE_NAMING,
    'io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy',
  ]),
);

const SETTINGS = {
  ...COMMON_SETTINGS,
  'connection.username': optional(text('the user')),
  'connection.pool.max_size': whole('maximum number of connections', { default: 32, min: 1 }),
  'connection.pool.timeout': whole('seconds after which an idle connection is closed', {
    default: 1800,
    max: 2_000_000,
  }),
  'insert.mode': choice('the statement that writes a row', ['insert', 'upsert', 'update'], {
    default: 'insert',
  }),
  'delete.enabled': flag('whether delete events and null values delete the row; otherwise they are skipped', {
    default: false,
  }),
  'truncate.enabled': flag('whether truncate events delete all rows; otherwise they are skipped', {
    default: false,
  }),
  'primary.key.mode': choice(
    "the source of the primary key: nothing, the record's topic, partition and offset, its key, or its value",
    ['none', 'kafka', 'record_key', 'record_value'],
    { default: 'none' },
  ),
  'primary.key.fields': optional(
    list('the primary key fields; by default all fields of the key or the value'),
  ),
  'collection.name.format': optional(
    text(
      'the table name; ${topic}, the default, is the topic with _ for dots, and ${source.table} is a field of the event source',
    ),
  ),
  'table.name.format': optional(text('the former name of collection.name.format')),
  'collection.naming.strategy': TABLE_NAMING,
  'table.naming.strategy': TABLE_NAMING,
  'column.naming.strategy': optional(choice('how columns are named', [DEFAULT_COLUMN_NAMING])),
  'schema.evolution': choice('basic: missing tables and columns are created', ['none', 'basic'], {
    default: 'none',
  }),
  'quote.identifiers': flag('false: table and column names are folded to lower case', { default: false }),
  'field.include.list': optional(list('the fields of the value that are written, as field or topic:field')),
  'field.exclude.list': optional(
    list('the fields of the value that are not written, as field or topic:field'),
  ),
  'use.time.zone': timeZoneSetting(
    'the time zone of timestamp columns and of times without a zone; UTC by default',
  ),
  'database.time_zone': timeZoneSetting('the former name of use.time.zone'),
  'batch.size': whole('maximum number of records in one transaction', { default: 500, min: 1 }),
  'flush.max.retries': optional(
    whole('maximum number of retries after a database failure, before the task fails; unlimited by default'),
  ),
  'flush.retry.delay.ms': whole('delay before the first retry', { default: 1000 }),
};

type Settings = SettingsOf<typeof SETTINGS>;

const PLACEHOLDER = /\$\{(?:topic|source\.(\w+))\}/g;

export const debeziumPostgres = defineSink({
  name: 'debezium-postgres',
  knowsOffsets: true,
  doc: 'applies Debezium change events to PostgreSQL tables, exactly once',
  otherNames: ['io.debezium.connector.jdbc.JdbcSinkConnector'],
  settings: SETTINGS,
  withoutEffect: {
    'connection.provider': 'the sink has its own connection pool',
    'connection.pool.min_size': 'connections are opened on demand',
    'connection.pool.acquire_increment': 'connections are opened on demand',
    'connection.restart.on.errors': 'a broken connection is always replaced',
    'use.reduction.buffer': 'one statement always writes only the last change of each row',
    'hibernate.dialect': 'the sink writes to PostgreSQL only',
    'dialect.sqlserver.identity.insert': 'it applies to SQL Server only',
  },
  unsupported: {
    'dialect.postgres.postgis.schema': 'geometry structs are stored as jsonb',
    'hibernate.default_schema': 'add currentSchema to "connection.url"',
  },
  batchSize: (settings) => settings['batch.size'],
  retryPolicy: (settings) => ({
    maxRetries: settings['flush.max.retries'],
    initialBackoffMs: settings['flush.retry.delay.ms'],
  }),
  check(settings) {
    const { 'primary.key.mode': keyMode, 'insert.mode': mode } = settings;
    const problems = [...urlProblems(settings['connection.url'])];
    if (mode !== 'insert' && keyMode === 'none')
      problems.push(`"insert.mode" is ${mode}, which needs a primary key. Set "primary.key.mode".`);
    if (settings['delete.enabled'] && keyMode !== 'record_key')
      problems.push('"delete.enabled" needs "primary.key.mode" to be record_key.');
    if (settings['field.include.list'] !== undefined && settings['field.exclude.list'] !== undefined)
      problems.push('"field.include.list" and "field.exclude.list" are mutually exclusive. Remove one.');
    if (tableFormat(settings).replaceAll(PLACEHOLDER, '').includes('${'))
      problems.push('"collection.name.format" supports only the placeholders ${topic} and ${source.FIELD}.');
    return problems;
  },
  warnings: (settings) => [
    ...urlWarnings(settings['connection.url']),
    ...(keyNames(settings) === undefined && settings['primary.key.fields'] !== undefined
      ? [`"primary.key.fields" has no effect: "primary.key.mode" is ${settings['primary.key.mode']}.`]
      : []),
  ],
  async forgetOffsets({ name, settings }, partitions) {
    const database = await openDatabase(settings);
    try {
      await deleteOffsets(database, settings['offsets.table'], name, partitions);
    } finally {
      await database.close();
    }
  },
  async open({ name, settings, tell }) {
    const rules = changeRules(settings);
    const evolves = settings['schema.evolution'] === 'basic';
    const hint = evolves ? undefined : 'Create it, or set "schema.evolution" to basic.';
    return openPostgresSink(
      {
        connector: name,
        database: await openDatabase(settings),
        offsetsTable: settings['offsets.table'],
        mode: settings['insert.mode'],
        toChange: (record) => eventToChange(record, rules, settings),
        zone: settings['use.time.zone'] ?? settings['database.time_zone'] ?? UTC,
        instants: 'timestamp',
        creationHint: hint,
        evolutionHint: hint,
      },
      tell,
    );
  },
});

function openDatabase(settings: Settings): Promise<PostgresDatabase> {
  return PostgresDatabase.open({
    url: parseConnectionUrl(settings['connection.url']),
    user: settings['connection.username'],
    password: settings['connection.password'],
    maxConnections: settings['connection.pool.max_size'],
    idleTimeoutMs: settings['connection.pool.timeout'] * 1000,
  });
}

function tableFormat(settings: Settings): string {
  return settings['collection.name.format'] ?? settings['table.name.format'] ?? '${topic}';
}

function keyNames(settings: Settings): readonly string[] | undefined {
  return settings['primary.key.mode'].startsWith('record') ? settings['primary.key.fields'] : undefined;
}

function changeRules(settings: Settings): ChangeRules {
  const included = settings['field.include.list'];
  const listed = new Set(included ?? settings['field.exclude.list']);
  return {
    tableName: ({ topic, value }) =>
      tableFormat(settings).replaceAll(PLACEHOLDER, (placeholder, field: string | undefined) => {
        if (field === undefined) return topic.replaceAll('.', '_');
        const source = isPlainObject(value) ? getField(value, 'source') : undefined;
        const name = isPlainObject(source) ? getField(source, field) : undefined;
        if (typeof name === 'string') return name;
        throw new RecordError(`The record has no value for ${placeholder} in "collection.name.format".`);
      }),
    keyMode: settings['primary.key.mode'],
    keyNames: keyNames(settings) ?? [],
    keyNamesConfig: 'primary.key.fields',
    includes: (field, topic) =>
      (listed.has(field) || listed.has(`${topic}:${field}`)) === (included !== undefined),
    deletes: settings['delete.enabled'],
    foldsCase: !settings['quote.identifiers'],
    replacesNull: false,
  };
}

/** Returns undefined for an event that the configuration skips. */
function eventToChange(record: SinkRecord, rules: ChangeRules, settings: Settings): Change | undefined {
  const { value, valueSchema } = record;
  // A tombstone has no source. The delete event before it has already named the table.
  if (value === null)
    return rules.deletes && !tableFormat(settings).includes('${source.')
      ? toChange(record, rules)
      : undefined;
  if (valueSchema?.name?.endsWith('SchemaChangeValue') === true)
    throw new RecordError('The record is a schema change event. Exclude its topic from "topics".');
  if (!isEnvelope(record)) return toChange(record, rules);
  const table = tableFor(record, rules);
  const forTable = { ...rules, tableName: () => table };
  const operation = getField(value as object, 'op');
  if (operation === 't')
    return settings['truncate.enabled']
      ? { table, action: 'truncate', key: new Map(), fields: new Map() }
      : undefined;
  if (operation === 'd') return rules.deletes ? toChange({ ...record, value: null }, forTable) : undefined;
  const after = getField(value as object, 'after');
  if (!isPlainObject(after)) throw new RecordError('The change event has no row in its field "after".');
  const schema = valueSchema?.fields?.find(({ field }) => field === 'after');
  return toChange({ ...record, value: after, valueSchema: schema }, forTable);
}

function isEnvelope({ value, valueSchema }: SinkRecord): boolean {
  if (!isPlainObject(value)) return false;
  if (valueSchema?.name !== undefined) return valueSchema.name.endsWith('Envelope');
  return typeof getField(value, 'op') === 'string' && isPlainObject(getField(value, 'source'));
}
