// The transforms that change the fields of a key or value.
//
// With syntax V1, a field path is one field name. With V2 (KIP-821), dots select nested fields and backticks
// quote names that contain dots:
//
//     buyer.address.city        `shop.name`.city
//
// Invariants:
// - ReplaceField never overwrites another field in a rename.
// - Flatten rejects a record if two of its fields would get the same name.
// - Flatten limits the total length of the new names. Each name repeats the names of its parents, so the
//   total could otherwise far exceed the record's size.

import { conform, hasDefault, isFieldHolder } from '@moldau/schemas/data/conform';
import { atField, DataError, describeValue } from '@moldau/schemas/data/data-error';
import { ExactNumber, isIntegerLiteral, isNumeric, type Numeric } from '@moldau/schemas/data/exact-number';
import { checkDepth, ValueBudget } from '@moldau/schemas/data/limits';
import {
  getTemporalType,
  isDecimal,
  isConnectTemporal,
  temporalValue,
} from '@moldau/schemas/data/logical-type';
import {
  type Data,
  type DataSchema,
  type FieldSchema,
  getField,
  isPlainObject,
  memoizeBySchema,
  setField,
  TIMESTAMP,
} from '@moldau/schemas/data/schema';
import { integer, list, nonEmptyString, oneOf, optional, string } from '../config/config-def.ts';
import { type CastType, castValue } from './cast.ts';
import {
  copyFields,
  type DataRecord,
  definePartTransform,
  defineTransform,
  duplicateFieldError,
  fieldSchema,
  NULL_TO_DEFAULT,
  orDefault,
  requireField,
  requireStruct,
  withFields,
} from './transform.ts';

/** A quoted name ends at the first unescaped backtick that is followed by a dot or the end of the text. */
const QUOTED = /^`((?:\\`|\\(?!`)|[^\\])*?)`(?:\.([^]*)|$)/;
const PLAIN = /^([^.]*)(?:\.([^]*))?$/;

/** Returns the field names in a path, or undefined if a backtick is not closed. */
function parseFieldPath(text: string, syntax: 'V1' | 'V2'): readonly string[] | undefined {
  if (syntax === 'V1') return [text];
  const steps: string[] = [];
  let rest: string | undefined = text;
  while (rest !== undefined) {
    const found: RegExpExecArray | null = (rest.startsWith('`') ? QUOTED : PLAIN).exec(rest);
    if (found === null) return undefined;
    steps.push(found[1]!.replaceAll('\\`.', '`.'));
    rest = found[2];
  }
  return steps;
}

export const extractField = definePartTransform({
  name: 'ExtractField',
  doc: 'replaces a struct with one of its fields',
  configDef: {
    field: nonEmptyString('the field'),
    'field.syntax.version': oneOf('with V2, the field can be a path such as buyer.city', ['V1', 'V2'], {
      default: 'V1',
    }),
    ...NULL_TO_DEFAULT,
  },
  check: ({ field, 'field.syntax.version': syntax }) =>
    parseFieldPath(field, syntax) === undefined ? ['"field" has a backtick that is not closed.'] : [],
  open({ field, 'field.syntax.version': syntax, 'replace.null.with.default': replaceNull }) {
    const path = parseFieldPath(field, syntax)!;
    return (data) => path.reduce((parent, name) => extract(parent, name, replaceNull), data);
  },
});

/**
 * Returns a field with its schema. A `json` field is returned as schemaless data.
 *
 * @throws DataError if the parent is not a struct, or its schema has no such field
 */
export function extract(parent: Data, name: string, replaceNull: boolean): Data {
  const schema = requireField(parent.schema, name);
  return {
    schema: schema?.type === 'json' ? undefined : schema,
    value:
      parent.value === null ? null : orDefault(getField(requireStruct(parent), name), schema, replaceNull),
  };
}

/** HoistField: wraps the key or value in a struct with one field. */
export const hoistField = definePartTransform({
  name: 'HoistField',
  doc: 'wraps the key or value in a struct with one field',
  configDef: { field: nonEmptyString("the field's name") },
  open({ field }) {
    const outputSchema = memoizeBySchema((schema) => ({
      type: 'struct' as const,
      fields: [{ ...schema, field }],
    }));
    return ({ schema, value }) => ({ schema: schema && outputSchema(schema), value: { [field]: value } });
  },
});

/**
 * The metadata that can be inserted. Each entry has the config that names the new field, the field's schema,
 * and a function that returns its value.
 */
const METADATA: readonly (readonly [`${string}.field`, DataSchema, (record: DataRecord) => unknown])[] = [
  ['topic.field', { type: 'string' }, (record) => record.topic],
  ['partition.field', { type: 'int32' }, (record) => record.partition],
  [
    'offset.field',
    { type: 'int64' },
    ({ offset }) => {
      if (offset === undefined)
        throw new DataError('A source record has no offset. Use "offset.field" only in sinks.');
      return offset;
    },
  ],
  ['timestamp.field', { type: 'int64', name: TIMESTAMP, version: 1 }, (record) => record.timestamp],
];

/** InsertField: adds a record's metadata, or a constant, as fields. */
export const insertField = definePartTransform({
  name: 'InsertField',
  doc: "adds the record's metadata, or a constant, as fields",
  configDef: {
    'topic.field': optional(
      nonEmptyString(
        'the field for the topic. In all *.field configs, a name that ends with ! makes the field required',
      ),
    ),
    'partition.field': optional(nonEmptyString('the field for the partition')),
    'offset.field': optional(nonEmptyString('the field for the offset; sinks only')),
    'timestamp.field': optional(nonEmptyString("the field for the record's timestamp")),
    'static.field': optional(nonEmptyString('the field for static.value')),
    'static.value': optional(string('the constant')),
    ...NULL_TO_DEFAULT,
  },
  check(config) {
    const { 'static.field': field, 'static.value': value } = config;
    if (field !== undefined && value === undefined) return ['"static.field" requires "static.value".'];
    if (field === undefined && value !== undefined) return ['"static.value" requires "static.field".'];
    const hasInsertion =
      field !== undefined ||
      METADATA.some(([configName]) => config[configName as 'topic.field'] !== undefined);
    return hasInsertion ? [] : ['InsertField has nothing to insert. Set a config such as "topic.field".'];
  },
  open(config) {
    const { 'static.value': constant, 'replace.null.with.default': replaceNull } = config;
    const inserted = [...METADATA, ['static.field', { type: 'string' }, () => constant] as const].flatMap(
      ([configName, schema, getValue]) => {
        const name = config[configName as 'topic.field'];
        if (name === undefined) return [];
        return {
          getValue,
          field: {
            ...schema,
            ...(name.endsWith('!') ? {} : { optional: true }),
            field: name.replace(/[!?]$/, ''),
          },
        };
      },
    );
    const outputSchema = memoizeBySchema((schema) =>
      withFields(schema, [...schema.fields!, ...inserted.map(({ field }) => field)]),
    );
    return (data, record) => {
      const { schema, value } = data;
      if (value === null) return data;
      const fields = copyFields(data, replaceNull);
      for (const { getValue, field } of inserted) {
        const found = getValue(record);
        if (found !== undefined)
          setField(
            fields,
            field.field,
            schema !== undefined && 'name' in field ? new Date(found as number) : found,
          );
        else if (schema !== undefined) setField(fields, field.field, null);
      }
      return { schema: schema && outputSchema(schema), value: fields };
    };
  },
});

/** ReplaceField: removes and renames fields. */
export const replaceField = definePartTransform({
  name: 'ReplaceField',
  doc: 'removes and renames fields',
  configDef: {
    exclude: list('the fields to remove', { default: [] }),
    include: list('if set, the only fields to keep', { default: [] }),
    renames: list('new names, as old:new', { default: [] }),
    ...NULL_TO_DEFAULT,
  },
  // Kafka 4.0 ignores the old names `blacklist` and `whitelist`, so it silently keeps the fields that those
  // configs should remove. This transform still supports both names.
  aliases: { blacklist: 'exclude', whitelist: 'include' },
  check({ renames }) {
    const invalid = renames.find((item) => !/^[^:]+:[^:]+$/.test(item));
    return invalid === undefined ? [] : [`"renames": "${invalid}" is not old:new.`];
  },
  open({ exclude, include, renames, 'replace.null.with.default': replaceNull }) {
    const newNames = new Map(renames.map((item) => item.split(':') as [string, string]));
    const isKept = (name: string): boolean =>
      !exclude.includes(name) && (include.length === 0 || include.includes(name));
    const outputSchema = memoizeBySchema((schema) =>
      withFields(
        schema,
        schema
          .fields!.filter(({ field }) => isKept(field))
          .map((field) => ({ ...field, field: newNames.get(field.field) ?? field.field })),
      ),
    );
    return (data) => {
      const { schema, value } = data;
      if (value === null) return data;
      const fields: Record<string, unknown> = {};
      for (const [name, item] of Object.entries(copyFields(data, replaceNull))) {
        if (!isKept(name)) continue;
        const newName = newNames.get(name) ?? name;
        if (Object.hasOwn(fields, newName)) throw duplicateFieldError(newName);
        setField(fields, newName, item);
      }
      return { schema: schema && outputSchema(schema), value: fields };
    };
  },
});

/** MaskField: replaces the values of fields with an empty value of the same type, or with a constant. */
export const maskField = definePartTransform({
  name: 'MaskField',
  doc:
    'replaces the values of fields with an empty value of the same type (0, false, an empty ' +
    'string), or with a constant',
  configDef: {
    fields: list('the fields to mask'),
    replacement: optional(nonEmptyString('the value to use instead, for numbers and strings')),
    ...NULL_TO_DEFAULT,
  },
  open({ fields: names, replacement, 'replace.null.with.default': replaceNull }) {
    return (data) => {
      const { schema } = data;
      const fields = copyFields(data, replaceNull);
      for (const name of new Set(names))
        try {
          const field = fieldSchema(schema, name);
          if (schema !== undefined && field === undefined) continue;
          const value = getField(fields, name) ?? null;
          setField(
            fields,
            name,
            value === null ? null : maskValue(value, field?.type === 'json' ? undefined : field, replacement),
          );
        } catch (error) {
          throw atField(name, error);
        }
      return { schema, value: fields };
    };
  },
});

function maskValue(value: unknown, schema: DataSchema | undefined, replacement: string | undefined): unknown {
  if (replacement === undefined && getTemporalType(schema) !== undefined) return temporalValue(schema!, 0n);
  if (typeof value === 'string') return replacement ?? '';
  if (isNumeric(value) && (schema === undefined || !isConnectTemporal(schema)))
    return maskedNumber(value, schema, replacement ?? '0');
  if (replacement === undefined) {
    if (typeof value === 'boolean') return false;
    if (value instanceof Date) return new Date(0);
    if (Array.isArray(value)) return [];
    if (value instanceof Map) return new Map();
    if (isPlainObject(value) && schema?.type !== 'struct') return {};
  }
  // The error message must not reveal the value that was to be masked.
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
  const isIntegerText = /^[+-]?\d+$/.test(replacement);
  // As in Kafka, a replacement such as `1.5` is accepted for an integer field, and its fraction is dropped.
  return castValue(
    isIntegerText ? replacement : castValue(replacement, undefined, 'double'),
    schema && { type: 'string' },
    type,
  );
}

/**
 * Flatten: moves the fields of nested structs to the top level, with names such as `buyer.city`. Arrays are
 * unchanged.
 */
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
        // As in Kafka, no delimiter follows an empty name at the top level.
        visit(value as object | null, field, flatName && flatName + delimiter, depth + 1);
      else if (Object.hasOwn(flat, flatName)) throw duplicateFieldError(flatName);
      else setField(flat, flatName, value);
    }
  };
  visit(root, rootSchema, '', 0);
  return flat;
}

/**
 * Returns the fields of the flattened schema. A field of an optional struct becomes optional. A field without
 * its own default takes its default from the default value of the enclosing struct.
 */
function flatFields(root: DataSchema, delimiter: string): readonly FieldSchema[] {
  const budget = new ValueBudget();
  const visit = (
    schema: DataSchema,
    prefix: string,
    optional: boolean,
    structDefault: unknown,
  ): FieldSchema[] =>
    schema.fields!.flatMap((field) => {
      const name = prefix + field.field;
      budget.reserveText(name.length);
      const fallback = hasDefault(field)
        ? field.default
        : isPlainObject(structDefault)
          ? getField(structDefault, field.field)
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

/** ValueToKey: replaces the key with a struct of some of the value's fields. */
export const valueToKey = defineTransform({
  name: 'ValueToKey',
  doc: "replaces the key with some of the value's fields",
  configDef: { fields: list('the fields'), ...NULL_TO_DEFAULT },
  open({ fields, 'replace.null.with.default': replaceNull }) {
    const keySchema = memoizeBySchema((schema) =>
      withFields(
        { type: 'struct' },
        fields.map((field) => ({ ...requireField(schema, field)!, field })),
      ),
    );
    return (record) => {
      const { schema } = record.value;
      const struct = requireStruct(record.value);
      const entries = fields.map(
        (name) => [name, orDefault(getField(struct, name), fieldSchema(schema, name), replaceNull)] as const,
      );
      return {
        ...record,
        key: { schema: schema && keySchema(schema), value: Object.fromEntries(entries) },
      };
    };
  },
});

/** SetSchemaMetadata: changes the name or the version of a schema. */
export const setSchemaMetadata = definePartTransform({
  name: 'SetSchemaMetadata',
  doc: 'sets the name or version of the schema',
  configDef: {
    'schema.name': optional(nonEmptyString('the name')),
    'schema.version': optional(integer('the version')),
    ...NULL_TO_DEFAULT,
  },
  check: ({ 'schema.name': name, 'schema.version': version }) =>
    name === undefined && version === undefined ? ['"schema.name" or "schema.version" is missing.'] : [],
  open({ 'schema.name': name, 'schema.version': version, 'replace.null.with.default': replaceNull }) {
    const outputSchema = memoizeBySchema((schema) => ({
      ...schema,
      ...(name === undefined ? {} : { name }),
      ...(version === undefined ? {} : { version }),
    }));
    return (data) => {
      const { schema, value } = data;
      if (schema !== undefined) {
        const isStruct = schema.type === 'struct' && value !== null;
        return { schema: outputSchema(schema), value: isStruct ? copyFields(data, replaceNull) : value };
      }
      if (value === null) return data;
      throw new DataError('SetSchemaMetadata requires a schema, but the record has none.');
    };
  },
});
