// Encodes a column in the memory layout of DuckDB's C API, so that it takes a few native calls to write
// instead of one for each value. All numbers are little-endian.
//
//   list     offset in the child (8) | length (8)
//   string   length (4) | bytes, padded with zeros (12)                    up to 12 bytes
//            length (4) | first bytes (4) | offset in `strings` (8)        longer

import type { ColumnType } from '../tables/table.ts';

export const STRING_BYTES = 16;
export const MAX_INLINE_BYTES = 12;

export interface EncodedVector {
  /** One bit for each value, which is 0 for null. It is absent if no value is null. */
  readonly validity?: ArrayBuffer | undefined;
  readonly data?: ArrayBuffer;
  readonly strings?: Uint8Array | undefined;
  readonly items?: { readonly count: number; readonly vector: EncodedVector };
  readonly fields?: readonly EncodedVector[];
}

type Values<T = unknown> = readonly (T | null | undefined)[];

const encoder = new TextEncoder();

export function encodeVector(type: ColumnType, values: Values): EncodedVector {
  return { validity: encodeValidity(values), ...encodeValues(type, values) };
}

function encodeValues(type: ColumnType, values: Values): EncodedVector {
  switch (type.kind) {
    case 'boolean':
      return { data: new Uint8Array(values as number[]).buffer };
    case 'integer':
    case 'date':
      return { data: new Int32Array(values as number[]).buffer };
    case 'float':
      return { data: new Float32Array(values as number[]).buffer };
    case 'double':
      return { data: new Float64Array(values as number[]).buffer };
    case 'bigint':
    case 'time':
    case 'time_ns':
    case 'timestamp':
    case 'timestamp_ns':
    case 'timestamptz':
    case 'timestamptz_ns':
      return encodeIntegers(values, 8);
    case 'hugeint':
      return encodeIntegers(values, 16);
    case 'decimal':
      if (type.precision > 9) return encodeIntegers(values, type.precision > 18 ? 16 : 8);
      return { data: new (type.precision > 4 ? Int32Array : Int16Array)(values.map(Number)).buffer };
    case 'text':
    case 'json':
      return encodeTexts(values as Values<string>);
    case 'bytes': {
      const parts = (values as Values<Uint8Array>).map((value) => value ?? new Uint8Array());
      return encodeStrings(
        Buffer.concat(parts),
        parts.map((part) => part.length),
      );
    }
    case 'list':
      return encodeLists(values, (items) => encodeVector(type.items, items));
    case 'map':
      return encodeLists(values, (entries) => encodeStructs([type.keys, type.values], entries));
    default:
      return encodeStructs(
        type.fields.map((field) => field.type),
        values,
      );
  }
}

function encodeValidity(values: Values): ArrayBuffer | undefined {
  let bits: Uint8Array<ArrayBuffer> | undefined;
  for (let i = 0; i < values.length; i++) {
    if (values[i] !== null && values[i] !== undefined) continue;
    bits ??= new Uint8Array(Math.ceil(values.length / 64) * 8).fill(0xff);
    bits[i >> 3]! &= ~(1 << (i & 7));
  }
  return bits?.buffer;
}

function encodeIntegers(values: Values, width: 8 | 16): EncodedVector {
  const view = new DataView(new ArrayBuffer(values.length * width));
  for (let i = 0; i < values.length; i++) {
    const value = (values[i] ?? 0) as number | bigint;
    if (typeof value === 'number') {
      view.setUint32(i * width, value, true);
      view.setInt32(i * width + 4, Math.floor(value / 2 ** 32), true);
    } else view.setBigInt64(i * width, value, true);
    if (width === 16) view.setBigInt64(i * width + 8, BigInt(value) >> 64n, true);
  }
  return { data: view.buffer };
}

function encodeTexts(values: Values<string>): EncodedVector {
  const joined = values.join('');
  if (Buffer.byteLength(joined) === joined.length)
    return encodeStrings(
      encoder.encode(joined),
      values.map((value) => value?.length ?? 0),
    );
  // Lone surrogates of adjacent values must not form a pair.
  const texts = values.map((value) => value?.toWellFormed() ?? '');
  return encodeStrings(
    encoder.encode(texts.join('')),
    texts.map((text) => Buffer.byteLength(text)),
  );
}

function encodeStrings(strings: Uint8Array, lengths: readonly number[]): EncodedVector {
  const bytes = new Uint8Array(lengths.length * STRING_BYTES);
  const view = new DataView(bytes.buffer);
  let hasLongString = false;
  let offset = 0;
  let at = 0;
  for (const length of lengths) {
    const isLong = length > MAX_INLINE_BYTES;
    view.setUint32(at, length, true);
    for (let i = 0; i < (isLong ? 4 : length); i++) bytes[at + 4 + i] = strings[offset + i]!;
    if (isLong) view.setUint32(at + 8, offset, true);
    hasLongString ||= isLong;
    offset += length;
    at += STRING_BYTES;
  }
  return { data: bytes.buffer, strings: hasLongString ? strings : undefined };
}

function encodeLists(lists: Values, encodeItems: (items: Values) => EncodedVector): EncodedVector {
  const entries: number[] = [];
  const items: unknown[] = [];
  for (const list of lists as Values<Values>) {
    entries.push(items.length, list?.length ?? 0);
    for (const item of list ?? []) items.push(item);
  }
  return { ...encodeIntegers(entries, 8), items: { count: items.length, vector: encodeItems(items) } };
}

function encodeStructs(types: readonly ColumnType[], values: Values): EncodedVector {
  const structs = values as Values<Values>;
  return {
    fields: types.map((type, i) =>
      encodeVector(
        type,
        structs.map((struct) => struct?.[i]),
      ),
    ),
  };
}
