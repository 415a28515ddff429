// Flatten: moves the fields of nested structs to the top level, as `buyer.city`. Arrays are unchanged.
//
// Invariants: two fields that would get the same name reject the record. The total length of the new names is
// bounded, because each repeats the names of its parents.

import { hasDefault, isFieldHolder } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { checkDepth, ValueBudget } from '../data/limits.ts';
import {
  type DataSchema,
  type FieldSchema,
  getField,
  isPlainObject,
  memoizeBySchema,
  setField,
} from '../data/schema.ts';
import { string } from '../settings/setting.ts';
import { definePartTransform, duplicateField, orDefault, requireStruct, withFields } from './transform.ts';

export const flatten = definePartTransform({
  name: 'Flatten',
  doc: 'moves the fields of nested structs to the top level',
  configDef: { delimiter: string('the text between the names of a struct and its field', { default: '.' }) },
  open({ delimiter }) {
    const outputSchema = memoizeBySchema((schema) => withFields(schema, flatFields(schema, delimiter)));
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      const struct = requireStruct(data);
      return { schema: schema && outputSchema(schema), value: flatValue(struct, schema, delimiter) };
    };
  },
});

function flatValue(
  root: object,
  rootSchema: DataSchema | undefined,
  delimiter: string,
): Record<string, unknown> {
  const flat: Record<string, unknown> = {};
  const budget = new ValueBudget();
  const visit = (
    struct: object | null,
    schema: DataSchema | undefined,
    prefix: string,
    depth: number,
  ): void => {
    checkDepth(depth);
    const fields =
      schema?.fields?.map((field) => [field.field, field] as const) ??
      Object.keys(struct!).map((name) => [name, undefined] as const);
    for (const [name, field] of fields) {
      const flatName = prefix + name;
      budget.reserveText(flatName.length);
      const value = struct === null ? null : orDefault(getField(struct, name), field, true);
      if (field === undefined ? isFieldHolder(value) : field.type === 'struct')
        // Like Kafka, adds no delimiter after an empty name at the top level.
        visit(value as object | null, field, flatName && flatName + delimiter, depth + 1);
      else if (Object.hasOwn(flat, flatName)) throw duplicateField(flatName);
      else setField(flat, flatName, value);
    }
  };
  visit(root, rootSchema, '', 0);
  return flat;
}

/** A field of an optional struct becomes optional, and inherits its part of the struct's default. */
function flatFields(root: DataSchema, delimiter: string): readonly FieldSchema[] {
  const budget = new ValueBudget();
  const visit = (schema: DataSchema, prefix: string, optional: boolean, defaults: unknown): FieldSchema[] =>
    schema.fields!.flatMap((field) => {
      const name = prefix + field.field;
      budget.reserveText(name.length);
      const fallback = hasDefault(field)
        ? field.default
        : isPlainObject(defaults)
          ? getField(defaults, field.field)
          : undefined;
      const nullable = optional || field.optional === true;
      if (field.type === 'map') throw new DataError('Flatten does not support maps.', { path: [name] });
      if (field.type === 'struct') return visit(field, name && name + delimiter, nullable, fallback);
      return {
        ...field,
        field: name,
        ...(nullable ? { optional: true } : {}),
        ...(fallback === undefined || fallback === null ? {} : { default: fallback }),
      };
    });
  return visit(root, '', root.optional === true, root.default);
}
