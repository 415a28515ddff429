// Cast: fields, or a whole key or value, as another type.

import { defaultOf, hasDefault } from '../data/conform.ts';
import { toPayload } from '../data/payload.ts';
import { type DataSchema, remembered } from '../data/schema.ts';
import { list } from '../settings/setting.ts';
import { type CastType, castValue } from './cast-value.ts';
import { definePartTransform, fieldsOf, NULL_TO_DEFAULT, orDefault } from './transform.ts';

const TYPES: Readonly<Record<string, CastType>> = {
  int8: 'int8',
  int16: 'int16',
  int32: 'int32',
  int64: 'int64',
  float32: 'float',
  float64: 'double',
  boolean: 'boolean',
  string: 'string',
};

/** Fields to types; '' for the whole. */
function castsOf(spec: readonly string[]): ReadonlyMap<string, CastType | undefined> {
  return new Map(
    spec.map((each) => {
      const [field, type] = each.includes(':') ? each.split(':') : ['', each];
      return [field!.trim(), TYPES[type!.trim().toLowerCase()]];
    }),
  );
}

export const cast = definePartTransform({
  name: 'Cast',
  doc: 'gives fields, or the whole, another type',
  settings: {
    spec: list(
      'fields with their types, as amount:int32, price:float64; or one type for the whole. There are int8, int16, int32, int64, float32, float64, boolean and string',
    ),
    ...NULL_TO_DEFAULT,
  },
  check({ spec }) {
    const casts = castsOf(spec);
    const wrong = spec.find(
      (each) => each.split(':').length > 2 || [...castsOf([each]).values()].includes(undefined),
    );
    if (wrong !== undefined)
      return [`"spec": "${wrong}" is no field with a type; there are ${Object.keys(TYPES).join(', ')}.`];
    return casts.has('') && casts.size > 1 ? ['"spec" has a type for the whole, and fields besides.'] : [];
  },
  open({ spec, 'replace.null.with.default': defaults }) {
    const casts = castsOf(spec) as ReadonlyMap<string, CastType>;
    const whole = casts.get('');
    const schemaOf = remembered((schema) =>
      whole === undefined
        ? {
            ...schema,
            fields: schema.fields!.map((field) => ({
              ...castSchema(field, casts.get(field.field)),
              field: field.field,
            })),
          }
        : castSchema(schema, whole),
    );
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      if (whole !== undefined)
        return { schema: schema && schemaOf(schema), value: castValue(value, schema, whole) };
      const fields: Record<string, unknown> = { ...fieldsOf(data) };
      if (schema === undefined)
        for (const [name, type] of casts) fields[name] = castValue(fields[name], undefined, type);
      for (const field of schema?.fields ?? []) {
        const type = casts.get(field.field);
        const old = orDefault(fields[field.field], field, defaults);
        fields[field.field] = type === undefined ? old : castValue(old, field, type);
      }
      return { schema: schema && schemaOf(schema), value: fields };
    };
  },
});

/** What the type means beyond its bytes is lost. */
function castSchema(schema: DataSchema, type: CastType | undefined): DataSchema {
  if (type === undefined) return schema;
  const bare: DataSchema = { type, ...(schema.optional === true ? { optional: true } : {}) };
  return hasDefault(schema)
    ? { ...bare, default: toPayload(bare, castValue(defaultOf(schema), schema, type)) }
    : bare;
}
