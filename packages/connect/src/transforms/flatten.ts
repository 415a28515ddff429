// Flatten: the fields of objects inside as fields of the outermost one, `buyer.city` for one. Lists stay as they are.

import { hasDefault } from '../data/conform.ts';
import { type DataSchema, type FieldSchema, remembered } from '../data/schema.ts';
import { anyText } from '../settings/setting.ts';
import { definePartTransform, type Fields, fieldsOf, isObject, orDefault } from './transform.ts';

export const flatten = definePartTransform({
  name: 'Flatten',
  doc: 'makes fields of nested objects fields of the outermost one',
  settings: { delimiter: anyText('what stands between the names', { default: '.' }) },
  open({ delimiter }) {
    const schemaOf = remembered((schema) => {
      const { default: _, ...bare } = schema;
      return { ...bare, fields: flatFields(schema, '', delimiter, schema.optional === true, schema.default) };
    });
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      const flat: Record<string, unknown> = {};
      flattenInto(flat, fieldsOf(data), schema, '', delimiter);
      return { schema: schema && schemaOf(schema), value: flat };
    };
  },
});

function flattenInto(
  flat: Record<string, unknown>,
  fields: Fields,
  schema: DataSchema | undefined,
  before: string,
  delimiter: string,
): void {
  const known = schema?.fields?.map((field) => [field.field, field] as const);
  for (const [name, field] of known ?? Object.keys(fields).map((name) => [name, undefined] as const)) {
    const value = orDefault(fields[name], field, true);
    const nested = field === undefined ? isObject(value) : field.type === 'struct' && value !== null;
    if (nested) flattenInto(flat, value as Fields, field, before + name + delimiter, delimiter);
    else if (field?.type !== 'struct') flat[before + name] = value;
  }
}

/** What is in an optional object is optional, and has the default that the object has for it. */
function flatFields(
  schema: DataSchema,
  before: string,
  delimiter: string,
  optional: boolean,
  defaults: unknown,
): readonly FieldSchema[] {
  return schema.fields!.flatMap((field) => {
    const own = hasDefault(field) ? field.default : (defaults as Fields | undefined)?.[field.field];
    const mayMiss = optional || field.optional === true;
    if (field.type === 'map')
      throw new TypeError(`its field "${before}${field.field}" is a map, which cannot be flattened`);
    if (field.type === 'struct')
      return flatFields(field, before + field.field + delimiter, delimiter, mayMiss, own);
    return {
      ...field,
      field: before + field.field,
      ...(mayMiss ? { optional: true } : {}),
      ...(own === undefined || own === null ? {} : { default: own }),
    };
  });
}
