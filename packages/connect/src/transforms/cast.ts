// Cast: changes the type of fields, or of a whole key or value. cast-value.ts has the rules.

import { getDefault, hasDefault } from '../data/conform.ts';
import { atField } from '../data/data-error.ts';
import { toPayload } from '../data/payload.ts';
import { type DataSchema, getField, memoizeBySchema, setField } from '../data/schema.ts';
import { list } from '../settings/setting.ts';
import { type CastType, castValue } from './cast-value.ts';
import { copyFields, definePartTransform, fieldSchema, NULL_TO_DEFAULT, withFields } from './transform.ts';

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

/** Maps field names to types. The empty name stands for the whole key or value. */
function parseCasts(spec: readonly string[]): ReadonlyMap<string, CastType | undefined> {
  return new Map(
    spec.map((item) => {
      const [field, type] = item.includes(':') ? item.split(':') : ['', item];
      return [field!.trim(), TYPES.get(type!.trim().toLowerCase())];
    }),
  );
}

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
  open({ spec, 'replace.null.with.default': defaults }) {
    const casts = parseCasts(spec) as ReadonlyMap<string, CastType>;
    const whole = casts.get('');
    const outputSchema = memoizeBySchema((schema) => {
      if (whole !== undefined) return castSchema(schema, whole);
      return withFields(
        schema,
        schema.fields!.map((field) => ({ ...castSchema(field, casts.get(field.field)), field: field.field })),
      );
    });
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      if (whole !== undefined)
        return { schema: schema && outputSchema(schema), value: castValue(value, schema, whole) };
      const fields = copyFields(data, defaults);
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

/** The result has no logical type. */
function castSchema(schema: DataSchema, type: CastType | undefined): DataSchema {
  if (type === undefined) return schema;
  const bare: DataSchema = { type, ...(schema.optional === true ? { optional: true } : {}) };
  return hasDefault(schema)
    ? { ...bare, default: toPayload(bare, castValue(getDefault(schema), schema, type)) }
    : bare;
}
