// The Cast transform changes the type of fields, or of a whole key or value. Scalars are cast by Java's
// rules: a cast to an integer drops the fraction, and a cast to a float rounds.
//
// Invariant: a number outside the range of the target type is rejected. Java would keep its low bits, clamp
// it, or make it infinite.

import { conformInteger, getDefault, hasDefault } from '@moldau/schemas/data/conform';
import { atField, DataError, describeValue, mismatch } from '@moldau/schemas/data/data-error';
import { decimalParts, isNumeric, type Numeric, shortestFloat32 } from '@moldau/schemas/data/exact-number';
import { isConnectTemporal, temporalCount } from '@moldau/schemas/data/logical-type';
import { toPayload } from '@moldau/schemas/data/payload';
import {
  type DataSchema,
  getField,
  memoizeBySchema,
  type SchemaType,
  setField,
} from '@moldau/schemas/data/schema';
import { valueText } from '@moldau/schemas/data/value-text';
import { list } from '../config/config-def.ts';
import { copyFields, definePartTransform, fieldSchema, NULL_TO_DEFAULT, withFields } from './transform.ts';

export type CastType = Exclude<SchemaType, 'bytes' | 'array' | 'map' | 'struct' | 'json'>;

const INTEGER = /^[+-]?\d{1,100}$/;
const FLOAT = /^[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:[eE][+-]?\d+)?[fFdD]?|NaN|Infinity)$/;

const TYPES: ReadonlyMap<string, CastType> = new Map([
  ['int8', 'int8'],
  ['int16', 'int16'],
  ['int32', 'int32'],
  ['int64', 'int64'],
  ['float32', 'float'],
  ['float64', 'double'],
  ['boolean', 'boolean'],
  ['string', 'string'],
]);

export const cast = definePartTransform({
  name: 'Cast',
  doc: 'changes the type of fields, or of the whole key or value',
  configDef: {
    spec: list(
      'fields with their types, such as amount:int32,price:float64, or one type for the whole key or value. The types are int8, int16, int32, int64, float32, float64, boolean and string',
    ),
    ...NULL_TO_DEFAULT,
  },
  check({ spec }) {
    const invalid = spec.find(
      (item) => item.split(':').length > 2 || [...parseCasts([item]).values()].includes(undefined),
    );
    if (invalid !== undefined)
      return [`"spec": "${invalid}" is not field:type. The types are ${[...TYPES.keys()].join(', ')}.`];
    const casts = parseCasts(spec);
    return casts.has('') && casts.size > 1
      ? ['"spec" cannot have both a type for the whole value and fields.']
      : [];
  },
  open({ spec, 'replace.null.with.default': replaceNull }) {
    const casts = parseCasts(spec) as ReadonlyMap<string, CastType>;
    const wholeValueType = casts.get('');
    const outputSchema = memoizeBySchema((schema) => {
      if (wholeValueType !== undefined) return castSchema(schema, wholeValueType);
      return withFields(
        schema,
        schema.fields!.map((field) => ({ ...castSchema(field, casts.get(field.field)), field: field.field })),
      );
    });
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      if (wholeValueType !== undefined)
        return { schema: schema && outputSchema(schema), value: castValue(value, schema, wholeValueType) };
      const fields = copyFields(data, replaceNull);
      for (const [name, type] of casts)
        try {
          const field = fieldSchema(schema, name);
          if (schema === undefined || field !== undefined)
            setField(fields, name, castValue(getField(fields, name), field, type));
        } catch (error) {
          throw atField(name, error);
        }
      return { schema: schema && outputSchema(schema), value: fields };
    };
  },
});

/**
 * Casts a value. `schema` is the value's current schema.
 *
 * @throws DataError if the value cannot be cast
 */
export function castValue(value: unknown, schema: DataSchema | undefined, to: CastType): unknown {
  if (value === null || value === undefined) return null;
  const result = castScalar(value, schema, to);
  // If there is no schema, a float without a fraction must be written as `10.0`. Otherwise it would be
  // mistaken for an integer.
  const isSchemalessFloat =
    schema === undefined && (to === 'float' || to === 'double') && Number.isFinite(result);
  return isSchemalessFloat ? toPayload({ type: to }, result) : result;
}

function castScalar(value: unknown, schema: DataSchema | undefined, to: CastType): unknown {
  const isScalar =
    typeof value !== 'object' || isNumeric(value) || value instanceof Uint8Array || value instanceof Date;
  if (isScalar && to === 'string') return valueText(value, schema);
  if (schema !== undefined && isConnectTemporal(schema)) return castNumber(temporalCount(schema, value), to);
  if (typeof value === 'string') return castText(value, to);
  if (typeof value === 'boolean') return castNumber(Number(value), to);
  if (isNumeric(value)) return castNumber(schema?.type === 'float' ? Math.fround(Number(value)) : value, to);
  throw new DataError(`Cannot cast ${describeValue(value)} to ${to}.`);
}

function castText(text: string, to: CastType): unknown {
  if (to === 'boolean') return text.toLowerCase() === 'true';
  if (to !== 'float' && to !== 'double') {
    if (!INTEGER.test(text)) throw mismatch(`the text of an ${to}`, text);
    return castNumber(BigInt(text), to);
  }
  if (!FLOAT.test(text.trim())) throw mismatch('the text of a number', text);
  return castFloat(Number.parseFloat(text), to, /\d/.test(text), text);
}

function castNumber(value: Numeric, to: CastType): unknown {
  const finite = typeof value !== 'number' || Number.isFinite(value);
  if (to === 'float' || to === 'double') return castFloat(Number(value), to, finite, value);
  if (to === 'boolean') return Math.abs(Number(value)) >= 1;
  if (!finite) throw new DataError(`Cannot cast ${describeValue(value)} to ${to}.`);
  if (typeof value === 'number') return conformInteger(to as 'int64', BigInt(Math.trunc(value)));
  const { unscaled, scale } = decimalParts(value);
  return conformInteger(to as 'int64', scale > 0 ? unscaled / 10n ** BigInt(scale) : value);
}

function castFloat(number: number, to: 'float' | 'double', finite: boolean, original: unknown): number {
  const result = to === 'float' ? shortestFloat32(number) : number;
  if (finite && !Number.isFinite(result))
    throw new DataError(`The number ${describeValue(original)} is outside the range of ${to}.`);
  return result;
}

/**
 * Parses `spec` into a map from field name to type. The empty name stands for the whole key or value. An
 * unknown type is mapped to undefined.
 */
function parseCasts(spec: readonly string[]): ReadonlyMap<string, CastType | undefined> {
  return new Map(
    spec.map((item) => {
      const [field, type] = item.includes(':') ? item.split(':') : ['', item];
      return [field!.trim(), TYPES.get(type!.trim().toLowerCase())];
    }),
  );
}

/**
 * Returns the schema of a value after a cast to `type`. The new schema has no logical type. If `type` is
 * undefined, returns `schema` unchanged.
 */
function castSchema(schema: DataSchema, type: CastType | undefined): DataSchema {
  if (type === undefined) return schema;
  const bare: DataSchema = { type, ...(schema.optional === true ? { optional: true } : {}) };
  return hasDefault(schema)
    ? { ...bare, default: toPayload(bare, castValue(getDefault(schema), schema, type)) }
    : bare;
}
