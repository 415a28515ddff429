// The configs of the PostgreSQL source. They have the names and the defaults of Debezium's connector. With
// the short name `postgres-source`, some defaults are replaced by ones that suit a new pipeline better.

import { DEFAULT_PLACEHOLDER } from '@moldau/change-events';
import {
  anchored,
  boolean,
  type ConfigDef,
  type ConfigKey,
  important,
  integer,
  javaPattern,
  list,
  nonEmptyString,
  oneOf,
  optional,
  type ParsedConfig,
  type RawConfig,
  readablePath,
  secret,
} from '@moldau/connect/toolkit';
import { SSL_MODES } from '@moldau/postgres';
import { POSTGRES_SOURCE } from '@moldau/protocol';
import { tlsFiles } from '../database/connection-url.ts';
import { columnMask } from './values/column-mask.ts';

export const SHORT_NAME = POSTGRES_SOURCE.shortName;

export const CONFIG_DEF = {
  'connection.url': important(
    optional(
      readablePath(
        nonEmptyString(
          'the database, as in postgres://user@primary:5432,standby:5432/shop. It replaces database.*',
        ),
        tlsFiles,
      ),
    ),
  ),
  'connection.password': important(optional(secret(nonEmptyString('the password, unless the URL has one')))),
  'topic.prefix': matching(
    /^[\w.-]+$/,
    'letters, digits, ".", "-" and "_"',
    'the start of each topic name: PREFIX.SCHEMA.TABLE',
  ),
  'table.include.list': important(
    patterns(
      "the tables to capture, as schema.table. With the short name, a new source needs this or another list of tables or schemas. Default with Debezium's class name: all",
    ),
  ),
  'table.exclude.list': patterns('the tables not to capture'),
  'schema.include.list': patterns('the schemas to capture. `.*` selects every table of the database'),
  'schema.exclude.list': patterns('the schemas not to capture'),
  'column.include.list': patterns(
    'the columns in the values of events, as schema.table.column. Default: all',
  ),
  'column.exclude.list': patterns('the columns to omit from the values of events'),
  'text.columns': patterns("the columns whose values are sent as PostgreSQL's text, whatever their type"),
  'message.key.columns': optional(
    nonEmptyString('other keys than the primary key, as table:column,column;table:column'),
  ),
  'append.only.tables': patterns(
    'the tables that are captured although they have no key. PostgreSQL then rejects their updates and deletes. Default: none',
  ),
  'database.hostname': optional(list('the server, or several servers of which the primary is used')),
  'database.port': optional(integer('the port. Default: 5432', { min: 1, max: 65_535 })),
  'database.dbname': optional(nonEmptyString('the database')),
  'database.user': optional(nonEmptyString('the user')),
  'database.password': optional(secret(nonEmptyString('the password'))),
  'database.sslmode': optional(
    oneOf('whether to use and to verify TLS. Default: verify-full, except on loopback', SSL_MODES),
  ),
  'database.sslrootcert': optional(readablePath(nonEmptyString('the file with the trusted CA certificates'))),
  'database.sslcert': optional(readablePath(nonEmptyString("the file with the client's certificate"))),
  'database.sslkey': optional(readablePath(nonEmptyString("the file with the client's key"))),
  'database.sslpassword': optional(secret(nonEmptyString("the password of the client's key"))),
  'plugin.name': oneOf(
    'the logical decoding plugin. The source always uses pgoutput',
    ['pgoutput', 'decoderbufs'],
    { default: 'pgoutput' },
  ),
  'slot.name': optional(
    matching(
      /^[a-z\d_]{1,63}$/,
      'up to 63 lower-case letters, digits and "_"',
      "the replication slot. Default: moldau_ and the topic prefix, or debezium with Debezium's class name",
    ),
  ),
  'slot.failover': optional(
    boolean(
      'whether standbys keep a copy of the slot. Default: true for a new slot on PostgreSQL 17 or later',
    ),
  ),
  'publication.name': optional(
    matching(
      /^\w{1,63}$/,
      'up to 63 letters, digits and "_"',
      "the publication. Default: the slot's name, or dbz_publication with Debezium's class name",
    ),
  ),
  'publication.autocreate.mode': oneOf(
    'whether the source creates the publication and adds the captured tables to it. `all_tables` means `filtered`',
    ['filtered', 'disabled'],
    { default: 'filtered', aliases: { all_tables: 'filtered', no_tables: 'filtered' } },
  ),
  'publish.via.partition.root': boolean(
    'whether a new publication sends the changes of partitions as those of their table. Default with the short name: true',
    { default: false },
  ),
  'offset.mismatch.strategy': oneOf(
    'if the slot does not match the offset, the source fails (`trust_offset`), continues although changes can be missing (`trust_slot`), or repairs its tables (`repair`)',
    ['trust_offset', 'trust_slot', 'repair'],
    { default: 'trust_offset', aliases: { no_validation: 'trust_offset', trust_greater_lsn: 'trust_slot' } },
  ),
  'snapshot.mode': oneOf(
    'when tables are copied: once (`initial`), never (`no_data`), at each start (`always`), or also as a repair after any gap (`when_needed`)',
    ['initial', 'no_data', 'always', 'when_needed'],
    { default: 'initial', aliases: { never: 'no_data', exported: 'initial' } },
  ),
  'snapshot.include.collection.list': patterns('the captured tables that are copied. Default: all'),
  'snapshot.request.id': optional(
    nonEmptyString('any text. When it changes, snapshot.request.tables are repaired'),
  ),
  'snapshot.request.tables': patterns('the tables of that request. Default: all'),
  'whole.table.topics': boolean(
    "whether a table's topic keeps all rows: it is created compacted, its keys never change partitions, " +
      'and a retention that expires rows is reported. Default with the short name: true',
    { default: false },
  ),
  'stable.key.schemas': oneOf(
    'whether the integers of a key are always int64, and its fields have no defaults, so that a migration ' +
      "from integer to bigint keeps each key's bytes and partition. `auto` is true, unless Debezium " +
      'has written the topics. Default with the short name: `auto`',
    ['true', 'false', 'auto'],
    { default: 'false' },
  ),
  'migration.copy.max.rows': integer(
    'the estimated rows up to which a table is copied again after a migration. A larger table is reported, and with 0 every table. Default with the short name: 10000000',
    { default: 0 },
  ),
  'migration.copy.rows.per.second': integer('the rate at which such a table is read', {
    default: 20_000,
    min: 1,
  }),
  'signal.data.collection': optional(
    nonEmptyString("the table, as schema.table, for Debezium's execute-snapshot signals"),
  ),
  'skipped.operations': list('the changes to omit: c, u, d, t or none. Default with the short name: none', {
    default: ['t'],
  }),
  'skip.messages.without.change': boolean(
    'whether an update that changes no published column is omitted. The table needs REPLICA IDENTITY FULL',
    { default: false },
  ),
  'tombstones.on.delete': boolean('whether a tombstone follows each delete event', { default: true }),
  'provide.transaction.metadata': boolean(
    'whether events name their transaction, and PREFIX.transaction gets its boundaries',
    { default: false },
  ),
  'message.prefix.include.list': patterns(
    "the logical messages to capture, which every user of the database can write. With `moldau.outbox`, the outbox accepts them too. Default: none, or all with Debezium's class name",
  ),
  'message.prefix.exclude.list': patterns('the logical messages not to capture'),
  'outbox.topics': patterns('the topics to which applications may publish through the outbox. Default: none'),
  'outbox.table': optional(
    nonEmptyString('the outbox table, as schema.table. Default: the one that the source creates'),
  ),
  'outbox.schema.registry.url': optional(
    secret(
      nonEmptyString(
        'the schema registry, with any user and password, for outbox events that were written while it was ' +
          "unavailable. Default: the application's URL, if it is that of a converter or of the brokers",
      ),
    ),
  ),
  'outbox.allow.change': boolean(
    "whether the source starts without its earlier outbox. That outbox's unpublished events are lost",
    { default: false },
  ),
  'heartbeat.interval.ms': integer(
    'how often a heartbeat event is sent, or 0. The slot advances without them',
    { default: 0 },
  ),
  'topic.heartbeat.prefix': matching(
    /^[\w.-]+$/,
    'a topic name',
    'the start of the heartbeat topic',
    '__debezium-heartbeat',
  ),
  'extended.headers.enabled': boolean(
    "whether events have Debezium's context headers. Default with the short name: false",
    { default: true },
  ),
  'decimal.handling.mode': oneOf(
    'the format of numeric and money. Default with the short name: string',
    ['precise', 'double', 'string'],
    { default: 'precise' },
  ),
  'time.precision.mode': oneOf(
    'the format of dates and of times without a zone',
    ['adaptive', 'adaptive_time_microseconds', 'connect', 'microseconds', 'isostring'],
    { default: 'adaptive' },
  ),
  'interval.handling.mode': oneOf(
    'the format of intervals. Default with the short name: string',
    ['numeric', 'string'],
    { default: 'numeric' },
  ),
  'hstore.handling.mode': oneOf('the format of hstore', ['json', 'map'], { default: 'json' }),
  'binary.handling.mode': oneOf('the format of bytea', ['bytes', 'base64', 'base64-url-safe', 'hex'], {
    default: 'bytes',
  }),
  'include.unknown.datatypes': boolean(
    'whether a type that Debezium does not know is sent as bytes instead of text',
    { default: false },
  ),
  'unavailable.value.placeholder': matching(
    /^(?!hex:)./,
    'text that does not start with hex:',
    'stands in for an unchanged TOAST value',
    DEFAULT_PLACEHOLDER,
  ),
  'event.converting.failure.handling.mode': oneOf(
    'whether a value that cannot be converted exactly fails the task, or becomes null with a warning',
    ['fail', 'warn'],
    { default: 'fail', aliases: { skip: 'warn' } },
  ),
  'event.processing.failure.handling.mode': oneOf(
    'whether a table that cannot continue, or an outbox event that cannot be published, is set aside (`warn`), or fails the task, so that the slot keeps each of its changes. `skip` also drops the values of an event that a transform would hide',
    ['warn', 'skip', 'fail'],
    { default: 'warn', aliases: { ignore: 'skip' } },
  ),
  'schema.name.adjustment.mode': oneOf(
    'whether the names of schemas are made valid for Avro',
    ['none', 'avro'],
    { default: 'none' },
  ),
  'field.name.adjustment.mode': oneOf(
    'whether the names of fields are made valid for Avro',
    ['none', 'avro'],
    { default: 'none' },
  ),
  'topic.naming.strategy': oneOf(
    'whether a character that a topic name cannot have becomes _ or its code, as in _u00dc. Default with the short name: escape',
    ['replace', 'escape'],
    { default: 'replace', aliases: { 'io.debezium.schema.SchemaTopicNamingStrategy': 'replace' } },
  ),
};

export type SourceConfigs = ParsedConfig<typeof CONFIG_DEF>;

export const SHORT_NAME_DEFAULTS = {
  ...POSTGRES_SOURCE.shortNameDefaults,
  'stable.key.schemas': 'auto',
  'publish.via.partition.root': 'true',
  'skipped.operations': 'none',
  'offset.mismatch.strategy': 'repair',
  'migration.copy.max.rows': '10000000',
  'extended.headers.enabled': 'false',
  'decimal.handling.mode': 'string',
  'interval.handling.mode': 'string',
  'topic.naming.strategy': 'escape',
  // Each event repeats its envelope and its types. Every client reads gzip without another library.
  'producer.override.compression.type': 'gzip',
  'topic.creation.default.partitions': '-1',
  'topic.creation.default.max.message.bytes': String(16 * 1024 * 1024),
};

export const DEBEZIUM_DEFAULTS = { 'slot.name': 'debezium', 'publication.name': 'dbz_publication' };

/** The names that earlier releases of Debezium used. */
export const FORMER_NAMES: Readonly<Record<string, string>> = {
  'database.server.name': 'topic.prefix',
  'table.whitelist': 'table.include.list',
  'table.blacklist': 'table.exclude.list',
  'schema.whitelist': 'schema.include.list',
  'schema.blacklist': 'schema.exclude.list',
  'column.whitelist': 'column.include.list',
  'column.blacklist': 'column.exclude.list',
  'heartbeat.topics.prefix': 'topic.heartbeat.prefix',
  'toasted.value.placeholder': 'unavailable.value.placeholder',
};

export const IGNORED_CONFIGS = {
  ...Object.fromEntries(
    Object.entries(FORMER_NAMES).map(([former, name]) => [former, `"${name}" replaces it, as in Debezium`]),
  ),
  ...withReason(
    'the source sizes its batches and chunks by itself',
    'max.batch.size max.queue.size max.queue.size.in.bytes poll.interval.ms query.fetch.size snapshot.fetch.size',
    'incremental.snapshot.chunk.size snapshot.max.threads',
  ),
  ...withReason(
    'the source retries without a limit, and reports why',
    'errors.max.retries errors.retry. retriable.restart.connector.wait.ms slot.max.retries slot.retry.delay.ms',
  ),
  ...withReason('the slot advances by itself', 'heartbeat.action.query status.update.interval.ms'),
  ...withReason(
    'a snapshot takes only the lock of a SELECT',
    'snapshot.locking.mode snapshot.lock.timeout.ms',
  ),
  ...withReason(
    'PostgreSQL needs no schema history',
    'schema.history. database.history. include.schema.changes',
  ),
  ...withReason('no single event is skipped, and a failure is always logged', 'errors.tolerance errors.log.'),
  'exactly.once.support': 'the source is always exactly-once',
  'database.tcpKeepAlive': 'TCP keepalive is always on',
  'money.fraction.digits': "the source uses the server's lc_monetary",
  'topic.creation.enable': 'topic.creation.default.partitions enables it',
};

export const UNSUPPORTED_CONFIGS = {
  ...withReason(
    'Java classes cannot be loaded',
    'converters post.processors sourceinfo.struct.maker transaction.metadata.factory database.sslfactory',
  ),
  ...withReason(
    "schemas do not name the column's type",
    'column.propagate.source.type datatype.propagate.source.type',
  ),
  'snapshot.select.statement.overrides': 'add a row filter to the publication',
  'replica.identity.autoset.values': 'the source does not alter tables. Run ALTER TABLE ... REPLICA IDENTITY',
  'database.initial.statements': "the source sets the session's parameters that it needs",
  'slot.stream.params': "the source chooses pgoutput's options",
  'offsets.storage.topic': "the source uses the worker's offsets topic",
};

export const CONFIGS_THAT_MUST_BE_OFF = {
  'slot.drop.on.stop':
    'the changes until the next start would be lost. Drop the slot when you delete the connector',
  'include.schema.comments': 'schemas have no comments',
};

/** Defines the masks that a config has. */
export function defineMasks(raw: RawConfig): ConfigDef {
  const names = Object.keys(raw).filter((name) => columnMask(name) !== undefined);
  return Object.fromEntries(names.map((name) => [name, patterns('the columns to mask')]));
}

function withReason(reason: string, ...names: readonly string[]): Record<string, string> {
  return Object.fromEntries(names.flatMap((line) => line.split(' ')).map((name) => [name, reason]));
}

function matching(pattern: RegExp, kind: string, doc: string, fallback?: string): ConfigKey<string> {
  return {
    ...nonEmptyString(doc),
    default: fallback,
    kind,
    parse: (text) => (pattern.test(text) ? text : undefined),
  };
}

function patterns(doc: string): ConfigKey<readonly RegExp[] | undefined> {
  const key = list(doc);
  const kind = 'regular expressions, separated by commas';
  return optional({ ...key, default: undefined, kind, parse: (text) => compilePatterns(key.parse(text)) });
}

/**
 * As in Debezium, a pattern must match the whole name, in any case. A dot also matches a newline, which a
 * name can have. Returns undefined if a pattern is invalid.
 */
export function compilePatterns(texts: readonly string[] | undefined): readonly RegExp[] | undefined {
  const compiled = texts?.map((text) => javaPattern(`(?is)${text.trim().replace(/^\(\?i\)/, '')}`));
  return compiled?.every((pattern) => pattern !== undefined) === true ? compiled.map(anchored) : undefined;
}
