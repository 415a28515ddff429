// Turns the rows of an archive's files back into the values of the topic, by reversing the sink's `columns`,
// its converter and the file format.
//
// Invariant: a value gets a schema of the topic only if it fits exactly. Otherwise it stays plain JSON.

import { splitColumn } from '@moldau/archive-format/column-names';
import type { ArchivedFile } from '@moldau/archive-format/list-archive';
import { readKeyAndTime, readValueJson } from '@moldau/archive-format/record-row';
import { fromBase64, fromPayload } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseTimestamp } from '@moldau/schemas/data/iso-time';
import { parseJson, parseJsonBytes } from '@moldau/schemas/data/json';
import { type Data, type DataSchema, getField, isPlainObject, setField } from '@moldau/schemas/data/schema';
import { chooseColumns, type ValueColumns } from '../../columns/choose-columns.ts';
import { FieldNames } from '../../columns/field-names.ts';
import { JsonCensus } from '../../columns/json-census.ts';
import { type FieldColumn, TypeInference } from '../../columns/type-inference.ts';
import type { InspectedTopic } from '../inspect-topic.ts';
import { toMicros, unquoteKey } from '../record-columns.ts';
import { TopicDecoder } from '../topic-decoder.ts';
import type { TopicSource } from '../../source/topic-source.ts';
import type { FileRow } from './archived-rows.ts';

type Row = Pick<FileRow, 'file' | 'json'>;
type SinkColumn = ReturnType<typeof splitColumn>;

const STRING_CONVERTER = /(?:^string|\.StringConverter)$/;
const BYTES_CONVERTER = /(?:^bytes|\.ByteArrayConverter)$/;
/** The column types whose values are strings in JSON. */
const STRING_KINDS = /^(?:text|bytes|date|time)/;
/** A key in the registry's wire format starts with a control character. */
const ESCAPED_CONTROL = Buffer.from(String.raw`"\u000`);

export class RowDecoder {
  readonly #topic: InspectedTopic;
  readonly #json: TopicDecoder;
  /** The topic's own columns, before the archive adds any. */
  readonly #fields: ReadonlyMap<string, FieldColumn>;
  readonly #schemas: readonly DataSchema[];
  readonly #hasScalars: boolean;
  readonly #columns = new Map<ArchivedFile['contents'], readonly SinkColumn[] | undefined>();

  constructor(source: TopicSource, name: string, topic: InspectedTopic) {
    this.#topic = topic;
    const { values, declaration, sample } = topic;
    this.#json = values.fixedSchema === undefined ? values : new TopicDecoder(source, name, 'value');
    const hasEnvelopes =
      declaration.kind === 'none' && 2 * sample.filter(({ schema }) => schema).length >= sample.length;
    this.#schemas = declaration.kind === 'typed' || hasEnvelopes ? declaration.schemas : [];
    const { fields, shape } = guessColumns(
      declaration.kind === 'none' ? this.#schemas : declaration.schemas,
      sample,
    );
    this.#fields = new Map(fields.map((column) => [column.field, column]));
    this.#hasScalars = shape !== 'objects';
  }

  /** Returns the sink's `columns`, or undefined if the file has whole values. */
  columnsOf({ contents }: ArchivedFile): readonly SinkColumn[] | undefined {
    if (!this.#columns.has(contents)) this.#columns.set(contents, contents?.columns?.map(splitColumn));
    return this.#columns.get(contents);
  }

  /** Loads the schemas of the rows. Call it before `decode`. */
  prepare(rows: readonly Row[]): Promise<void> {
    return this.#topic.values.prepare(rows.flatMap((row) => attempt(() => toOriginalRecord(row)) ?? []));
  }

  /** Loads the schemas of the rows' keys. Call it before `readMetadata`. */
  prepareKeys(rows: readonly Row[]): Promise<void> {
    const withSchemaId = rows.filter(
      ({ file, json }) => file.hasRecordRows && json.includes(ESCAPED_CONTROL),
    );
    return this.#topic.keys.prepare(withSchemaId.flatMap((row) => attempt(() => toOriginalKey(row)) ?? []));
  }

  /** Like `decode`, but returns undefined instead of throwing. */
  tryDecode(row: Row): Data | null | undefined {
    return attempt(() => this.decode(row));
  }

  /**
   * Returns null for a tombstone.
   *
   * @param fields as for `TopicDecoder.decode`
   * @throws DataError
   */
  decode(row: Row, fields?: readonly string[]): Data | null {
    const original = toOriginalRecord(row);
    if (original !== undefined) return this.#topic.values.decode(original);
    const columns = this.columnsOf(row.file);
    const canPick = columns === undefined && this.#schemas.length === 0 && !this.#hasScalars;
    const data = this.#json.decode(
      { key: null, value: valueJson(row), headers: [] },
      canPick ? fields : undefined,
    )!;
    if (data.schema !== undefined) return data;
    if (data.value === null) return null;
    const value = data.value as object;
    const isParquet = row.file.format === '.parquet';
    if (columns !== undefined) return this.#withSchema(this.#fromColumns(columns, value));
    const isWrapped = isParquet && this.#hasScalars && Object.keys(value).join() === 'value';
    return this.#withSchema(isWrapped ? getField(value, 'value') : value);
  }

  /**
   * Returns the cell for `@key`, `@offset` or `@timestamp`. It is null if the file lacks that column.
   *
   * @throws DataError
   */
  readMetadata(row: Row, path: string): unknown {
    const { file, json } = row;
    if (file.hasRecordRows && path === '@key') return unquoteKey(this.#topic.keys.toText(toOriginalKey(row)));
    if (file.hasRecordRows && path === '@timestamp') return parseTime(readKeyAndTime(json).time);
    const column = this.columnsOf(file)?.find((each) => each.path === path);
    const cell = (column && getField(parseJsonBytes(json) ?? {}, column.field)) ?? null;
    if (cell === null) return null;
    if (path === '@key') return typeof cell === 'string' ? unquoteKey(cell) : JSON.stringify(cell);
    if (path === '@offset') return Number(cell);
    return typeof cell === 'string' ? parseTimestamp(cell) / 1000n : Number(cell) * 1000;
  }

  #fromColumns(columns: readonly SinkColumn[], row: object): object {
    const value = {};
    for (const { path, type, field } of columns) {
      if (path.startsWith('@')) continue;
      const cell = getField(row, field);
      const kind = this.#fields.get(path)?.type.kind;
      const isJsonText = type === 'string' && !STRING_KINDS.test(kind ?? 'text');
      setNested(value, kind === undefined ? path.split('.') : [path], isJsonText ? fromJsonText(cell) : cell);
    }
    return value;
  }

  #withSchema(value: unknown): Data {
    for (const schema of this.#schemas) {
      const typed = attempt(() => fromPayload(schema, value, false));
      if (typed !== undefined) return { schema, value: typed };
    }
    return { schema: undefined, value };
  }
}

function guessColumns(schemas: readonly DataSchema[], sample: readonly Data[]): ValueColumns {
  const names = new FieldNames();
  const declared = new TypeInference();
  const census = new JsonCensus(names);
  for (const schema of schemas) attempt(() => declared.addVersion(schema));
  for (const { schema, value } of sample) if (schema === undefined) census.add(value);
  return chooseColumns({ names, declared, censuses: [census], reservedNames: [] });
}

/** Returns undefined unless the sink's converter has left the value undecoded. */
function toOriginalRecord({ file, json }: Row) {
  const { contents } = file;
  const converter = contents?.valueConverter ?? '';
  const isBytes = BYTES_CONVERTER.test(converter);
  if (!(isBytes || STRING_CONVERTER.test(converter)) || contents?.columns !== undefined) return undefined;
  const row = parseJsonBytes(valueJson({ file, json }));
  const text = isPlainObject(row) ? getField(row, 'value') : row;
  if (typeof text !== 'string') return undefined;
  return { key: null, value: isBytes ? fromBase64(text) : Buffer.from(text), headers: [] };
}

function toOriginalKey({ json }: Row) {
  const { key } = readKeyAndTime(json);
  return { key: key === null ? null : Buffer.from(key), value: null, headers: [] };
}

function valueJson({ file, json }: Row): Uint8Array {
  return file.hasRecordRows ? readValueJson(json) : json;
}

/** Returns microseconds. Date.parse() is much faster than the exact parser, but has a smaller range. */
function parseTime(text: string | null): number | bigint | null {
  if (text === null) return null;
  const ms = Date.parse(text);
  return Number.isNaN(ms) ? parseTimestamp(text) / 1000n : toMicros(ms);
}

function setNested(object: object, [name, ...rest]: readonly string[], value: unknown): object {
  const child = getField(object, name!);
  const item = rest.length === 0 ? value : setNested(isPlainObject(child) ? child : {}, rest, value);
  setField(object as Record<string, unknown>, name!, item);
  return object;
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
