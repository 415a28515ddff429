// MaskField: replaces the values of fields with an empty value of the same type, or with a constant.

import { conform } from '../data/conform.ts';
import { atField, DataError, describeValue } from '../data/data-error.ts';
import { ExactNumber, isIntegerLiteral, isNumeric, type Numeric } from '../data/exact-number.ts';
import { isDecimal, isTime, getTemporalType, temporalValue } from '../data/logical-type.ts';
import { type DataSchema, getField, isPlainObject, setField } from '../data/schema.ts';
import { list, optional, nonEmptyString } from '../settings/setting.ts';
import { type CastType, castValue } from './cast-value.ts';
import { copyFields, definePartTransform, fieldSchema, NULL_TO_DEFAULT } from './transform.ts';

export const maskField = definePartTransform({
  name: 'MaskField',
  doc: 'replaces the values of fields with 0, false, an empty string and so on',
  configDef: {
    fields: list('the fields to mask'),
    replacement: optional(nonEmptyString('the value to use instead, for numbers and strings')),
    ...NULL_TO_DEFAULT,
  },
  open({ fields: names, replacement, 'replace.null.with.default': defaults }) {
    return (data) => {
      const { schema } = data;
      const fields = copyFields(data, defaults);
      for (const name of new Set(names))
        try {
          const field = fieldSchema(schema, name);
          if (schema !== undefined && field === undefined) continue;
          const value = getField(fields, name) ?? null;
          setField(
            fields,
            name,
            value === null ? null : masked(value, field?.type === 'json' ? undefined : field, replacement),
          );
        } catch (error) {
          throw atField(name, error);
        }
      return { schema, value: fields };
    };
  },
});

function masked(value: unknown, schema: DataSchema | undefined, replacement: string | undefined): unknown {
  if (replacement === undefined && getTemporalType(schema) !== undefined) return temporalValue(schema!, 0n);
  if (typeof value === 'string') return replacement ?? '';
  if (isNumeric(value) && (schema === undefined || !isTime(schema)))
    return maskedNumber(value, schema, replacement ?? '0');
  if (replacement === undefined) {
    if (typeof value === 'boolean') return false;
    if (value instanceof Date) return new Date(0);
    if (Array.isArray(value)) return [];
    if (value instanceof Map) return new Map();
    if (isPlainObject(value) && schema?.type !== 'struct') return {};
  }
  // The message must not reveal the value.
  const type =
    schema?.type ??
    (typeof value === 'object' ? describeValue(value).replace(/^the date.*/, 'a date') : typeof value);
  throw new DataError(
    `Cannot mask a value of this type (${type})${replacement === undefined ? '' : ' with "replacement"'}.`,
  );
}

function maskedNumber(value: Numeric, schema: DataSchema | undefined, replacement: string): unknown {
  if (schema !== undefined && isDecimal(schema)) return conform(schema, new ExactNumber(replacement));
  const type = (schema?.type ?? (isIntegerLiteral(value) ? 'int64' : 'double')) as CastType;
  const exact = /^[+-]?\d+$/.test(replacement);
  // Like Kafka, accepts `1.5` for an integer field and drops the fraction.
  return castValue(
    exact ? replacement : castValue(replacement, undefined, 'double'),
    schema && { type: 'string' },
    type,
  );
}
