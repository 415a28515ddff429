// Describes what the source's transforms make of a table's events, for the comparison with its rows.
//
// Invariant: a table is rejected unless each of its rows has one record key in one topic.

import { ChangeEvent, DELETED_FIELD, type EventHeaders } from '@moldau/change-events';
import { ConnectorFailure, type DataRecord, type TransformChain } from '@moldau/connect/toolkit';
import { DataError } from '@moldau/schemas/data/data-error';
import { isObject } from '@moldau/schemas/data/json';
import { type Data, getField } from '@moldau/schemas/data/schema';
import type { Row, TableFormat } from '../source/events/table-format.ts';

const UNWRAPPERS = new Set(['ExtractNewRecordState', 'UnwrapFromEnvelope']);
const KEY_EXTRACTOR = 'ExtractField$Key';
const COMPARABLE = new Set([
  ...UNWRAPPERS,
  KEY_EXTRACTOR,
  'RegexRouter',
  'ToLogicalTopicRouter',
  'ByLogicalTableRouter',
  'InsertHeader',
  'SetSchemaMetadata$Key',
  'SetSchemaMetadata$Value',
]);

export class TopicForm {
  readonly topic: string;
  /** Whether the key names the table, so that the topic can have other tables too. */
  readonly hasTableInKey: boolean;
  /** Whether the key is the value of its only column. */
  readonly hasBareKey: boolean;
  readonly #format: TableFormat;
  readonly #transform: TransformChain | undefined;
  readonly #isUnwrapped: boolean;
  readonly #addedKey: Row;
  /** The metadata that an unwrapped value has beside the columns. */
  readonly #addedFields: readonly string[];

  /** @throws ConnectorFailure if the events cannot be compared */
  constructor(format: TableFormat, transform: TransformChain | undefined) {
    this.#format = format;
    this.#transform = transform;
    const names = transform?.listApplied(format.topic) ?? [];
    const other = names.find((name) => !COMPARABLE.has(name));
    if (other !== undefined) throw incomparable(`The transform ${other} changes its events`);
    this.#isUnwrapped = names.some((name) => UNWRAPPERS.has(name));
    this.hasBareKey = names.includes(KEY_EXTRACTOR);
    if (this.#isUnwrapped && format.table.key.length === 0)
      throw incomparable('It has no key, and a transform removes the old rows from its events');
    if (this.hasBareKey && format.keyNames.length !== 1)
      throw incomparable(`${KEY_EXTRACTOR} omits a part of the key of its events`);
    const { topic, key, value } = this.#apply({});
    const columns = format.rowSchema.fields!.map(({ field }) => field);
    this.topic = topic;
    this.#addedKey = !this.hasBareKey && isObject(key.value) ? omit(key.value, format.keyNames) : {};
    this.hasTableInKey = Object.keys(this.#addedKey).length > 0;
    this.#addedFields = this.#isUnwrapped ? Object.keys(omit(value.value as Row, columns)) : [];
  }

  /** Returns a row as the topic has it. ExtractNewRecordState can replace a null with a default. */
  toPublished(row: Row): Row {
    return this.#isUnwrapped ? omit(this.#apply(row).value.value as Row, this.#addedFields) : row;
  }

  /** Returns whether a record belongs to another table of the topic. A truncate event has no key. */
  isForeign(key: unknown, event: ChangeEvent | undefined): boolean {
    if (!this.hasTableInKey) return false;
    if (isObject(key))
      return Object.entries(this.#addedKey).some(([name, value]) => getField(key, name) !== value);
    const { schema, name } = this.#format.table;
    const source = event?.source ?? {};
    return source.table !== undefined && (source.schema !== schema || source.table !== name);
  }

  /** Returns the columns of a record's key. */
  toKey(key: unknown): unknown {
    if (this.hasBareKey && key !== undefined) return { [this.#format.keyNames[0]!]: key };
    return this.hasTableInKey && isObject(key) ? omit(key, Object.keys(this.#addedKey)) : key;
  }

  /** Returns undefined if a record's value is no change event. */
  toEvent(value: unknown, headers: EventHeaders): ChangeEvent | undefined {
    if (!isObject(value)) return undefined;
    try {
      const envelope = this.#isUnwrapped ? this.#toEnvelope(value) : value;
      return new ChangeEvent({ schema: undefined, value: envelope }, headers, 'envelope');
    } catch (error) {
      if (error instanceof DataError) return undefined;
      throw error;
    }
  }

  #toEnvelope(row: Row): Row {
    const isDeleted = this.#addedFields.includes(DELETED_FIELD) && row[DELETED_FIELD] === 'true';
    return isDeleted ? { op: 'd' } : { op: 'u', after: omit(row, this.#addedFields) };
  }

  #apply(after: Row): DataRecord {
    const { topic, keySchema, valueSchema } = this.#format;
    const key: Data = { schema: keySchema, value: keySchema === undefined ? null : {} };
    const value = { schema: valueSchema, value: { op: 'r', after } };
    const position = { partition: undefined, offset: undefined, timestamp: undefined };
    const record = { topic, ...position, key, value, headers: [] };
    return this.#transform?.(record) ?? record;
  }
}

function incomparable(reason: string): ConnectorFailure {
  return new ConnectorFailure(`${reason}, so they cannot be compared with its rows. Omit it from --tables.`);
}

function omit(row: Row, names: readonly string[]): Row {
  return Object.fromEntries(Object.entries(row).filter(([name]) => !names.includes(name)));
}
