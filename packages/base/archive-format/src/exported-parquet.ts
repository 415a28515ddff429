// Reads a Parquet file of an export, for its import into an archive. Each row is the JSON value that the
// export's format `json` would have written.
//
// Invariant: values are exact. The library would round decimals and times, and turn the keys of a map into
// strings. It therefore gets a schema without annotations, and this module converts the physical values.

import { brotliDecompressSync, gunzipSync, zstdDecompressSync } from 'node:zlib';
import {
  bigIntFromBytes,
  fromBigInt,
  fromUnscaled,
  shortestFloat32,
} from '@moldau/schemas/data/exact-number';
import { formatDate, formatTime, formatTimestamp } from '@moldau/schemas/data/iso-time';
import { parseJsonBytes } from '@moldau/schemas/data/json';
import { decodeUtf8 } from '@moldau/schemas/data/value-text';
import {
  parquetMetadataAsync,
  parquetReadObjects,
  parquetSchema,
  type SchemaElement,
  type SchemaTree,
} from 'hyparquet';
import type { Row } from './table-row.ts';
import type { TableSchema } from './table-schema.ts';

const PAGE_LIMIT = { maxOutputLength: 256 * 1024 * 1024 };
const DECOMPRESSORS = {
  GZIP: (bytes: Uint8Array) => gunzipSync(bytes, PAGE_LIMIT),
  BROTLI: (bytes: Uint8Array) => brotliDecompressSync(bytes, PAGE_LIMIT),
  ZSTD: (bytes: Uint8Array) => zstdDecompressSync(bytes, PAGE_LIMIT),
};
const NANOS = { MILLIS: 1_000_000n, MICROS: 1000n, NANOS: 1n };
/** In a file's metadata, this key can list the indexes of the schema elements that have JSON text. */
const JSON_ELEMENTS_KEY = 'moldau.json.elements';

/**
 * @param schema that of the archive. It says which columns have JSON text, unless the file does.
 * @throws Error if the file is invalid
 */
export async function readExportedParquet(bytes: Uint8Array, schema: TableSchema): Promise<unknown[]> {
  const file = new Uint8Array(bytes).buffer;
  const metadata = await parquetMetadataAsync(file);
  const root = parquetSchema(metadata);
  const columns = new Map(root.children.map(({ element }) => [element.name, element]));
  const hasRecordRows = columns.has('_key') && columns.has('_time');
  const listed = metadata.key_value_metadata?.find(({ key }) => key === JSON_ELEMENTS_KEY)?.value;
  const jsonElements =
    listed === undefined
      ? schema.fields.map(({ name, type }) =>
          hasRecordRows && type.kind === 'json' ? columns.get(name) : undefined,
        )
      : (JSON.parse(listed) as number[]).map((index) => metadata.schema[index]);
  // Only plain JSON has this column. It has the whole value if the other cells do not.
  const original = hasRecordRows ? columns.get('_value') : undefined;
  for (const element of [...jsonElements, original])
    if (element?.converted_type === 'UTF8') element.converted_type = 'JSON';
  const rows = await parquetReadObjects({
    file,
    metadata: { ...metadata, schema: metadata.schema.map(toPhysical) },
    utf8: false,
    compressors: DECOMPRESSORS,
  });
  if (rows.length !== Number(metadata.num_rows)) throw new Error('a row group is incomplete');
  if (original === undefined) return rows.map((row) => convert(root, row, 'keep'));
  return rows.map((row) => {
    const { _key = null, _time = null, _value = null, ...fields } = convert(root, row, 'omit') as Row;
    return { ...((row['_value'] ?? null) === null ? fields : { _value }), _key, _time };
  });
}

function toPhysical(annotated: SchemaElement): SchemaElement {
  const { converted_type: type, logical_type: _, ...element } = annotated;
  return type === 'LIST' ? { ...element, converted_type: 'LIST' } : element;
}

/** In plain JSON, a null cell stands for an absent property. */
function convert({ element, children }: SchemaTree, value: unknown, nullFields: 'keep' | 'omit'): unknown {
  if (value === null || value === undefined) return null;
  if (children.length === 0) return convertPrimitive(element, value);
  const [first, second] = children[0]!.children;
  if (element.converted_type === 'LIST')
    return (value as unknown[]).map((item) => convert(first!, item, nullFields));
  if (element.converted_type === 'MAP') {
    const entries = (value as { key_value: Row[] }).key_value.map((entry) => [
      convert(first!, entry['key'], nullFields),
      convert(second!, entry['value'], nullFields),
    ]);
    return first!.element.converted_type === 'UTF8' ? Object.fromEntries(entries) : entries;
  }
  const fields = children.map((child) => [
    child.element.name,
    convert(child, (value as Row)[child.element.name], nullFields),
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
  if (value instanceof Uint8Array) return Buffer.from(value).toString('base64');
  if (typeof value === 'bigint') return fromBigInt(value);
  if (typeof value === 'number' && !Number.isFinite(value)) return String(value);
  return type === 'FLOAT' ? shortestFloat32(value as number) : value;
}
