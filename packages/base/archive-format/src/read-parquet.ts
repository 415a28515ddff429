// Reads the Parquet files of the archive sinks as JSON.
//
// Invariant: values are exact. The library would round decimals and times, and turn the keys of a map into
// strings. It therefore gets a schema without annotations, and this module converts the physical values.

import type { FileHandle } from 'node:fs/promises';
import { brotliDecompressSync, gunzipSync, zstdDecompressSync } from 'node:zlib';
import { bigIntFromBytes, fromUnscaled, shortestFloat32 } from '@moldau/schemas/data/exact-number';
import { formatDate, formatTime, formatTimestamp } from '@moldau/schemas/data/iso-time';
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

type Group = Readonly<Record<string, unknown>>;

const DECOMPRESSORS = {
  GZIP: (bytes: Uint8Array) => gunzipSync(bytes),
  BROTLI: (bytes: Uint8Array) => brotliDecompressSync(bytes),
  ZSTD: (bytes: Uint8Array) => zstdDecompressSync(bytes),
};
const NANOS = { MILLIS: 1_000_000n, MICROS: 1000n, NANOS: 1n };

/** Yields the rows of each row group. */
export async function* readParquet(handle: FileHandle): AsyncGenerator<Uint8Array[]> {
  const file = await toAsyncBuffer(handle);
  const original = await parquetMetadataAsync(file);
  const root = parquetSchema(original);
  const schema = original.schema.map(toPhysical);
  for (const group of original.row_groups) {
    const metadata = { ...original, schema, row_groups: [group], num_rows: group.num_rows };
    const rows = await parquetReadObjects({ file, metadata, utf8: false, compressors: DECOMPRESSORS });
    yield rows.map((row) => Buffer.from(stringifyJson(convert(root, row))));
  }
}

export async function countParquetRows(handle: FileHandle): Promise<number> {
  return Number((await parquetMetadataAsync(await toAsyncBuffer(handle))).num_rows);
}

async function toAsyncBuffer(handle: FileHandle): Promise<AsyncBuffer> {
  const { size } = await handle.stat();
  return {
    byteLength: size,
    slice: async (start: number, end = size) =>
      (await handle.read(new Uint8Array(end - start), { position: start })).buffer.buffer,
  };
}

function toPhysical(annotated: SchemaElement): SchemaElement {
  const { converted_type: type, logical_type: _, ...element } = annotated;
  return type === 'LIST' ? { ...element, converted_type: 'LIST' } : element;
}

function convert({ element, children }: SchemaTree, value: unknown): unknown {
  if (value === null || value === undefined) return null;
  if (children.length === 0) return convertPrimitive(element, value);
  const [first, second] = children[0]!.children;
  if (element.converted_type === 'LIST') return (value as unknown[]).map((item) => convert(first!, item));
  if (element.converted_type === 'MAP') {
    const entries = (value as { key_value: Group[] }).key_value.map((entry) => [
      convert(first!, entry['key']),
      convert(second!, entry['value']),
    ]);
    return first!.element.converted_type === 'UTF8' ? Object.fromEntries(entries) : entries;
  }
  return Object.fromEntries(
    children.map((child) => [child.element.name, convert(child, (value as Group)[child.element.name])]),
  );
}

function convertPrimitive(element: SchemaElement, value: unknown): unknown {
  const { type, converted_type: converted, logical_type: logical, scale = 0 } = element;
  if (converted === 'UTF8') return decodeUtf8(value as Uint8Array);
  if (converted === 'DECIMAL') return fromUnscaled(bigIntFromBytes(value as Uint8Array), scale);
  if (converted === 'DATE') return formatDate(BigInt(value as number));
  if (logical?.type === 'TIME') return formatTime(BigInt(value as number) * NANOS[logical.unit]);
  if (logical?.type === 'TIMESTAMP')
    return formatTimestamp((value as bigint) * NANOS[logical.unit]) + (logical.isAdjustedToUTC ? 'Z' : '');
  return type === 'FLOAT' ? shortestFloat32(value as number) : value;
}
