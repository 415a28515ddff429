// Converts decoded values to cells, which are the representations that `ColumnType` lists.
//
// Invariant: a cell equals its value. A part that does not fit becomes null, and is reported.

import { resolveFields } from '@moldau/schemas/codec/resolve-fields';
import { DataError, describeValue } from '@moldau/schemas/data/data-error';
import { isNumeric, shortestFloat32, toUnscaled } from '@moldau/schemas/data/exact-number';
import { parseJson } from '@moldau/schemas/data/json';
import { decimalValue, getLogicalType, temporalText } from '@moldau/schemas/data/logical-type';
import { stringifyJson } from '@moldau/schemas/data/payload';
import { type DataSchema, getField, isPlainObject } from '@moldau/schemas/data/schema';
import type { ColumnType } from '../tables/table.ts';
import { foldCase } from './field-names.ts';
import { findDouble } from './number-range.ts';
import { getTimeKind, readTime, type TimeKind, toTimeCell } from './time-cells.ts';
import type { FieldColumn } from './type-inference.ts';

export type CellConverter = (value: unknown) => unknown;
/** Receives a sentence about a value that does not fit. */
type OnMisfit = (detail: string) => void;

const INTEGER_BITS = { integer: 32n, bigint: 64n, hugeint: 128n };
/** Decimals below this have at most 15 digits, so no two of them are the same double. */
const MAX_FAST_UNSCALED = 1e15;
/** Larger powers of ten are not doubles. */
const MAX_FAST_SCALE = 22;

/**
 * @param type a result of chooseColumns()
 * @param schema the schema of the values, or undefined for JSON
 */
export function createCellConverter(
  type: ColumnType,
  schema: DataSchema | undefined,
  onMisfit: OnMisfit,
): CellConverter {
  const convert = selectConverter(type, schema?.type === 'json' ? undefined : schema, onMisfit);
  const maxSize = 'maxDigits' in type ? 10 ** type.maxDigits : Infinity;
  return (value) => {
    if (value === null || value === undefined) return null;
    if (maxSize < Infinity && isNumeric(value) && Math.abs(Number(value)) >= maxSize) {
      onMisfit(`The query fails with a number as large as ${describeValue(value)}.`);
      return null;
    }
    try {
      const cell = convert(value);
      if (cell !== undefined) return cell;
      onMisfit(`The type ${type.kind} cannot hold ${describeValue(value)}.`);
    } catch (error) {
      if (!(error instanceof DataError)) throw error;
      onMisfit(error.message);
    }
    return null;
  };
}

/** Returns a function from an object with the schema `parent` to the cell of one of its fields. */
export function createFieldConverter(
  column: FieldColumn,
  parent: DataSchema | undefined,
  onMisfit: OnMisfit,
): (object: object) => unknown {
  const { field, type, readers } = column;
  const checkSpelling = createSpellingCheck(column, onMisfit);
  const resolved = parent && resolveFields(parent, readers).find(({ name }) => name === field);
  const convert = createCellConverter(type, resolved?.schema, onMisfit);
  const isRenamed = resolved === undefined && parent?.fields?.some((each) => each.field === field) === true;
  if (isRenamed) return () => null;
  return (object) => {
    const value = resolved === undefined ? getField(object, field) : resolved.read(object);
    checkSpelling?.(object, value !== undefined);
    return convert(value);
  };
}

/** Returns a function that reports `PAGE` if the object lacks `page`, or if the query names both. */
function createSpellingCheck(
  { field, names }: FieldColumn,
  onMisfit: OnMisfit,
): ((object: object, hasField: boolean) => void) | undefined {
  if (names === undefined) return undefined;
  const key = foldCase(field);
  const isVariant = (name: string): boolean =>
    name.length === key.length && name !== field && foldCase(name) === key && !names.isSuffixed(name);
  const spelled = [...names.usage.names].filter(isVariant);
  return (object, hasField) => {
    if (hasField && spelled.length === 0) return;
    const variants = hasField ? spelled : Object.keys(object).filter(isVariant);
    const name = variants.find((each) => (getField(object, each) ?? null) !== null);
    if (name !== undefined)
      onMisfit(`It spells the field ${describeValue(name)}, which is the column ${name}_1.`);
  };
}

/** Returns a function that reports the first field of an object that has a value but no column. */
export function createFieldCheck(
  fields: readonly FieldColumn[],
  parent: DataSchema | undefined,
  onMisfit: OnMisfit,
): (object: Readonly<Record<string, unknown>>) => void {
  const known = new Set(fields.map(({ field }) => field));
  for (const { name, schema } of parent === undefined ? [] : resolveFields(parent, fields[0]?.readers ?? []))
    if (known.has(name)) known.add(schema.field);
  return (object) => {
    const name = Object.keys(object).find((each) => !known.has(each) && object[each] !== null);
    if (name !== undefined) onMisfit(`Its field ${describeValue(name)} is omitted.`);
  };
}

/** Returns whether a value has fields. A map or a decimal can also be a plain object. */
export function isStruct(
  value: unknown,
  schema: DataSchema | undefined,
): value is Readonly<Record<string, unknown>> {
  return (
    isPlainObject(value) &&
    (schema === undefined || (schema.type === 'struct' && getLogicalType(schema) === undefined))
  );
}

/** The result takes no null. For a misfit, it returns undefined or throws DataError. */
function selectConverter(
  type: ColumnType,
  schema: DataSchema | undefined,
  onMisfit: OnMisfit,
): CellConverter {
  switch (type.kind) {
    case 'boolean':
      return (value) => (typeof value === 'boolean' ? value : undefined);
    case 'integer':
    case 'bigint':
    case 'hugeint':
      return fromNumber(schema, unscaledConverter(0, 2n ** (INTEGER_BITS[type.kind] - 1n), true));
    case 'decimal':
      return fromNumber(schema, unscaledConverter(type.scale, 10n ** BigInt(type.precision), false));
    case 'float':
      return (value) =>
        schema?.type === 'float' || (typeof value === 'number' && shortestFloat32(value) === value)
          ? value
          : undefined;
    case 'double':
      return fromNumber(schema, (value) => (isNumeric(value) ? findDouble(value) : undefined));
    case 'text':
      return textConverter(schema);
    case 'bytes':
      return (value) =>
        value instanceof Uint8Array
          ? value
          : schema?.type === 'string'
            ? Buffer.from(value as string)
            : undefined;
    case 'json':
      return getLogicalType(schema)?.kind === 'jsonText'
        ? (value) => stringifyJson(parseJson(value as string))
        : (value) => stringifyJson(value, schema);
    case 'list': {
      const convert = createCellConverter(type.items, schema?.items, onMisfit);
      return (value) => (Array.isArray(value) ? value.map((item) => convert(item)) : undefined);
    }
    case 'map':
      return mapConverter(type, schema, onMisfit);
    case 'struct':
      return structConverter(type, schema, onMisfit);
    default:
      return timeConverter(type.kind, schema);
  }
}

function fromNumber(schema: DataSchema | undefined, convert: CellConverter): CellConverter {
  if (schema === undefined) return convert;
  if (getTimeKind(schema) !== undefined) return () => undefined;
  return schema.type === 'struct' ? (value) => convert(decimalValue(schema, value)) : convert;
}

function unscaledConverter(scale: number, limit: bigint, allowsNegativeLimit: boolean): CellConverter {
  const factor = Number(`1e${scale}`);
  const fastLimit = scale > MAX_FAST_SCALE ? 0 : Math.min(MAX_FAST_UNSCALED, Number(limit));
  const min = allowsNegativeLimit ? -limit : 1n - limit;
  return (value) => {
    if (typeof value === 'number') {
      const rounded = Math.round(value * factor);
      if (Math.abs(rounded) < fastLimit && rounded / factor === value) return rounded;
    } else if (!isNumeric(value)) return undefined;
    const unscaled = toUnscaled(value, scale);
    if (unscaled < min || unscaled >= limit) return undefined;
    return Number.isSafeInteger(Number(unscaled)) ? Number(unscaled) : unscaled;
  };
}

function textConverter(schema: DataSchema | undefined): CellConverter {
  if (schema !== undefined && schema.type !== 'string' && getTimeKind(schema) !== undefined)
    return (value) => temporalText(schema, value);
  return (value) => (typeof value === 'string' && value.isWellFormed() ? value : undefined);
}

function timeConverter(kind: string, schema: DataSchema | undefined): CellConverter {
  const hasNanos = kind.endsWith('_ns');
  const timeKind = kind.replace('_ns', '') as TimeKind;
  return (value) => {
    // PostgreSQL writes these for any kind of time.
    if (timeKind !== 'time' && (value === 'infinity' || value === '-infinity'))
      return toTimeCell({ kind: timeKind, nanos: value }, hasNanos);
    const time = readTime(value, schema);
    return time?.kind === timeKind ? toTimeCell(time, hasNanos) : undefined;
  };
}

function mapConverter(
  type: Extract<ColumnType, { kind: 'map' }>,
  schema: DataSchema | undefined,
  onMisfit: OnMisfit,
): CellConverter {
  const convertKey = createCellConverter(type.keys, schema?.keys, onMisfit);
  const convertValue = createCellConverter(type.values, schema?.values, onMisfit);
  return (value) => {
    if (schema === undefined ? !isPlainObject(value) : schema.type !== 'map') return undefined;
    const entries = value instanceof Map ? [...value] : Object.entries(value as object);
    const cells = entries.map(([key, item]) => [convertKey(key), convertValue(item)]);
    return cells.some(([key]) => key === null) ? undefined : cells;
  };
}

function structConverter(
  type: Extract<ColumnType, { kind: 'struct' }>,
  schema: DataSchema | undefined,
  onMisfit: OnMisfit,
): CellConverter {
  const fields = type.fields as readonly FieldColumn[];
  const converters = fields.map((field) => createFieldConverter(field, schema, onMisfit));
  const checkFields = createFieldCheck(fields, schema, onMisfit);
  return (value) => {
    if (!isStruct(value, schema)) return undefined;
    if (type.isPartial !== true) checkFields(value);
    return converters.map((convert) => convert(value));
  };
}
