// The `postgres` sink: writes each record as a row, exactly once. Its configs and their semantics are those
// of the Confluent and Aiven JDBC sink connectors.

import {
  type AllowedPaths,
  boolean,
  defineSink,
  important,
  integer,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  RETRY_CONFIG_DEF,
  retryPolicy,
  type SinkRecord,
} from '@moldau/connect/toolkit';
import { fromBigInt, isNumeric, toBigInt } from '@moldau/schemas/data/exact-number';
import { getTemporalType } from '@moldau/schemas/data/logical-type';
import { type Data, TIMESTAMP } from '@moldau/schemas/data/schema';
import { type ChangeRules, foldCase, tableFor, toChange } from './changes.ts';
import { UTC } from './column-values.ts';
import { COMMON_CONFIG_DEF, timeZoneConfig } from './common-configs.ts';
import { parseConnectionUrl, urlWarnings, validateUrl } from '../database/connection-url.ts';
import { resetStoredOffsets } from './offset-row.ts';
import { PostgresDatabase } from '../database/postgres-database.ts';
import { openPostgresSink } from './postgres-sink.ts';

const CONFIG_DEF = {
  ...COMMON_CONFIG_DEF,
  'connection.user': important(optional(nonEmptyString('the user'))),
  'dialect.name': optional(
    oneOf('the SQL dialect', ['PostgreSqlDatabaseDialect'], {
      aliases: { 'io.confluent.connect.jdbc.dialect.PostgreSqlDatabaseDialect': 'PostgreSqlDatabaseDialect' },
    }),
  ),
  'insert.mode': oneOf('the statement that writes a row', ['insert', 'upsert', 'update'], {
    default: 'insert',
    aliases: { multi: 'insert', MULTI: 'insert' },
  }),
  'delete.enabled': boolean('whether a null value deletes the row; needs pk.mode=record_key', {
    default: false,
  }),
  'pk.mode': oneOf(
    "the source of the primary key: `none`, `kafka` (the record's topic, partition and offset), " +
      '`record_key` or `record_value`',
    ['none', 'kafka', 'record_key', 'record_value'],
    { default: 'none' },
  ),
  'pk.fields': optional(list('the primary key fields; by default all fields of the key or the value')),
  'table.name.format': nonEmptyString(
    'the table name; ${topic} is replaced by the topic, with _ for dots unless connector.class is a Java class name',
    { default: '${topic}' },
  ),
  'table.name.normalize': boolean(
    'whether characters other than letters, digits and _ become _ in table names',
    {
      default: false,
    },
  ),
  'topics.to.tables.mapping': optional(list('the table name for individual topics, as topic:table pairs')),
  'quote.sql.identifiers': oneOf(
    'with `never`, table and column names are folded to lower case',
    ['always', 'never'],
    {
      default: 'always',
    },
  ),
  'sql.quote.identifiers': boolean(
    "Aiven's config. Setting it to `false` is equivalent to quote.sql.identifiers=never",
    {
      default: true,
    },
  ),
  'fields.whitelist': optional(list('the fields of the value that are written; by default all')),
  'replace.null.with.default': boolean("whether null is replaced by the default of the field's schema", {
    default: true,
  }),
  'string.output.value.column.name': optional(
    nonEmptyString(
      "the column for a value that is a string. Default with Confluent's class name: record_value",
    ),
  ),
  'db.timezone': timeZoneConfig(
    'the time zone of timestamp columns and of times without a zone; UTC by default',
  ),
  'date.timezone': oneOf(
    'accepted for compatibility. The sink never applies a time zone to a date',
    ['UTC', 'DB_TIMEZONE'],
    {
      default: 'UTC',
    },
  ),
  'date.calendar.system': oneOf('the calendar of dates before 1582', ['PROLEPTIC_GREGORIAN'], {
    default: 'PROLEPTIC_GREGORIAN',
  }),
  'timestamp.fields.list': optional(list('fields without a logical type that hold timestamps')),
  'timestamp.precision.mode': oneOf(
    'the unit of the numbers in timestamp.fields.list, counted from the Unix epoch',
    ['seconds', 'milliseconds', 'microseconds', 'nanoseconds'],
    { default: 'microseconds' },
  ),
  'auto.create': important(boolean('whether a missing table is created', { default: false })),
  'auto.evolve': boolean('whether missing columns are added', { default: false }),
  'timestamp.column.type': oneOf(
    'the type of the columns that the sink creates for timestamps. Default if connector.class is a ' +
      'Java class name: timestamp',
    ['timestamptz', 'timestamp'],
    { default: 'timestamptz' },
  ),
  'batch.size': integer('maximum number of records in one transaction', { default: 3000, min: 1 }),
  ...RETRY_CONFIG_DEF,
};

type PostgresConfig = ParsedConfig<typeof CONFIG_DEF>;

export const postgres = defineSink({
  name: 'postgres',
  storesOffsets: true,
  doc: 'writes each record as a row of a PostgreSQL table, exactly once',
  aliases: ['io.aiven.connect.jdbc.JdbcSinkConnector', 'io.confluent.connect.jdbc.JdbcSinkConnector'],
  configDef: CONFIG_DEF,
  defaults: (raw) =>
    raw['connector.class'] === 'postgres'
      ? {}
      : { 'timestamp.column.type': 'timestamp', 'string.output.value.column.name': 'record_value' },
  ignoredConfigs: {
    'connection.attempts': 'max.retries also limits connection attempts',
    'connection.backoff.ms': 'retry.backoff.ms also applies to connection attempts',
    'table.types': 'the sink writes to tables, partitioned tables and updatable views',
    'mssql.use.merge.holdlock': 'it applies to SQL Server only',
  },
  unsupported: {
    'jdbc.credentials.provider.': 'Java classes cannot be loaded. Use a config provider for the password',
    'connection.ssl': 'put the ssl parameters into "connection.url"',
    'trim.sensitive.log': 'error messages can contain field values',
  },
  writesEvents: (config) =>
    config['pk.mode'] === 'kafka' || (config['insert.mode'] === 'insert' && !config['delete.enabled']),
  batchSize: (config) => config['batch.size'],
  retryPolicy,
  check(config) {
    const { 'pk.mode': keyMode, 'pk.fields': keyNames = [], 'insert.mode': mode } = config;
    const errors = [...validateUrl(config['connection.url'])];
    if (mode !== 'insert' && keyMode === 'none')
      errors.push(`"insert.mode" is ${mode}, which needs a primary key. Set "pk.mode".`);
    if (config['delete.enabled'] && keyMode !== 'record_key')
      errors.push('"delete.enabled" needs "pk.mode" to be record_key.');
    if (keyMode === 'kafka' && keyNames.length !== 0 && keyNames.length !== 3)
      errors.push('"pk.fields" must name three columns if "pk.mode" is kafka: topic, partition and offset.');
    if (config['topics.to.tables.mapping']?.some((item) => !/^[^:]+:[^:]+$/.test(item)) === true)
      errors.push('"topics.to.tables.mapping" must be a list of pairs such as clicks:shop_clicks.');
    if (config['date.timezone'] === 'DB_TIMEZONE' && config['db.timezone'] !== undefined)
      errors.push(
        '"date.timezone" is DB_TIMEZONE, which can move a date to the previous day. Set it to UTC.',
      );
    return errors;
  },
  warnings: (config) => [
    ...urlWarnings(config['connection.url']),
    ...(config['pk.mode'] === 'none' && config['pk.fields'] !== undefined
      ? ['"pk.fields" has no effect: "pk.mode" is none.']
      : []),
  ],
  async resetOffsets({ name, config, allowedPaths, logger }, partitions, getOwnership) {
    const database = await openDatabase(config, allowedPaths);
    try {
      const offsets = { name: offsetsTable(config), connector: name, logger };
      await resetStoredOffsets(database, offsets, { partitions, getOwnership });
    } finally {
      await database.close();
    }
  },
  supportsDryRun: true,
  async open({ name, config, logger, dryRun, allowedPaths, clock, countPartitions, routeTopic }) {
    const rules = changeRules(config);
    return openPostgresSink(
      {
        connector: name,
        database: await openDatabase(config, allowedPaths),
        offsetsTable: offsetsTable(config),
        mode: config['insert.mode'],
        deletes: rules.deletes,
        isReplica: false,
        altersTypes: false,
        followsSource: false,
        toChange: (record) => toChange(record, rules),
        describeTable: (topic) => foldCase(rules.tableName({ topic } as SinkRecord), rules),
        tableOf: (topic) => tableFor({ topic } as SinkRecord, rules),
        zone: config['db.timezone'] ?? UTC,
        instants: config['timestamp.column.type'],
        creationHint: config['auto.create'] ? undefined : 'Create it, or set "auto.create" to true.',
        evolutionHint: config['auto.evolve']
          ? undefined
          : 'Add it, set "auto.evolve" to true, or select fields with "fields.whitelist".',
      },
      { logger, dryRun, clock, countPartitions, routeTopic },
    );
  },
});

function openDatabase(config: PostgresConfig, allowedPaths: AllowedPaths): Promise<PostgresDatabase> {
  return PostgresDatabase.open({
    allowedPaths,
    url: parseConnectionUrl(config['connection.url']),
    user: config['connection.user'],
    password: config['connection.password'],
  });
}

function foldsCase(config: PostgresConfig): boolean {
  return config['quote.sql.identifiers'] === 'never' || !config['sql.quote.identifiers'];
}

function offsetsTable(config: PostgresConfig): string {
  return foldCase(config['offsets.table'], { foldsCase: foldsCase(config) });
}

function changeRules(config: PostgresConfig): ChangeRules {
  const tables = new Map(
    config['topics.to.tables.mapping']?.map((item) => item.split(':') as [string, string]),
  );
  const included = config['fields.whitelist'] === undefined ? undefined : new Set(config['fields.whitelist']);
  const timestamps = new Set(config['timestamp.fields.list']);
  // The JDBC sinks keep a topic's dots, so they write shop.clicks to the table clicks in the schema shop.
  const keepsDots = (config as Record<string, unknown>)['connector.class'] !== 'postgres';
  return {
    tableName({ topic }) {
      const name = keepsDots ? topic : topic.replaceAll('.', '_');
      const table = tables.get(topic) ?? config['table.name.format'].replaceAll('${topic}', () => name);
      return config['table.name.normalize'] ? table.replaceAll(/\W/g, '_') : table;
    },
    keyMode: config['pk.mode'],
    keyNames: config['pk.fields'] ?? [],
    keyNamesConfig: 'pk.fields',
    includes: (field) => included?.has(field) ?? true,
    deletes: config['delete.enabled'],
    overwrites: config['insert.mode'] !== 'insert',
    foldsCase: foldsCase(config),
    replacesNull: config['replace.null.with.default'],
    retype: (field, data) =>
      timestamps.has(field) ? asTimestamp(data, config['timestamp.precision.mode']) : data,
    stringColumn: config['string.output.value.column.name'],
  };
}

const TIMESTAMP_NAMES = {
  seconds: TIMESTAMP,
  milliseconds: TIMESTAMP,
  microseconds: 'avro.timestamp-micros',
  nanoseconds: 'avro.timestamp-nanos',
};

/**
 * Gives a field that is listed in `timestamp.fields.list` a timestamp schema, unless it already has a
 * temporal type.
 *
 * @throws DataError
 */
function asTimestamp(data: Data, unit: keyof typeof TIMESTAMP_NAMES): Data {
  const { schema, value } = data;
  if (getTemporalType(schema) !== undefined) return data;
  if (typeof value === 'string' && !/^-?\d{1,19}$/.test(value)) {
    const name = /:.*[Z+-]/.test(value) ? 'ZonedTimestamp' : 'IsoTimestamp';
    return { schema: { type: 'string', name: `io.debezium.time.${name}` }, value: value.replace(' ', 'T') };
  }
  const epochValue = typeof value === 'string' ? BigInt(value) : value;
  return {
    schema: { type: 'int64', name: TIMESTAMP_NAMES[unit] },
    value: isNumeric(epochValue)
      ? fromBigInt(toBigInt(epochValue) * (unit === 'seconds' ? 1000n : 1n))
      : epochValue,
  };
}
