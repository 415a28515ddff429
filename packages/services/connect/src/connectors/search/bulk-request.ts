// Builds the items of an Elasticsearch or OpenSearch `_bulk` request, and classifies the response to each
// item.
//
//     {"index":{"_index":"clicks","_id":"clicks+0+17","version":17,"version_type":"external_gte"}}
//     {"page":"/books"}
//
// By default, the record's offset is the document's version, so a request that arrives late cannot replace a
// newer document.
//
// Invariants:
// - An id that is derived from the offset is unique, even if several topics are routed to one index, or if
//   the log was rewound.
// - If any item fails with a temporary error, all items of the request are retried.

import { crc32 } from 'node:zlib';
import { findUnavailableFields, isEnvelope, readFormerKeyKind } from '@moldau/change-events';
import { isNumeric } from '@moldau/schemas/data/exact-number';
import { quoteJson, READABLE, toPayload } from '@moldau/schemas/data/payload';
import { getField, isPlainObject } from '@moldau/schemas/data/schema';
import { ConnectorFailure, RecordError, RetriableError } from '../../api/connector.ts';
import { AccessError } from '../../toolkit/access-error.ts';
import { BlockedError } from '../../toolkit/blocked-error.ts';
import { OverloadError } from '../../toolkit/request-limit.ts';
import type { SinkRecord } from '../../api/writer-api.ts';

export interface BulkOptions {
  readonly connector: string;
  /** The index name. It can contain the placeholders `{topic}`, `{day}` and `{month}`. */
  readonly index: string;
  /** The index names for individual topics, keyed by topic. They override `index`. */
  readonly indexes: ReadonlyMap<string, string>;
  /** Whether the index names refer to data streams, which are append-only and need `@timestamp`. */
  readonly usesDataStreams: boolean;
  /** Whether the documents of other indexes get `@timestamp` too, unless their ids are keys. */
  readonly stampsEvents: boolean;
  /**
   * Candidate fields for `@timestamp`. The first field that the record has is used. The fallback is the
   * record's timestamp.
   */
  readonly timeFields: readonly string[];
  /**
   * Returns the source of a topic's document ids:
   * - `key`: the record's key.
   * - `offset`: the record's topic, partition and offset.
   * - `generated`: the search engine generates them.
   */
  readonly idSource: (topic: string) => 'key' | 'offset' | 'generated';
  /** How to handle a null key if ids come from keys. */
  readonly nullKeys: 'offset' | 'fail';
  /** The record header that holds the document version. If undefined, the offset is the version. */
  readonly versionHeader: string | undefined;
  /** How to handle a record whose value is null. */
  readonly nulls: 'delete' | 'ignore' | 'fail';
  /**
   * How a document is written. `upsert` keeps the fields of the stored document that the record lacks.
   * `replica` does that only for a change event that lacks an unchanged value.
   */
  readonly method: 'insert' | 'upsert' | 'replica';
}

export interface DocumentRecord extends SinkRecord {
  /** Set if the value is the row of a replica's change event: the fields that keep their stored values. */
  readonly unavailable?: readonly string[];
}

/** The operation that a record performs on an index, without the document. */
export interface BulkAction {
  readonly record: DocumentRecord;
  readonly type: 'index' | 'create' | 'update' | 'delete';
  readonly index: string;
  readonly id: string | undefined;
  readonly version: bigint | undefined;
}

export interface BulkItem extends BulkAction {
  /** The document as JSON text. Undefined for a delete. */
  readonly source: string | undefined;
}

/** Asks only for what readResponse() needs. The full response is larger than most documents. */
export const BULK_PATH = '/_bulk?filter_path=items.*.status,items.*.error';

/** The last digits of a replica's version identify the connector and the partition. */
const ORIGINS = 1000n;
const MAX_ID_BYTES = 512;
const MAX_INDEX_BYTES = 255;
/** More than the version and the constant text of an item. */
const MAX_SYNTAX_BYTES = 200;
const DAY_MS = 86_400_000;
/** Successive records almost always have the same index. */
const lastIndexes = new WeakMap<BulkOptions, { topic: string; day: number; name: string }>();
/** Formatting a date costs more than serializing a click, and a busy topic has many in each second. */
let lastSecond = { second: -1, prefix: '' };
const INVALID_INDEX = /^$|^[-_+]|^\.\.?$|[\\/*?"<>|,#: \p{Cc}\p{Cs}]/u;

/**
 * Returns the bulk action for a record, or undefined if the record is skipped.
 *
 * @throws RecordError or DataError
 */
export function toAction(record: DocumentRecord, options: BulkOptions): BulkAction | undefined {
  let idSource = options.idSource(record.topic);
  // A data stream cannot replace a document, so it would keep only the first record of each key.
  if (idSource === 'key' && options.usesDataStreams) idSource = 'offset';
  if (record.value === null) {
    if (options.nulls === 'fail')
      throw new RecordError('The value is null. Set "behavior.on.null.values" to ignore or delete.');
    if (options.nulls === 'ignore' || idSource !== 'key' || record.key === null) return undefined;
    // The row has the same id, unless the key was read as text or bytes.
    if (readFormerKeyKind(record) === 'reencoded' && isPlainObject(record.key)) return undefined;
  }
  if (idSource === 'key' && record.key === null) {
    if (options.nullKeys === 'fail')
      throw new RecordError(
        'The key is null, so it cannot be used as the document id. Set "key.ignore" to true.',
      );
    idSource = 'offset';
  }
  const id = idSource === 'generated' ? undefined : idSource === 'key' ? keyId(record) : offsetId(record);
  const isPartial = record.unavailable !== undefined && record.unavailable.length > 0;
  let type: BulkAction['type'] = options.method === 'upsert' || isPartial ? 'update' : 'index';
  if (record.value === null) type = 'delete';
  else if (options.usesDataStreams) type = 'create';
  // The search engine increments the stored version on each update, so an upsert has no versions. A replica
  // completes its updates, and then replaces the document.
  const versioned = id !== undefined && type !== 'create' && options.method !== 'upsert';
  // With its own version, a redriven copy would conflict with a replay of its original.
  const usesId = idSource === 'offset' && options.method !== 'replica' && record.id !== record.version;
  const versionSource = usesId ? { ...record, version: record.id } : record;
  return {
    record,
    type,
    id,
    index: indexName(record, options),
    version: versioned ? getVersion(versionSource, options) : undefined,
  };
}

/**
 * Returns the record's value without the fields that a change event lacks, so that an update keeps them.
 *
 * @throws RecordError if the action would replace the stored document
 */
export function withoutUnavailableFields({ record, type, id }: BulkAction): unknown {
  const { value } = record;
  const envelope = record.unavailable === undefined && isEnvelope(value) ? value : undefined;
  const row = envelope === undefined ? value : envelope.after;
  const names = record.unavailable ?? findUnavailableFields(record, row, envelope?.op);
  if (names.length === 0 || id === undefined || id === offsetId(record)) return value;
  if (type !== 'update')
    throw new RecordError(
      `The change event lacks the unchanged value of ${names.join(', ')}, which the document would lose. Set "write.method" to upsert.`,
    );
  const known = Object.fromEntries(Object.entries(row as object).filter(([name]) => !names.includes(name)));
  return envelope === undefined ? known : { ...envelope, after: known };
}

function offsetId(record: SinkRecord): string {
  return `${record.originalTopic ?? record.topic}+${record.partition}+${record.id}`;
}

function keyId({ key, keySchema }: SinkRecord): string {
  const payload = toPayload(keySchema, key, READABLE);
  const id =
    typeof payload === 'string' ? payload : JSON.stringify(sortFields(payload, keySchema === undefined));
  if (id === '' || !id.isWellFormed() || Buffer.byteLength(id) > MAX_ID_BYTES)
    throw new RecordError(
      `The key is the document id, so it must be 1 to ${MAX_ID_BYTES} bytes of valid Unicode.`,
    );
  return id;
}

/**
 * Sorts the fields of schemaless objects recursively, so that their arbitrary order does not affect the
 * document id.
 */
function sortFields(value: unknown, schemaless: boolean): unknown {
  if (!schemaless || isNumeric(value)) return value;
  if (Array.isArray(value)) return value.map((item) => sortFields(item, true));
  if (!isPlainObject(value)) return value;
  return Object.fromEntries(
    Object.keys(value)
      .sort()
      .map((name) => [name, sortFields(value[name], true)]),
  );
}

/** Returns the version of a document that is written at this place of a log. */
export function toVersion(
  place: Pick<SinkRecord, 'topic' | 'originalTopic' | 'partition' | 'offset' | 'version'>,
  { method, connector }: BulkOptions,
): bigint {
  if (method !== 'replica') return place.version;
  const { topic, originalTopic = topic, partition, offset, version } = place;
  const origin = BigInt(crc32(`${connector}+${originalTopic}`) + partition) % ORIGINS;
  const baseVersion = version - BigInt(offset);
  return baseVersion + BigInt(offset) * ORIGINS + origin;
}

/** Returns whether two versions of a replica's document are from one partition, and so comparable. */
export function haveSameOrigin(a: bigint, b: bigint): boolean {
  return a % ORIGINS === b % ORIGINS;
}

function getVersion(record: SinkRecord, options: BulkOptions): bigint {
  const { versionHeader } = options;
  if (versionHeader === undefined) return toVersion(record, options);
  const text = record.headers.text(versionHeader) ?? '';
  if (/^\d{1,19}$/.test(text) && BigInt(text) <= 9_200_000_000_000_000_000n) return BigInt(text);
  throw new RecordError(
    `The header "${versionHeader}" ("external.version.header") must hold a non-negative integer.`,
  );
}

/** @throws RecordError if the name is invalid */
export function indexName(
  { topic, timestamp }: Pick<SinkRecord, 'topic' | 'timestamp'>,
  options: BulkOptions,
): string {
  const day = Math.floor(timestamp / DAY_MS);
  const last = lastIndexes.get(options);
  if (last?.topic === topic && last.day === day) return last.name;
  const name = fillIndexName(topic, options, (length) => isoTimestamp(timestamp).slice(0, length));
  if (INVALID_INDEX.test(name) || Buffer.byteLength(name) > MAX_INDEX_BYTES)
    throw new RecordError(`${JSON.stringify(name.slice(0, 100))} is not a valid index name.`);
  lastIndexes.set(options, { topic, day, name });
  return name;
}

/** Returns a wildcard expression for the indexes of a topic. The topic can have a wildcard too. */
export function indexPattern(topic: string, options: BulkOptions, date: string): string {
  const pattern = fillIndexName(topic, options, () => date);
  if (!topic.includes('*')) return pattern;
  return [pattern, ...options.indexes.keys().map((each) => indexPattern(each, options, date))].join(',');
}

function fillIndexName(topic: string, options: BulkOptions, formatDate: (length: number) => string): string {
  return (options.indexes.get(topic) ?? options.index)
    .replaceAll(/\$?\{(topic|day|month)\}/g, (_, part) =>
      part === 'topic' ? topic : formatDate(part === 'day' ? 10 : 7),
    )
    .toLowerCase()
    .replace(/^[-_]/, '');
}

function isoTimestamp(timestamp: number): string {
  const ms = Math.max(0, Math.trunc(timestamp));
  const second = Math.floor(ms / 1000);
  if (second !== lastSecond.second) {
    const text = new Date(ms).toJSON() as string | null;
    if (text?.length !== 24)
      throw new RecordError(`The record's timestamp ${timestamp} is after the year 9999.`);
    lastSecond = { second, prefix: text.slice(0, -'000Z'.length) };
  }
  return `${lastSecond.prefix}${String(ms % 1000).padStart(3, '0')}Z`;
}

/** Whether the documents of a topic are events, which charts need a time for. */
export function needsTimestamp(topic: string, { stampsEvents, idSource }: BulkOptions): boolean {
  return stampsEvents && idSource(topic) !== 'key';
}

/** Like `needsTimestamp`, but also true for a data stream, which never has one document for each key. */
export function isEvent(topic: string, options: BulkOptions): boolean {
  return needsTimestamp(topic, options) || (options.stampsEvents && options.usesDataStreams);
}

/**
 * Adds the field `@timestamp`. The value comes from the first of `timeFields` that the document has, else
 * from the document's own `@timestamp`, else from the record's timestamp.
 */
export function withTimestamp(
  source: object,
  { timestamp }: SinkRecord,
  timeFields: readonly string[],
): Record<string, unknown> {
  const field = [...timeFields, '@timestamp'].find((name) => (getField(source, name) ?? null) !== null);
  return { ...source, '@timestamp': field === undefined ? isoTimestamp(timestamp) : getField(source, field) };
}

/**
 * Returns the body of a request.
 *
 * @param alias must exist for any item to take effect. Pass it to `readResponse` too.
 */
export function formatBulk(items: readonly Omit<BulkItem, 'record'>[], alias?: string): string {
  const body = items.map((item) => formatItem(item, alias)).join('');
  if (!needsAliasCheck(items, alias)) return body;
  const name = quoteJson(alias!);
  return `${body}{"update":{"_index":${name},"_id":${name},"require_alias":true}}\n{"doc":{}}\n`;
}

/**
 * A delete ignores `require_alias`, and creates an index in place of a removed alias, unless another item of
 * the request requires that alias. An update of a missing document does so without changing anything.
 */
function needsAliasCheck(items: readonly Pick<BulkAction, 'type'>[], alias: string | undefined): boolean {
  return alias !== undefined && items.every(({ type }) => type === 'delete');
}

/** Returns the item's lines of the request body. */
export function formatItem(
  { type, index, id, version, source }: Omit<BulkItem, 'record'>,
  alias?: string,
): string {
  let metadata = `"_index":${quoteJson(alias ?? index)}`;
  if (alias !== undefined && type !== 'delete') metadata += ',"require_alias":true';
  if (id !== undefined) metadata += `,"_id":${quoteJson(id)}`;
  if (version !== undefined) metadata += `,"version":${version},"version_type":"external_gte"`;
  if (type === 'update')
    return `{"update":{${metadata},"retry_on_conflict":3}}\n{"doc":${source},"doc_as_upsert":true}\n`;
  return `{"${type}":{${metadata}}}\n${source === undefined ? '' : `${source}\n`}`;
}

/** Splits the items into requests of at most `maxBytes`. A larger item gets its own request. */
export function splitBySize(items: readonly BulkItem[], maxBytes: number): readonly (readonly BulkItem[])[] {
  // An upper bound saves formatting each item twice. A character has three bytes, or six if it is escaped.
  let bound = 0;
  for (const { index, id = '', source = '' } of items)
    bound += MAX_SYNTAX_BYTES + 6 * (index.length + id.length) + 3 * source.length;
  if (bound <= maxBytes) return [items];
  const parts: BulkItem[][] = [];
  let bytes = Infinity;
  for (const item of items) {
    const size = Buffer.byteLength(formatItem(item));
    if (bytes + size > maxBytes) {
      parts.push([]);
      bytes = 0;
    }
    parts.at(-1)!.push(item);
    bytes += size;
  }
  return parts;
}

export type ItemResult =
  | { readonly outcome: 'stored' }
  | { readonly outcome: 'rejected'; readonly error: RecordError }
  /** The stored document has a higher version. */
  | { readonly outcome: 'conflict'; readonly error: RecordError; readonly storedVersion: bigint };

interface ItemResponse {
  readonly status: number;
  readonly error?: {
    readonly type?: string;
    readonly reason?: string;
    readonly caused_by?: { readonly reason?: string };
  };
}

const STORED: ItemResult = { outcome: 'stored' };
/**
 * Error types that have a 4xx status but describe a temporary state of the cluster or index.
 * `validation_exception` means that the cluster has reached its shard limit.
 */
const RETRIABLE_TYPES =
  /^(?:cluster_block|index_not_found|index_closed|index_create_block|validation)_exception$/;
/**
 * Error types that indicate a bug in the search engine's parser. They have status 500, but are not retried,
 * because the same document always triggers them.
 */
const PARSER_CRASHES = /^(?:null_pointer|\w*index_out_of_bounds|class_cast|stack_overflow|arithmetic)_/;
/** Only the start of a reason counts, because the rest can quote a field name that a visitor has chosen. */
const MISCONFIGURED =
  /^(?:no write index|only write ops with an op_type of create|pipeline with id|routing is required)/;

/**
 * Returns one result for each item of the request.
 *
 * @throws RetriableError if any item failed with a temporary error
 * @throws ConnectorFailure if the response is malformed, or shows that the connector is misconfigured
 */
export function readResponse(
  response: unknown,
  sent: readonly Pick<BulkAction, 'type' | 'version'>[],
  alias?: string,
): readonly ItemResult[] {
  const count = sent.length + (needsAliasCheck(sent, alias) ? 1 : 0);
  const { items } = (response ?? {}) as { items?: readonly Record<string, ItemResponse | undefined>[] };
  return sent.map(({ type, version }, index) => {
    const item = items?.length === count ? items[index]?.[type] : undefined;
    if (typeof item?.status !== 'number')
      throw new ConnectorFailure(
        'The response to a bulk request does not match its items. Check "connection.url".',
      );
    const { status, error } = item;
    // Two error statuses also count as success. A 404 without an error means that the document to delete does
    // not exist. A 409 on create means that an earlier attempt stored the document.
    if (status < 300 || (status === 404 && error === undefined) || (status === 409 && type === 'create'))
      return STORED;
    const { type: kind = `status ${status}`, reason = '', caused_by: cause } = error ?? {};
    const detail = `${kind}: ${reason}${cause?.reason === undefined ? '' : ` (${cause.reason})`}`.slice(
      0,
      1000,
    );
    const versionMatch =
      status === 409 && version !== undefined ? /current version \[(\d+)\]/.exec(reason) : null;
    const rejection = new RecordError(`The search engine rejected the document: ${detail}`);
    if (versionMatch !== null)
      return { outcome: 'conflict', error: rejection, storedVersion: BigInt(versionMatch[1]!) };
    if (kind === 'security_exception')
      throw new AccessError(`The search engine denied the write: ${detail}. Check the user's privileges.`);
    if (!kind.includes('parsing') && MISCONFIGURED.test(reason))
      throw new ConnectorFailure(`The index does not accept writes from this connector: ${detail}`);
    // A full disk also has status 429, with the type of a block.
    if (RETRIABLE_TYPES.test(kind))
      throw new BlockedError(`The search engine is temporarily unavailable: ${detail}`);
    if (status === 429) throw new OverloadError(`The search engine is temporarily unavailable: ${detail}`);
    if ([408, 409, 429].includes(status) || (status >= 500 && !PARSER_CRASHES.test(kind)))
      throw new RetriableError(`The search engine is temporarily unavailable: ${detail}`);
    return { outcome: 'rejected', error: rejection };
  });
}
