// The `postgres` sink: writes each record as a row, exactly once. Its configs and their semantics are those of
// the Confluent and Aiven JDBC sink connectors.

import { defineSink } from '../../connector.ts';
import { fromBigInt, isNumeric, toBigInt } from '../../data/exact-number.ts';
import { temporalTypeOf } from '../../data/logical-type.ts';
import { type Data, TIMESTAMP } from '../../data/schema.ts';
import { choice, flag, list, optional, type SettingsOf, text, whole } from '../../settings/setting.ts';
import { RETRY_SETTINGS, retryPolicy } from '../retry-settings.ts';
import { type ChangeRules, foldCase, toChange } from './changes.ts';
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

const SETTINGS = {
  ...COMMON_SETTINGS,
  'connection.user': optional(text('the user')),
  'dialect.name': optional(
    choice('the SQL dialect', ['PostgreSqlDatabaseDialect'], {
      others: { 'io.confluent.connect.jdbc.dialect.PostgreSqlDatabaseDialect': 'PostgreSqlDatabaseDialect' },
    }),
  ),
  'insert.mode': choice('the statement that writes a row', ['insert', 'upsert', 'update'], {
    default: 'insert',
    others: { multi: 'insert', MULTI: 'insert' },
  }),
  'delete.enabled': flag('whether a null value deletes the row; needs pk.mode=record_key', {
    default: false,
  }),
  'pk.mode': choice(
    "the source of the primary key: nothing, the record's topic, partition and offset, its key, or its value",
    ['none', 'kafka', 'record_key', 'record_value'],
    { default: 'none' },
  ),
  'pk.fields': optional(list('the primary key fields; by default all fields of the key or the value')),
  'table.name.format': text('the table name; ${topic} is replaced by the topic', { default: '${topic}' }),
  'table.name.normalize': flag(
    'whether characters other than letters, digits and _ become _ in table names',
    {
      default: false,
    },
  ),
  'topics.to.tables.mapping': optional(list('tables of individual topics, as topic:table')),
  'quote.sql.identifiers': choice(
    'never: table and column names are folded to lower case',
    ['always', 'never'],
    {
      default: 'always',
    },
  ),
  'sql.quote.identifiers': flag("false is Aiven's name for quote.sql.identifiers=never", { default: true }),
  'fields.whitelist': optional(list('the fields of the value that are written; by default all')),
  'replace.null.with.default': flag("whether null is replaced by the default of the field's schema", {
    default: true,
  }),
  'string.output.value.column.name': optional(
    text('the column for a value that is a string. Default with Confluent\'s class name: record_value'),
  ),
  'db.timezone': timeZoneSetting(
    'the time zone of timestamp columns and of times without a zone; UTC by default',
  ),
  'date.timezone': choice('the time zone of dates, which are never shifted', ['UTC', 'DB_TIMEZONE'], {
    default: 'UTC',
  }),
  'date.calendar.system': choice('the calendar of dates before 1582', ['PROLEPTIC_GREGORIAN'], {
    default: 'PROLEPTIC_GREGORIAN',
  }),
  'timestamp.fields.list': optional(list('fields without a logical type that hold timestamps')),
  'timestamp.precision.mode': choice(
    'the unit of the numbers in those fields, counted from the Unix epoch',
    ['seconds', 'milliseconds', 'microseconds', 'nanoseconds'],
    { default: 'microseconds' },
  ),
  'auto.create': flag('whether a missing table is created', { default: false }),
  'auto.evolve': flag('whether missing columns are added', { default: false }),
  'timestamp.column.type': choice(
    'the type of new columns for instants. Default with a JDBC class name: timestamp',
    ['timestamptz', 'timestamp'],
    { default: 'timestamptz' },
  ),
  'batch.size': whole('maximum number of records in one transaction', { default: 3000, min: 1 }),
  ...RETRY_SETTINGS,
};

type Settings = SettingsOf<typeof SETTINGS>;

export const postgres = defineSink({
  name: 'postgres',
  knowsOffsets: true,
  doc: 'writes each record as a row of a PostgreSQL table, exactly once',
  otherNames: ['io.aiven.connect.jdbc.JdbcSinkConnector', 'io.confluent.connect.jdbc.JdbcSinkConnector'],
  settings: SETTINGS,
  defaults: (given) =>
    given['connector.class'] === 'postgres'
      ? {}
      : { 'timestamp.column.type': 'timestamp', 'string.output.value.column.name': 'record_value' },
  withoutEffect: {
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
  batchSize: (settings) => settings['batch.size'],
  retryPolicy,
  check(settings) {
    const { 'pk.mode': keyMode, 'pk.fields': keyNames = [], 'insert.mode': mode } = settings;
    const problems = [...urlProblems(settings['connection.url'])];
    if (mode !== 'insert' && keyMode === 'none')
      problems.push(`"insert.mode" is ${mode}, which needs a primary key. Set "pk.mode".`);
    if (settings['delete.enabled'] && keyMode !== 'record_key')
      problems.push('"delete.enabled" needs "pk.mode" to be record_key.');
    if (keyMode === 'kafka' && keyNames.length !== 0 && keyNames.length !== 3)
      problems.push(
        '"pk.fields" must name three columns if "pk.mode" is kafka: topic, partition and offset.',
      );
    if (settings['topics.to.tables.mapping']?.some((each) => !/^[^:]+:[^:]+$/.test(each)) === true)
      problems.push('"topics.to.tables.mapping" must be a list of pairs such as clicks:shop_clicks.');
    if (settings['date.timezone'] === 'DB_TIMEZONE' && settings['db.timezone'] !== undefined)
      problems.push(
        '"date.timezone" is DB_TIMEZONE, which can move a date to the previous day. Set it to UTC.',
      );
    return problems;
  },
  warnings: (settings) => [
    ...urlWarnings(settings['connection.url']),
    ...(settings['pk.mode'] === 'none' && settings['pk.fields'] !== undefined
      ? ['"pk.fields" has no effect: "pk.mode" is none.']
      : []),
  ],
  async forgetOffsets({ name, settings }, partitions) {
    const database = await openDatabase(settings);
    try {
      await deleteOffsets(database, offsetsTable(settings), name, partitions);
    } finally {
      await database.close();
    }
  },
  async open({ name, settings, tell }) {
    const rules = changeRules(settings);
    return openPostgresSink(
      {
        connector: name,
        database: await openDatabase(settings),
        offsetsTable: offsetsTable(settings),
        mode: settings['insert.mode'],
        toChange: (record) => toChange(record, rules),
        zone: settings['db.timezone'] ?? UTC,
        instants: settings['timestamp.column.type'],
        creationHint: settings['auto.create'] ? undefined : 'Create it, or set "auto.create" to true.',
        evolutionHint: settings['auto.evolve']
          ? undefined
          : 'Add it, set "auto.evolve" to true, or select fields with "fields.whitelist".',
      },
      tell,
    );
  },
});

function openDatabase(settings: Settings): Promise<PostgresDatabase> {
  return PostgresDatabase.open({
    url: parseConnectionUrl(settings['connection.url']),
    user: settings['connection.user'],
    password: settings['connection.password'],
  });
}

function foldsCase(settings: Settings): boolean {
  return settings['quote.sql.identifiers'] === 'never' || !settings['sql.quote.identifiers'];
}

function offsetsTable(settings: Settings): string {
  return foldCase(settings['offsets.table'], { foldsCase: foldsCase(settings) });
}

function changeRules(settings: Settings): ChangeRules {
  const tables = new Map(
    settings['topics.to.tables.mapping']?.map((each) => each.split(':') as [string, string]),
  );
  const included =
    settings['fields.whitelist'] === undefined ? undefined : new Set(settings['fields.whitelist']);
  const timestamps = new Set(settings['timestamp.fields.list']);
  return {
    tableName({ topic }) {
      const table = tables.get(topic) ?? settings['table.name.format'].replaceAll('${topic}', () => topic);
      return settings['table.name.normalize'] ? table.replaceAll(/\W/g, '_') : table;
    },
    keyMode: settings['pk.mode'],
    keyNames: settings['pk.fields'] ?? [],
    keyNamesConfig: 'pk.fields',
    includes: (field) => included?.has(field) ?? true,
    deletes: settings['delete.enabled'],
    foldsCase: foldsCase(settings),
    replacesNull: settings['replace.null.with.default'],
    retype: (field, data) =>
      timestamps.has(field) ? asTimestamp(data, settings['timestamp.precision.mode']) : data,
    stringColumn: settings['string.output.value.column.name'],
  };
}

const TIMESTAMP_NAMES = {
  seconds: TIMESTAMP,
  milliseconds: TIMESTAMP,
  microseconds: 'avro.timestamp-micros',
  nanoseconds: 'avro.timestamp-nanos',
};

/** Applies `timestamp.fields.list` to one field. @throws DataError */
function asTimestamp(data: Data, unit: keyof typeof TIMESTAMP_NAMES): Data {
  const { schema, value } = data;
  if (temporalTypeOf(schema) !== undefined) return data;
  if (typeof value === 'string' && !/^-?\d{1,19}$/.test(value)) {
    const name = /:.*[Z+-]/.test(value) ? 'ZonedTimestamp' : 'IsoTimestamp';
    return { schema: { type: 'string', name: `io.debezium.time.${name}` }, value: value.replace(' ', 'T') };
  }
  const count = typeof value === 'string' ? BigInt(value) : value;
  return {
    schema: { type: 'int64', name: TIMESTAMP_NAMES[unit] },
    value: isNumeric(count) ? fromBigInt(toBigInt(count) * (unit === 'seconds' ? 1000n : 1n)) : count,
  };
}
