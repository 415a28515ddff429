// Reads the Parquet files of the archive sinks as JSON.
//
// Invariant: values are exact. The library would round decimals and times, and turn the keys of a map into
// strings. It therefore gets a schema without annotations, and this module converts the physical values.

import { brotliDecompressSync, gunzipSync, zstdDecompressSync } from 'node:zlib';
import { bigIntFromBytes, fromUnscaled, shortestFloat32 } from '@moldau/schemas/data/exact-number';
import { formatDate, formatTime, formatTimestamp } from '@moldau/schemas/data/iso-time';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { stringifyJson } from '@moldau/schemas/data/payload';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import {
  type AsyncBuffer,
  parquetMetadataAsync,
  parquetReadObjects,
  parquetSchema,
  type SchemaElement,
  type SchemaTree,
} from 'hyparquet';
import { JSON_ELEMENTS_KEY } from './column-names.ts';
import type { FileReader } from './file-reader.ts';
import { formatRow, KEY_FIELD, splitRow, TIME_FIELD, VALUE_FIELD } from './record-row.ts';

type Group = Readonly<Record<string, unknown>>;

const DECOMPRESSORS = {
  GZIP: (bytes: Uint8Array) => gunzipSync(bytes),
  BROTLI: (bytes: Uint8Array) => brotliDecompressSync(bytes),
  ZSTD: (bytes: Uint8Array) => zstdDecompressSync(bytes),
};
const NANOS = { MILLIS: 1_000_000n, MICROS: 1000n, NANOS: 1n };
/** A caller that only samples a file does not pay for the JSON of a whole row group. */
const ROWS_PER_YIELD = 512;

/** Yields groups of rows. */
export async function* readParquet(reader: FileReader, hasRecordRows: boolean): AsyncGenerator<Buffer[]> {
  const file = await toAsyncBuffer(reader);
  const original = await parquetMetadataAsync(file);
  const jsonElements = original.key_value_metadata?.find(({ key }) => key === JSON_ELEMENTS_KEY)?.value;
  for (const index of JSON.parse(jsonElements ?? '[]') as number[])
    original.schema.at(index)!.converted_type = 'JSON';
  const root = parquetSchema(original);
  const schema = original.schema.map(toPhysical);
  const isPlainJson = hasRecordRows && root.children.some(({ element }) => element.name === VALUE_FIELD);
  const toJson = (row: Group): Buffer =>
    Buffer.from(isPlainJson ? formatPlainJsonRow(root, row) : stringifyJson(convert(root, row, 'keep')));
  for (const group of original.row_groups) {
    const metadata = { ...original, schema, row_groups: [group], num_rows: group.num_rows };
    const rows = await parquetReadObjects({ file, metadata, utf8: false, compressors: DECOMPRESSORS });
    for (let start = 0; start < rows.length; start += ROWS_PER_YIELD)
      yield rows.slice(start, start + ROWS_PER_YIELD).map(toJson);
  }
}

export async function countParquetRows(reader: FileReader): Promise<number> {
  return Number((await parquetMetadataAsync(await toAsyncBuffer(reader))).num_rows);
}

async function toAsyncBuffer(reader: FileReader): Promise<AsyncBuffer> {
  return {
    byteLength: (await reader.size()) ?? 0,
    slice: async (start, end) => new Uint8Array(await reader.slice(start, end)).buffer,
  };
}

/** In plain JSON, a null cell stands for an absent property. `_value` has the value if the cells cannot. */
function formatPlainJsonRow(root: SchemaTree, row: Group): string {
  const cells = convert(root, row, 'omit') as Group;
  const { key, time, value } = splitRow({ [KEY_FIELD]: null, [TIME_FIELD]: null, ...cells });
  return formatRow({ key, time, value: typeof value === 'string' ? value : stringifyJson(value) });
}

function toPhysical(annotated: SchemaElement): SchemaElement {
  const { converted_type: type, logical_type: _, ...element } = annotated;
  return type === 'LIST' ? { ...element, converted_type: 'LIST' } : element;
}

function convert({ element, children }: SchemaTree, value: unknown, nullFields: 'keep' | 'omit'): unknown {
  if (value === null || value === undefined) return null;
  if (children.length === 0) return convertPrimitive(element, value);
  const [first, second] = children[0]!.children;
  if (element.converted_type === 'LIST')
    return (value as unknown[]).map((item) => convert(first!, item, nullFields));
  if (element.converted_type === 'MAP') {
    const entries = (value as { key_value: Group[] }).key_value.map((entry) => [
      convert(first!, entry['key'], nullFields),
      convert(second!, entry['value'], nullFields),
    ]);
    return first!.element.converted_type === 'UTF8' ? Object.fromEntries(entries) : entries;
  }
  const fields = children.map((child) => [
    child.element.name,
    convert(child, (value as Group)[child.element.name], nullFields),
  ]);
  return Object.fromEntries(nullFields === 'keep' ? fields : fields.filter(([, cell]) => cell !== null));
}

function convertPrimitive(element: SchemaElement, value: unknown): unknown {
  const { type, converted_type: converted, logical_type: logical, scale = 0 } = element;
  if (converted === 'UTF8') return decodeUtf8(value as Uint8Array);
  if (converted === 'JSON') return parseJsonBytes(value as Uint8Array);
  if (converted === 'DECIMAL') return fromUnscaled(bigIntFromBytes(value as Uint8Array), scale);
  if (converted === 'DATE') return formatDate(BigInt(value as number));
  if (logical?.type === 'TIME') return formatTime(BigInt(value as number) * NANOS[logical.unit]);
  if (logical?.type === 'TIMESTAMP')
    return formatTimestamp((value as bigint) * NANOS[logical.unit]) + (logical.isAdjustedToUTC ? 'Z' : '');
  return type === 'FLOAT' ? shortestFloat32(value as number) : value;
}
