// Applies the source's configs: what is captured, how it is named, and where the database is.

import { OUTBOX_PREFIX, OUTBOX_SCHEMA, OUTBOX_TABLE } from '@moldau/client/outbox-message';
import type { ConversionConfig, RawConfig } from '@moldau/connect/toolkit';
import type { PostgresUrl } from '@moldau/postgres';
import { hash } from 'node:crypto';
import { parseHttpUrl } from '@moldau/primitives';
import { parseConnectionUrl, validateUrl } from '../database/connection-url.ts';
import { OWN_SCHEMA } from '../database/own-schema.ts';
import { findIneffectiveFilters } from './filter-configs.ts';
import { compilePatterns, SHORT_NAME, type SourceConfigs } from './postgres-source-configs.ts';
import { TableFailure } from './table-failure.ts';
import { type ColumnMask, columnMask, MASK_KINDS } from './values/column-mask.ts';

export interface TableName {
  readonly schema: string;
  readonly name: string;
}

interface KeyedTable extends TableName {
  readonly columns: readonly { readonly name: string }[];
}

/** A pattern of "column.exclude.list", or of a mask. */
export interface ColumnRule {
  readonly pattern: RegExp;
  readonly mask?: ColumnMask;
}

type Patterns = readonly RegExp[] | undefined;
type KeyRule = readonly [tables: readonly RegExp[], columns: readonly RegExp[]];

const LOGICAL_MESSAGES = 'logical messages';
const MAX_IDENTIFIER_LENGTH = 63;
const MAX_TOPIC_LENGTH = 249;
const TOPIC_POLICY = /^topic\.creation\..*\.cleanup\.policy$/;
const TLS_CONFIGS = ['sslmode', 'sslrootcert', 'sslcert', 'sslkey', 'sslpassword'] as const;
const DATABASE_CONFIGS = ['hostname', 'port', 'dbname', ...TLS_CONFIGS] as const;

/** A name or a pattern in a config that selects no table. */
export interface UnmatchedName {
  readonly config:
    | 'table.include.list'
    | 'snapshot.request.tables'
    | 'outbox.table'
    | 'signal.data.collection';
  readonly message: string;
}

export class CaptureConfig {
  readonly configs: SourceConfigs;
  readonly url: PostgresUrl;
  readonly user: string;
  readonly password: string | undefined;
  readonly topicPrefix: string;
  readonly heartbeatTopic: string;
  /** The topic of the events that were set aside. */
  readonly rejectedTopic: string;
  readonly slot: string;
  readonly failover: boolean | undefined;
  readonly publication: string;
  readonly editsPublication: boolean;
  readonly publishesViaRoot: boolean;
  readonly copiesTables: boolean;
  /** True if the source repairs a table whose topic can lack changes. */
  readonly repairsGaps: boolean;
  readonly skippedOperations: readonly string[];
  readonly skipsUnchanged: boolean;
  readonly emitsTombstones: boolean;
  readonly hasContextHeaders: boolean;
  /** Whether the values are JSON without a schema, because no converter is set. */
  readonly hasDefaultFormat: boolean;
  /** Whether events have COLUMNS_HEADER. False with Debezium's class name and defaults. */
  readonly declaresTypes: boolean;
  readonly discardsInvalidValues: boolean;
  readonly placeholder: string;
  /** The first rule that matches a column applies. */
  readonly columnRules: readonly ColumnRule[];
  readonly #keyRules: readonly KeyRule[];
  readonly #outboxTopics: readonly RegExp[];

  /** Requires that `findConfigErrors` has found none. */
  constructor(configs: SourceConfigs) {
    this.configs = configs;
    this.url = toUrl(configs);
    this.user = this.url.user ?? configs['database.user']!;
    this.password = configs['connection.password'] ?? configs['database.password'];
    this.topicPrefix = configs['topic.prefix'];
    this.heartbeatTopic = `${configs['topic.heartbeat.prefix']}.${this.topicPrefix}`;
    this.rejectedTopic = `${this.topicPrefix}.rejected`;
    this.slot =
      configs['slot.name'] ??
      `moldau_${this.topicPrefix.toLowerCase().replaceAll(/\W/g, '_')}`.slice(0, MAX_IDENTIFIER_LENGTH);
    this.failover = configs['slot.failover'];
    this.publication = configs['publication.name'] ?? this.slot;
    this.editsPublication = configs['publication.autocreate.mode'] !== 'disabled';
    this.publishesViaRoot = configs['publish.via.partition.root'];
    this.copiesTables = configs['snapshot.mode'] !== 'no_data';
    this.repairsGaps =
      configs['offset.mismatch.strategy'] === 'repair' || configs['snapshot.mode'] === 'when_needed';
    this.skippedOperations = configs['skipped.operations'];
    this.skipsUnchanged = configs['skip.messages.without.change'];
    this.emitsTombstones = configs['tombstones.on.delete'];
    this.hasContextHeaders = configs['extended.headers.enabled'];
    this.declaresTypes =
      configs['whole.table.topics'] ||
      (configs as Readonly<Record<string, unknown>>)['connector.class'] === SHORT_NAME;
    this.hasDefaultFormat = (configs as Partial<ConversionConfig>)['value.converter'] === undefined;
    this.discardsInvalidValues = configs['event.converting.failure.handling.mode'] === 'warn';
    this.placeholder = configs['unavailable.value.placeholder'];
    this.#outboxTopics = (configs['outbox.topics'] ?? []).map(
      ({ source, flags }) => new RegExp(source, flags.replace('i', '')),
    );
    this.columnRules = toColumnRules(configs);
    this.#keyRules = parseKeyRules(configs['message.key.columns'])!;
  }

  /** True if the stream must include logical messages. */
  get readsMessages(): boolean {
    const { configs } = this;
    return (
      this.hasOwnOutbox ||
      (configs['message.prefix.include.list'] ?? configs['message.prefix.exclude.list']) !== undefined
    );
  }

  /** True if the outbox is the one that the source creates. See own-outbox.ts. */
  get hasOwnOutbox(): boolean {
    return this.configs['outbox.topics'] !== undefined && this.configs['outbox.table'] === undefined;
  }

  /** True if logical messages are outbox events too. Any role can emit them, so no wildcard counts. */
  get hasOutboxMessages(): boolean {
    const { 'outbox.topics': topics, 'message.prefix.include.list': prefixes = [] } = this.configs;
    return topics !== undefined && prefixes.some((pattern) => textOf(pattern) === OUTBOX_PREFIX);
  }

  get #outboxTable(): string | undefined {
    return this.hasOwnOutbox ? OUTBOX_TABLE : this.configs['outbox.table'];
  }

  /** Describes where the outbox's events are, if there is an outbox. */
  get outbox(): string | undefined {
    const table = this.#outboxTable;
    return table && `the table ${table}${this.hasOutboxMessages ? ` and ${LOGICAL_MESSAGES}` : ''}`;
  }

  /**
   * Returns the remedy if the config omits a part of an earlier outbox.
   *
   * @param earlier the value that `outbox` had
   */
  findOutboxRemedy(earlier: string): string | undefined {
    if (earlier === this.outbox || earlier === `the table ${this.#outboxTable}`) return undefined;
    if (earlier === LOGICAL_MESSAGES && this.hasOutboxMessages) return undefined;
    return earlier.endsWith(LOGICAL_MESSAGES) && this.outbox !== undefined && !this.hasOutboxMessages
      ? `Every user of the database can write such messages. To accept them, add ${OUTBOX_PREFIX} to "message.prefix.include.list"`
      : 'Restore "outbox.topics" and "outbox.table"';
  }

  /** Returns what the source does with the changes of a table. */
  roleOf(table: TableName): 'data' | 'outbox' | 'signal' | undefined {
    const { configs } = this;
    const name = qualify(table);
    if (name === this.#outboxTable) return 'outbox';
    if (name === configs['signal.data.collection']) return 'signal';
    const isSelected =
      !isOwnSchema(table.schema) &&
      selects(configs['schema.include.list'], configs['schema.exclude.list'], table.schema) &&
      selects(configs['table.include.list'], configs['table.exclude.list'], name);
    return isSelected ? 'data' : undefined;
  }

  capturesTable(table: TableName): boolean {
    return this.roleOf(table) !== undefined;
  }

  /** Returns whether the config asks for a captured table, instead of only not excluding it. */
  namesTable(table: TableName): boolean {
    return this.configs['table.include.list'] !== undefined || this.roleOf(table) !== 'data';
  }

  copiesTable(table: TableName): boolean {
    return this.copiesTables && this.roleOf(table) === 'data';
  }

  /** Returns whether the source copies the existing rows of a table without a request. */
  includesInSnapshot(table: TableName): boolean {
    return (
      this.copiesTables &&
      selects(this.configs['snapshot.include.collection.list'], undefined, qualify(table))
    );
  }

  /** Returns each name or pattern of the config that matches none of the tables. */
  findUnmatched(tables: readonly TableName[]): UnmatchedName[] {
    const names = tables.map(qualify);
    const capturable = tables.filter(({ schema }) => !isOwnSchema(schema)).map(qualify);
    const patterns = (['table.include.list', 'snapshot.request.tables'] as const).flatMap((config) =>
      (this.configs[config] ?? [])
        .filter((pattern) => !capturable.some((name) => pattern.test(name)))
        .map(textOf)
        .map((text) => {
          const advice = text.includes('.') ? '' : ` Add its schema, as in public.${text}.`;
          return { config, message: `No table matches ${text} of "${config}".${advice}` };
        }),
    );
    const missing = (['outbox.table', 'signal.data.collection'] as const)
      .filter((config) => this.configs[config] !== undefined && !names.includes(this.configs[config]))
      .map((config) => ({
        config,
        message: `The table ${this.configs[config]} of "${config}" does not exist.`,
      }));
    return [...patterns, ...missing];
  }

  /** Returns a problem for each name or pattern that matches only tables of a Moldau cluster. */
  findClusterRequests(tables: readonly (TableName & { readonly inCluster: boolean })[]): string[] {
    const check = (config: string, text: string, isMatch: (table: TableName) => boolean): string[] => {
      const matching = tables.filter(isMatch);
      if (matching.length === 0 || !matching.every(({ inCluster }) => inCluster)) return [];
      return [
        `${text} of "${config}" selects only tables of a Moldau cluster, which a source never captures. Remove it.`,
      ];
    };
    const patterns = (
      ['schema.include.list', 'table.include.list', 'snapshot.request.tables'] as const
    ).flatMap((config) =>
      (this.configs[config] ?? []).flatMap((pattern) =>
        check(config, textOf(pattern), (table) =>
          pattern.test(config === 'schema.include.list' ? table.schema : qualify(table)),
        ),
      ),
    );
    const names = (['outbox.table', 'signal.data.collection'] as const).flatMap((config) => {
      const name = this.configs[config];
      return name === undefined ? [] : check(config, name, (table) => qualify(table) === name);
    });
    return [...patterns, ...names];
  }

  /** The case must match. A wildcard never matches a topic that can control a broker or a worker. */
  allowsOutboxTopic(topic: string): boolean {
    const isInternal = /^_|-(?:configs|offsets|status)$/.test(topic);
    return this.#outboxTopics.some(
      (pattern) => pattern.test(topic) && (!isInternal || textOf(pattern) === topic),
    );
  }

  capturesMessage(prefix: string): boolean {
    const { 'message.prefix.include.list': included, 'message.prefix.exclude.list': excluded } = this.configs;
    return (included ?? excluded) !== undefined && selects(included, excluded, prefix);
  }

  /** Applies "column.include.list". A ColumnFilter applies "column.exclude.list". */
  includesColumn(table: TableName, column: string): boolean {
    return selects(this.configs['column.include.list'], undefined, `${qualify(table)}.${column}`);
  }

  isAppendOnly(table: TableName): boolean {
    return matches(this.configs['append.only.tables'], qualify(table));
  }

  sendsAsText(table: TableName, column: string): boolean {
    return matches(this.configs['text.columns'], `${qualify(table)}.${column}`);
  }

  /** Returns whether `message.key.columns` chooses the table's key, which several rows can then share. */
  overridesKey(table: TableName): boolean {
    return this.#keyRules.some(([tables]) => matches(tables, qualify(table)));
  }

  /** Returns whether `message.key.columns` names the column. */
  namesKeyColumn(table: TableName, column: string): boolean {
    return this.#keyRules.some(
      ([tables, columns]) => matches(tables, qualify(table)) && matches(columns, column),
    );
  }

  /**
   * Returns the indexes of the columns that `message.key.columns` names for a table, if it names any.
   *
   * @throws TableFailure if the table has none of those columns
   */
  findKeyColumns(table: KeyedTable): readonly number[] | undefined {
    const patterns = this.#keyRules.flatMap(([tables, columns]) =>
      matches(tables, qualify(table)) ? columns : [],
    );
    if (patterns.length === 0) return undefined;
    const indexes = patterns.flatMap((pattern) =>
      table.columns.flatMap(({ name }, index) => (pattern.test(name) ? [index] : [])),
    );
    if (indexes.length > 0) return [...new Set(indexes)];
    throw new TableFailure(
      table,
      `"message.key.columns" names no column of ${qualify(table)}. Correct the names.`,
    );
  }

  topicOf(table: TableName): string {
    const escapes = this.configs['topic.naming.strategy'] === 'escape';
    const topic = `${this.topicPrefix}.${qualify(table)}`.replaceAll(/[^\w.-]/g, (character) =>
      escapes ? `_u${character.charCodeAt(0).toString(16).padStart(4, '0')}` : '_',
    );
    if (topic.length <= MAX_TOPIC_LENGTH) return topic;
    return `${topic.slice(0, MAX_TOPIC_LENGTH - 17)}-${hash('sha256', topic).slice(0, 16)}`;
  }

  toSchemaName(topic: string): string {
    return this.configs['schema.name.adjustment.mode'] === 'avro'
      ? topic.split('.').map(toAvroName).join('.')
      : topic;
  }

  toFieldName(column: string): string {
    return this.configs['field.name.adjustment.mode'] === 'avro' ? toAvroName(column) : column;
  }
}

/** Validates combinations of configs. */
export function findConfigErrors(configs: SourceConfigs, raw: RawConfig): string[] {
  const url = configs['connection.url'];
  const errors = url === undefined ? [] : [...validateUrl(url)];
  const conflicting = DATABASE_CONFIGS.find((name) => configs[`database.${name}`] !== undefined);
  if (url !== undefined && conflicting !== undefined)
    errors.push(`"database.${conflicting}" and "connection.url" are mutually exclusive. Remove one.`);
  if (
    url === undefined &&
    (configs['database.hostname'] === undefined || configs['database.dbname'] === undefined)
  )
    errors.push('"connection.url" is missing. Set it, or set database.hostname and database.dbname.');
  // The driver would take a path as the directory of a Unix socket.
  if (configs['database.hostname']?.every((host) => /^[\w.:-]+$/.test(host)) === false)
    errors.push('"database.hostname" must be a list of host names or IP addresses.');
  if (errors.length === 0 && (toUrl(configs).user ?? configs['database.user']) === undefined)
    errors.push('"database.user" is missing. Set it, or put the user into connection.url.');
  for (const kind of ['table', 'schema', 'column', 'message.prefix'] as const)
    if (configs[`${kind}.include.list`] !== undefined && configs[`${kind}.exclude.list`] !== undefined)
      errors.push(`"${kind}.include.list" and "${kind}.exclude.list" are mutually exclusive. Remove one.`);
  if (!configs['skipped.operations'].every((item) => /^(?:[cudt]|none)$/.test(item)))
    errors.push('"skipped.operations" must be a list of c, u, d and t, or none.');
  if (
    Object.entries(raw).some(([name, value]) => TOPIC_POLICY.test(name) && /compact/.test(String(value))) &&
    !configs['whole.table.topics'] &&
    !configs['skipped.operations'].includes('t')
  )
    errors.push(
      'A compacted topic rejects truncate events, which have no key. Add t to "skipped.operations".',
    );
  if (parseKeyRules(configs['message.key.columns']) === undefined)
    errors.push('"message.key.columns" must have the form schema.table:column,column;schema.table:column.');
  if (configs['outbox.table'] !== undefined && configs['outbox.topics'] === undefined)
    errors.push('"outbox.table" needs "outbox.topics".');
  const registries = configs['outbox.schema.registry.url']?.split(',') ?? [];
  if (registries.some((registry) => parseHttpUrl(registry) === undefined))
    errors.push('"outbox.schema.registry.url" must be one or more URLs such as http://host:port.');
  if (configs['snapshot.request.tables'] !== undefined && configs['snapshot.request.id'] === undefined)
    errors.push('"snapshot.request.tables" needs "snapshot.request.id".');
  return [...errors, ...findIneffectiveFilters(raw)];
}

export function qualify({ schema, name }: TableName): string {
  return `${schema}.${name}`;
}

export function matches(patterns: Patterns, text: string): boolean {
  return patterns?.some((pattern) => pattern.test(text)) === true;
}

/** Returns a pattern as the config has it, with plain dots. */
export function textOf({ source }: RegExp): string {
  return source.slice('^(?:'.length, -')$'.length).replaceAll('\\.', '.');
}

function isOwnSchema(schema: string): boolean {
  return schema === OWN_SCHEMA || schema === OUTBOX_SCHEMA;
}

function selects(included: Patterns, excluded: Patterns, text: string): boolean {
  return included === undefined ? !matches(excluded, text) : matches(included, text);
}

function toColumnRules(configs: SourceConfigs): ColumnRule[] {
  const masks = Object.entries(configs).flatMap(([name, patterns]) => {
    const mask = columnMask(name);
    return mask === undefined ? [] : ((patterns as Patterns) ?? []).map((pattern) => ({ pattern, mask }));
  });
  return [
    ...(configs['column.exclude.list'] ?? []).map((pattern) => ({ pattern })),
    ...MASK_KINDS.flatMap((kind) => masks.filter(({ mask }) => mask.kind === kind)),
  ];
}

function toUrl(configs: SourceConfigs): PostgresUrl {
  const { 'connection.url': url, 'database.port': port = 5432 } = configs;
  if (url !== undefined) return parseConnectionUrl(url);
  const query = new URLSearchParams();
  for (const name of TLS_CONFIGS) {
    const value = configs[`database.${name}`];
    if (value !== undefined) query.set(name, value);
  }
  return {
    ...parseConnectionUrl(`postgres://?${query.toString()}`),
    servers: configs['database.hostname']!.map((host) => ({ host, port })),
    database: configs['database.dbname'],
  };
}

/** Returns undefined if the text is invalid. */
function parseKeyRules(text = ''): readonly KeyRule[] | undefined {
  const rules = text
    .split(';')
    .filter((rule) => rule.trim() !== '')
    .map((rule) => rule.split(':').map((part) => compilePatterns(part.split(','))));
  return rules.every((rule) => rule.length === 2 && !rule.includes(undefined))
    ? (rules as unknown as KeyRule[])
    : undefined;
}

function toAvroName(name: string): string {
  return name.replaceAll(/\W/g, '_').replace(/^\d/, '_$&');
}
