// The `debezium-postgres` sink: the PostgreSQL sink with the configs, defaults and semantics of the Debezium
// JDBC sink connector (https://debezium.io/documentation/reference/stable/connectors/jdbc.html).
//
// Unlike the `postgres` sink, it reads Debezium's change event envelope without a transform. Under its short
// name, its defaults are those of a replica instead.

import {
  ChangeEvent,
  isEnvelope,
  readUniqueColumns,
  TYPES_HEADER,
  UNIQUE_HEADER,
} from '@moldau/change-events';
import {
  type AllowedPaths,
  boolean,
  ConnectorFailure,
  defineSink,
  important,
  integer,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  type RawConfig,
  RecordError,
  type SinkRecord,
} from '@moldau/connect/toolkit';
import { SchemaCache } from '@moldau/schemas/codec/schema-cache';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import { rejectAppendedRows } from './appended-rows.ts';
import { type Change, type ReplicaEvent, type ChangeRules, foldCase, tableFor, toChange } from './changes.ts';
import { UTC } from './column-values.ts';
import { COMMON_CONFIG_DEF, timeZoneConfig } from './common-configs.ts';
import { parseConnectionUrl, urlWarnings, validateUrl } from '../database/connection-url.ts';
import { resetStoredOffsets } from './offset-row.ts';
import { PostgresDatabase, rethrowAsConnectorFailure } from '../database/postgres-database.ts';
import { openPostgresSink } from './postgres-sink.ts';
import { UnsentColumns } from './replica/unsent-columns.ts';

const DEFAULT_TABLE_NAMING = 'io.debezium.sink.naming.DefaultCollectionNamingStrategy';
const DEFAULT_COLUMN_NAMING = 'io.debezium.connector.jdbc.naming.DefaultColumnNamingStrategy';
const TABLE_NAMING = optional(
  oneOf('how tables are named', [
    DEFAULT_TABLE_NAMING,
    'io.debezium.connector.jdbc.naming.DefaultTableNamingStrategy',
  ]),
);

const CONFIG_DEF = {
  ...COMMON_CONFIG_DEF,
  'connection.username': important(optional(nonEmptyString('the user'))),
  'connection.pool.max_size': integer('maximum number of connections', { default: 32, min: 1 }),
  'connection.pool.timeout': integer('seconds after which an idle connection is closed', {
    default: 1800,
    max: 2_000_000,
  }),
  'insert.mode': optional(
    oneOf(
      'the statement that writes a row. Default: `upsert` if connector.class is debezium-postgres, and ' +
        '`insert` with the class name of Debezium, with replica.mode=false, or if primary.key.mode is `none` or `kafka`',
      ['insert', 'upsert', 'update'],
    ),
  ),
  'delete.enabled': boolean(
    'whether delete events and null values delete the row; otherwise they are skipped',
    {
      default: false,
    },
  ),
  'truncate.enabled': boolean('whether truncate events delete all rows; otherwise they are skipped', {
    default: false,
  }),
  'primary.key.mode': oneOf(
    "the source of the primary key: `none`, `kafka` (the record's topic, partition and offset), " +
      '`record_key` or `record_value`',
    ['none', 'kafka', 'record_key', 'record_value'],
    { default: 'none' },
  ),
  'primary.key.fields': optional(
    list('the primary key fields; by default all fields of the key or the value'),
  ),
  'collection.name.format': optional(
    nonEmptyString(
      'the table name; ${topic}, the default, is the topic with _ for dots, and ${source.table} is a field of the event source',
    ),
  ),
  'table.name.format': optional(nonEmptyString('the former name of collection.name.format')),
  'collection.naming.strategy': TABLE_NAMING,
  'table.naming.strategy': TABLE_NAMING,
  'column.naming.strategy': optional(oneOf('how columns are named', [DEFAULT_COLUMN_NAMING])),
  'schema.evolution': oneOf(
    'with `basic`, the sink creates missing tables and columns, and widens a column as its source has. ' +
      'With `full`, it also renames, retypes and ' +
      'drops the columns and constraints of a replica, which every writer of the topic can then cause',
    ['none', 'basic', 'full'],
    {
      default: 'none',
    },
  ),
  'replica.mode': boolean(
    'whether the tables are replicas, whose foreign keys and triggers the sink disables for its own ' +
      'writes. Default if connector.class is debezium-postgres and insert.mode is upsert: true, and then primary.key.mode ' +
      'defaults to record_key, and delete.enabled, truncate.enabled and quote.identifiers to true',
    { default: false },
  ),
  'quote.identifiers': boolean('with `false`, table and column names are folded to lower case', {
    default: false,
  }),
  'field.include.list': optional(list('the fields of the value that are written, as field or topic:field')),
  'field.exclude.list': optional(
    list('the fields of the value that are not written, as field or topic:field'),
  ),
  'use.time.zone': timeZoneConfig(
    'the time zone of timestamp columns and of times without a zone; UTC by default',
  ),
  'database.time_zone': timeZoneConfig('the former name of use.time.zone'),
  'batch.size': integer('maximum number of records in one write. Default for a replica: 5000', {
    default: 500,
    min: 1,
  }),
  'flush.max.retries': optional(
    integer(
      'maximum number of retries after a database failure, before the task fails; unlimited by default',
    ),
  ),
  'flush.retry.delay.ms': integer('delay before the first retry', { default: 1000 }),
};

type DebeziumConfig = ParsedConfig<typeof CONFIG_DEF>;

const PLACEHOLDER = /\$\{(?:topic|source\.(\w+))\}/g;
const NAMING_HINT = 'To use the name of the source table, set "collection.name.format" to ${source.table}.';
const MAX_CACHED_HEADERS = 1000;
/** Equal headers share one function, by which event-form.ts compares them. */
const uniqueReaders = new SchemaCache<ReplicaEvent['readUnique']>(MAX_CACHED_HEADERS);

export const debeziumPostgres = defineSink({
  name: 'debezium-postgres',
  storesOffsets: true,
  doc: 'applies Debezium change events to PostgreSQL tables, exactly once',
  aliases: ['io.debezium.connector.jdbc.JdbcSinkConnector'],
  configDef: CONFIG_DEF,
  defaults: replicaDefaults,
  ignoredConfigs: {
    'connection.provider': 'the sink has its own connection pool',
    'connection.pool.min_size': 'connections are opened on demand',
    'connection.pool.acquire_increment': 'connections are opened on demand',
    'connection.restart.on.errors': 'a broken connection is always replaced',
    'use.reduction.buffer': 'the sink always collapses changes to the same row within a statement',
    'hibernate.dialect': 'the sink writes to PostgreSQL only',
    'dialect.sqlserver.identity.insert': 'it applies to SQL Server only',
  },
  unsupported: {
    'dialect.postgres.postgis.schema': 'PostGIS is not supported',
    'hibernate.default_schema': 'add currentSchema to "connection.url"',
  },
  writesEvents: () => false,
  batchSize: (config) => config['batch.size'],
  retryPolicy: (config) => ({
    maxRetries: config['flush.max.retries'],
    initialBackoff: config['flush.retry.delay.ms'],
  }),
  check(config) {
    const { 'primary.key.mode': keyMode, 'insert.mode': mode = 'upsert' } = config;
    const errors = [...validateUrl(config['connection.url'])];
    if (mode !== 'insert' && keyMode === 'none')
      errors.push(`"insert.mode" is ${mode}, which needs a primary key. Set "primary.key.mode".`);
    if (config['delete.enabled'] && keyMode !== 'record_key')
      errors.push('"delete.enabled" needs "primary.key.mode" to be record_key.');
    if (config['schema.evolution'] === 'full' && !config['replica.mode'])
      errors.push('"schema.evolution" is full, which needs "replica.mode".');
    if (config['field.include.list'] !== undefined && config['field.exclude.list'] !== undefined)
      errors.push('"field.include.list" and "field.exclude.list" are mutually exclusive. Remove one.');
    if (tableFormat(config).replaceAll(PLACEHOLDER, '').includes('${'))
      errors.push('"collection.name.format" supports only the placeholders ${topic} and ${source.FIELD}.');
    return errors;
  },
  warnings: (config) => [
    ...urlWarnings(config['connection.url']),
    ...(keyNames(config) === undefined && config['primary.key.fields'] !== undefined
      ? [`"primary.key.fields" has no effect: "primary.key.mode" is ${config['primary.key.mode']}.`]
      : []),
  ],
  async resetOffsets({ name, config, allowedPaths, logger }, partitions, getOwnership) {
    const database = await openDatabase(config, allowedPaths);
    try {
      const offsets = { name: config['offsets.table'], connector: name, logger };
      await resetStoredOffsets(database, offsets, { partitions, getOwnership });
    } finally {
      await database.close();
    }
  },
  supportsDryRun: true,
  async open({ name, config, logger, dryRun, allowedPaths, clock, countPartitions, routeTopic }) {
    const rules = changeRules(config);
    const followsSource = config['schema.evolution'] === 'full';
    const evolves = config['schema.evolution'] !== 'none';
    const hint = evolves
      ? undefined
      : `Create it, or set "schema.evolution" to ${config['replica.mode'] ? 'full' : 'basic'}.`;
    const database = await openDatabase(config, allowedPaths);
    const sink = await openPostgresSink(
      {
        connector: name,
        database,
        offsetsTable: config['offsets.table'],
        mode: config['insert.mode'] ?? 'upsert',
        deletes: rules.deletes,
        isReplica: config['replica.mode'],
        altersTypes: evolves,
        followsSource,
        describeTable: (topic) =>
          foldCase(tableFormat(config), rules).replaceAll(PLACEHOLDER, (_, field: string | undefined) =>
            field === undefined ? foldCase(topic.replaceAll('.', '_'), rules) : `\${${field} of ${topic}}`,
          ),
        toChange: (record) => eventToChange(record, rules, config),
        findKeylessTable:
          config['replica.mode'] && rules.keyMode === 'record_key'
            ? (record) => findTable(record, rules)
            : undefined,
        async checkTruncate({ topic, originalTopic = topic }) {
          if ((await countPartitions(originalTopic)) > 1)
            throw new ConnectorFailure(
              `The topic ${originalTopic} has several partitions, so its truncate event could delete later rows and keep earlier ones. Use a topic with one partition, or set "truncate.enabled" to false and remove the rows yourself.`,
            );
        },
        zone: config['use.time.zone'] ?? config['database.time_zone'] ?? UTC,
        instants: 'timestamp',
        creationHint: hint && tableFormat(config) === '${topic}' ? `${hint} ${NAMING_HINT}` : hint,
        evolutionHint: hint,
        unsentColumns: followsSource
          ? undefined
          : new UnsentColumns({
              connector: name,
              offsetsTable: config['offsets.table'],
              includes: rules.includes,
            }),
      },
      { logger, dryRun, clock, countPartitions, routeTopic },
    );
    let mayWrite = config['insert.mode'] !== undefined;
    return {
      ...sink,
      async openPartition(...args) {
        const writer = await sink.openPartition(...args);
        if (mayWrite) return writer;
        await database
          .use((query) => rejectAppendedRows(query, { name: config['offsets.table'], connector: name }))
          .catch(rethrowAsConnectorFailure);
        mayWrite = true;
        return writer;
      },
    };
  },
});

/**
 * With Debezium's defaults, a replica would keep deleted rows, and create `user` beside its table "User".
 * "insert.mode" stays undefined where it defaults to upsert, because that default needs a check.
 */
function replicaDefaults(raw: RawConfig): Record<string, string> {
  const isSetTo = (name: string, value: string): boolean => String(raw[name]).toLowerCase() === value;
  const upserts =
    raw['insert.mode'] === undefined
      ? !isSetTo('primary.key.mode', 'none') && !isSetTo('primary.key.mode', 'kafka')
      : isSetTo('insert.mode', 'upsert');
  if (raw['connector.class'] !== 'debezium-postgres' || !upserts || isSetTo('replica.mode', 'false'))
    return { 'insert.mode': 'insert' };
  const hasRecordKey = raw['primary.key.mode'] === undefined || isSetTo('primary.key.mode', 'record_key');
  const deletes = String(hasRecordKey && !isSetTo('delete.enabled', 'false'));
  return {
    'replica.mode': 'true',
    'primary.key.mode': 'record_key',
    'delete.enabled': deletes,
    'truncate.enabled': deletes,
    'quote.identifiers': 'true',
    'batch.size': '5000',
  };
}

function openDatabase(config: DebeziumConfig, allowedPaths: AllowedPaths): Promise<PostgresDatabase> {
  return PostgresDatabase.open({
    allowedPaths,
    url: parseConnectionUrl(config['connection.url']),
    user: config['connection.username'],
    password: config['connection.password'],
    // A round keeps one connection, and needs another to open a partition.
    maxConnections: Math.max(config['connection.pool.max_size'], config['replica.mode'] ? 2 : 1),
    idleTimeoutMs: config['connection.pool.timeout'] * 1000,
  });
}

function tableFormat(config: DebeziumConfig): string {
  return config['collection.name.format'] ?? config['table.name.format'] ?? '${topic}';
}

function findTable(record: SinkRecord, rules: ChangeRules): string {
  try {
    return tableFor(record, rules);
  } catch {
    return record.topic;
  }
}

function keyNames(config: DebeziumConfig): readonly string[] | undefined {
  return config['primary.key.mode'].startsWith('record') ? config['primary.key.fields'] : undefined;
}

function changeRules(config: DebeziumConfig): ChangeRules {
  const included = config['field.include.list'];
  const listed = new Set(included ?? config['field.exclude.list']);
  return {
    tableName: ({ topic, value }) =>
      tableFormat(config).replaceAll(PLACEHOLDER, (placeholder, field: string | undefined) => {
        if (field === undefined) return topic.replaceAll('.', '_');
        const source = isPlainObject(value) ? getField(value, 'source') : undefined;
        const name = isPlainObject(source) ? getField(source, field) : undefined;
        if (typeof name === 'string') return name;
        throw new RecordError(`The record has no value for ${placeholder} in "collection.name.format".`);
      }),
    keyMode: config['primary.key.mode'],
    keyNames: keyNames(config) ?? [],
    keyNamesConfig: 'primary.key.fields',
    includes: (field, topic) =>
      (listed.size > 0 && (listed.has(field) || listed.has(`${topic}:${field}`))) ===
      (included !== undefined),
    deletes: config['delete.enabled'],
    overwrites: config['insert.mode'] !== 'insert',
    foldsCase: !config['quote.identifiers'],
    replacesNull: false,
  };
}

/**
 * Converts a Debezium change event to a row change. Returns undefined for an event that the configuration
 * skips.
 */
function eventToChange(record: SinkRecord, rules: ChangeRules, config: DebeziumConfig): Change | undefined {
  const { value, valueSchema, deleteEvent } = record;
  const restored = deleteEvent && { ...record, value: deleteEvent.value, valueSchema: deleteEvent.schema };
  if (value === null && restored !== undefined && isEnvelope(restored.value))
    return eventToChange(restored, rules, config);
  // Skip a tombstone if the table name depends on the `source` field, which a tombstone lacks. The preceding
  // delete event has already deleted the row.
  if (value === null)
    return rules.deletes && !tableFormat(config).includes('${source.') ? toChange(record, rules) : undefined;
  if (valueSchema?.name?.endsWith('SchemaChangeValue') === true)
    throw new RecordError('The record is a schema change event. Exclude its topic from "topics".');
  if (!isEnvelope(value)) return toChange(record, rules);
  const table = tableFor(record, rules);
  const tableRules = { ...rules, tableName: () => table };
  const event = new ChangeEvent({ schema: valueSchema, value }, record.headers);
  if (event.op === 't')
    return config['truncate.enabled']
      ? { table, action: 'truncate', key: new Map(), fields: new Map() }
      : undefined;
  if (event.op === 'd' && !rules.deletes) return undefined;
  const row = { ...record, value: event.after ?? null, valueSchema: event.rowSchema };
  const change = toChange(row, tableRules, event.op);
  const isReplica = config['replica.mode'] && rules.keyMode === 'record_key';
  return isReplica ? { ...change, event: describeEvent(event, record, change, rules) } : change;
}

/** Returns undefined unless the event is from PostgreSQL, and has the types of its fields. */
function describeEvent(
  { op, source, after, rowSchema, position }: ChangeEvent,
  { valueSchema, headers, topic }: SinkRecord,
  { key }: Change,
  rules: ChangeRules,
): ReplicaEvent | undefined {
  if (position === undefined || (valueSchema === undefined && !headers.has(TYPES_HEADER))) return undefined;
  return {
    source: [source.name, source.schema, source.table].map(String).join('.'),
    position,
    columns: (rowSchema?.fields?.map(({ field }) => field) ?? Object.keys(after ?? {}))
      .filter((name) => rules.includes(name, topic) || key.has(foldCase(name, rules)))
      .map((name) => foldCase(name, rules)),
    isCopy: op === 'r',
    readUnique: uniqueReaders.get(`${rules.foldsCase} ${headers.text(UNIQUE_HEADER)}`, () =>
      toGetter(readUniqueColumns({ headers })?.map((names) => names.map((name) => foldCase(name, rules)))),
    ),
  };
}

/** A closure within `describeEvent` would keep its record in memory. */
function toGetter<T>(value: T): () => T {
  return () => value;
}
