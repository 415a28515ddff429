// Converts Debezium's representations of bit strings, geometric types, vectors and `hstore` back to the text
// that PostgreSQL accepts for such a column.

import { mismatch } from '@moldau/schemas/data/data-error';
import { parseJson } from '@moldau/schemas/data/json';
import { type DataSchema, getField, isPlainObject } from '@moldau/schemas/data/schema';
import type { ColumnType } from './table-definition.ts';

/**
 * Returns the input text of a value, for a column whose type has no encoding of its own.
 *
 * @throws DataError if the value is neither a string nor one of Debezium's representations
 */
export function toInputSyntax(value: unknown, schema: DataSchema | undefined, column: ColumnType): string {
  const text = convert(value, schema, column);
  if (typeof text !== 'string') throw mismatch("a string in the column type's input syntax", value);
  return text;
}

/** The column's type decides, because Protobuf does not keep the names of structs and arrays. */
function convert(value: unknown, schema: DataSchema | undefined, column: ColumnType): unknown {
  const type = column.ownName ?? column.name;
  if (type === 'bit' || type === 'varbit') return toBits(value, column);
  if (type === 'oid' && typeof value === 'number') return String(value);
  if (type === 'hstore' && (schema?.name === 'io.debezium.data.Json' || schema?.type === 'map'))
    return toHstore(typeof value === 'string' ? parseJson(value) : value);
  if ((type === 'vector' || type === 'halfvec') && Array.isArray(value))
    return `[${value.map(format).join()}]`;
  if (!isPlainObject(value)) return value;
  const fields = (struct: object, ...names: string[]): string =>
    names.map((each) => format(getField(struct, each))).join();
  switch (type) {
    case 'sparsevec':
      return (
        value.vector instanceof Map &&
        `{${Array.from(value.vector, (entry) => entry.map(format).join(':')).join()}}/${fields(value, 'dimensions')}`
      );
    case 'point':
      return `(${fields(value, 'x', 'y')})`;
    case 'line':
      return `{${fields(value, 'a', 'b', 'c')}}`;
    case 'circle':
      return (
        isPlainObject(value.center) && `<(${fields(value.center, 'x', 'y')}),${fields(value, 'radius')}>`
      );
    default:
      return (
        value.wkb instanceof Uint8Array &&
        isPlainObject(value.extensions) &&
        value.extensions.type === type &&
        toShape(Buffer.from(value.wkb), value.extensions)
      );
  }
}

function format(number: unknown): string {
  if (typeof number !== 'number') throw mismatch('a number', number);
  return Object.is(number, -0) ? '-0' : String(number);
}

function toBits(value: unknown, { name, modifier }: ColumnType): unknown {
  if (typeof value === 'boolean') return String(Number(value));
  if (!(value instanceof Uint8Array)) return value;
  const bits = BigInt(`0x0${Buffer.from(value).reverse().toString('hex')}`)
    .toString(2)
    .replace(/^0$/, '');
  return name === 'bit' ? bits.padStart(modifier, '0') : bits;
}

function toHstore(entries: unknown): unknown {
  if (!isPlainObject(entries)) return undefined;
  const quote = (text: unknown): string => {
    if (text !== null && typeof text !== 'string') throw mismatch('a string', text);
    return text === null ? 'NULL' : `"${text.replaceAll(/["\\]/g, '\\$&')}"`;
  };
  return Object.entries(entries)
    .map((entry) => entry.map(quote).join('=>'))
    .join();
}

/** See source/values/geometric-formats.ts for the format. */
function toShape(wkb: Buffer, { type, closed }: Readonly<Record<string, unknown>>): unknown {
  const isRing = type === 'polygon' || type === 'box';
  const start = isRing ? 13 : 9;
  if (wkb[0] !== 1 || wkb.length < start || wkb.length !== start + 16 * wkb.readUInt32LE(start - 4))
    return undefined;
  const points: string[] = [];
  for (let at = start; at < wkb.length; at += 16)
    points.push(`(${format(wkb.readDoubleLE(at))},${format(wkb.readDoubleLE(at + 8))})`);
  if (type === 'box') return `${points[0]},${points[2]}`;
  if (isRing) return `(${points.slice(0, -1).join()})`;
  return closed === 'true' ? `(${points.join()})` : `[${points.join()}]`;
}
