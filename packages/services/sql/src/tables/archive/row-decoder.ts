// Turns the rows of an archive's files back into the values of the topic, by reversing the sink's `columns`,
// its converter and the file format.
//
// Invariant: a value gets a schema of the topic only if it fits exactly. Otherwise it stays plain JSON.

import { splitColumn } from '@moldau/archive-format/column-names';
import type { ArchivedFile } from '@moldau/archive-format/list-archive';
import { fromBase64, fromPayload, mapValues } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseTimestamp } from '@moldau/schemas/data/iso-time';
import { parseJson, parseJsonBytes } from '@moldau/schemas/data/json';
import { type Data, type DataSchema, getField, isPlainObject, setField } from '@moldau/schemas/data/schema';
import type { FieldColumn } from '../../columns/type-inference.ts';
import type { InspectedTopic } from '../inspect-topic.ts';
import { unquoteKey } from '../record-columns.ts';
import { TopicDecoder } from '../topic-decoder.ts';
import type { TopicSource } from '../../source/topic-source.ts';
import type { FileRow } from './archived-rows.ts';

type Row = Pick<FileRow, 'file' | 'json'>;
type SinkColumn = ReturnType<typeof splitColumn>;

const STRING_CONVERTER = /(?:^string|\.StringConverter)$/;
const BYTES_CONVERTER = /(?:^bytes|\.ByteArrayConverter)$/;
/** The column types whose values are strings in JSON. */
const STRING_KINDS = /^(?:text|bytes|date|time)/;

export class RowDecoder {
  readonly #topic: InspectedTopic;
  readonly #json: TopicDecoder;
  /** The topic's own columns, before the archive adds any. */
  readonly #fields: ReadonlyMap<string, FieldColumn>;
  readonly #hasScalars: boolean;
  readonly #columns = new Map<ArchivedFile['contents'], readonly SinkColumn[] | undefined>();

  constructor(source: TopicSource, name: string, topic: InspectedTopic) {
    this.#topic = topic;
    this.#json = new TopicDecoder(source, name, 'value');
    this.#fields = new Map(topic.inference.toFields().map((column) => [column.field, column]));
    this.#hasScalars = topic.inference.toNonObjectType() !== undefined;
  }

  /** Returns the sink's `columns`, or undefined if the file has whole values. */
  columnsOf({ contents }: ArchivedFile): readonly SinkColumn[] | undefined {
    if (!this.#columns.has(contents)) this.#columns.set(contents, contents?.columns?.map(splitColumn));
    return this.#columns.get(contents);
  }

  /** Loads the schemas of the rows. Call it before `sample` or `decode`. */
  prepare(rows: readonly Row[]): Promise<void> {
    return this.#topic.values.prepare(rows.flatMap((row) => attempt(() => toOriginalRecord(row)) ?? []));
  }

  /** Adds a row to the topic's inference. It can add a column, but the file format never changes a type. */
  sample(row: Row): void {
    attempt(() => {
      const data = this.decode(row);
      if (data === null) return;
      const { inference, schemas } = this.#topic;
      const isOriginal =
        data.schema !== undefined || (schemas.length === 0 && this.columnsOf(row.file) === undefined);
      if (isOriginal || !isPlainObject(data.value)) return inference.add(data);
      const added = Object.entries(data.value).filter(([name]) => !this.#fields.has(name));
      inference.add({ schema: undefined, value: Object.fromEntries(added) });
    });
  }

  /**
   * Returns null for a tombstone.
   *
   * @throws DataError
   */
  decode(row: Row): Data | null {
    const original = toOriginalRecord(row);
    if (original !== undefined) return this.#topic.values.decode(original);
    const data = this.#json.decode({ key: null, value: row.json, headers: [] })!;
    if (data.schema !== undefined) return data;
    if (data.value === null) return null;
    const value = data.value as object;
    const columns = this.columnsOf(row.file);
    const isParquet = row.file.format === '.parquet';
    if (columns !== undefined) return this.#withSchema(this.#fromColumns(columns, value, isParquet), false);
    const isWrapped = isParquet && this.#hasScalars && Object.keys(value).join() === 'value';
    return this.#withSchema(isWrapped ? getField(value, 'value') : value, isParquet);
  }

  /**
   * Returns the cell for `@key`, `@offset` or `@timestamp`. It is null if the file lacks that column.
   *
   * @throws DataError
   */
  readMetadata({ file, json }: Row, path: string): unknown {
    const column = this.columnsOf(file)?.find((each) => each.path === path);
    const cell = (column && getField(parseJsonBytes(json) ?? {}, column.field)) ?? null;
    if (cell === null) return null;
    if (path === '@key') return typeof cell === 'string' ? unquoteKey(cell) : JSON.stringify(cell);
    if (path === '@offset') return Number(cell);
    return typeof cell === 'string' ? parseTimestamp(cell) / 1000n : Number(cell) * 1000;
  }

  #fromColumns(columns: readonly SinkColumn[], row: object, isParquet: boolean): object {
    const value = {};
    for (const { path, type, field } of columns) {
      if (path.startsWith('@')) continue;
      const cell = getField(row, field);
      const kind = this.#fields.get(path)?.type.kind;
      const isJsonText =
        type === 'json' ? isParquet : type === 'string' && !STRING_KINDS.test(kind ?? 'text');
      setNested(value, kind === undefined ? path.split('.') : [path], isJsonText ? fromJsonText(cell) : cell);
    }
    return value;
  }

  #withSchema(value: unknown, isParquet: boolean): Data {
    for (const schema of this.#topic.schemas) {
      const typed = attempt(() =>
        fromPayload(schema, isParquet ? parseJsonParts(schema, value) : value, false),
      );
      if (typed !== undefined) return { schema, value: typed };
    }
    return { schema: undefined, value };
  }
}

/** Returns undefined unless the sink's converter has left the value undecoded. */
function toOriginalRecord({ file: { contents }, json }: Row) {
  const converter = contents?.valueConverter ?? '';
  const isBytes = BYTES_CONVERTER.test(converter);
  if (!(isBytes || STRING_CONVERTER.test(converter)) || contents?.columns !== undefined) return undefined;
  const row = parseJsonBytes(json);
  const text = isPlainObject(row) ? getField(row, 'value') : row;
  if (typeof text !== 'string') return undefined;
  return { key: null, value: isBytes ? fromBase64(text) : Buffer.from(text), headers: [] };
}

function setNested(object: object, [name, ...rest]: readonly string[], value: unknown): object {
  const child = getField(object, name!);
  const item = rest.length === 0 ? value : setNested(isPlainObject(child) ? child : {}, rest, value);
  setField(object as Record<string, unknown>, name!, item);
  return object;
}

/** Parquet files have JSON text in place of the types that Parquet lacks. */
function parseJsonParts(schema: DataSchema | undefined, value: unknown): unknown {
  if (schema === undefined) return value;
  if (typeof value === 'string')
    return schema.type === 'json' || schema.type === 'struct' ? fromJsonText(value) : value;
  if (Array.isArray(value)) return value.map((item) => parseJsonParts(schema.items, item));
  if (!isPlainObject(value)) return value;
  const result = mapValues(value, (item) => parseJsonParts(schema.values, item));
  for (const field of schema.fields ?? [])
    setField(result, field.field, parseJsonParts(field, getField(value, field.field)));
  return result;
}

function fromJsonText(cell: unknown): unknown {
  return typeof cell === 'string' ? (attempt(() => parseJson(cell)) ?? cell) : cell;
}

function attempt<T>(convert: () => T): T | undefined {
  try {
    return convert();
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}
