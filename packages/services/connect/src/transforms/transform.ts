// A transform changes or drops records between a topic and a connector. Names, configs and behaviour are
// those of Kafka Connect's single message transforms:
//
//     transforms: route
//     transforms.route.type: org.apache.kafka.connect.transforms.RegexRouter        or RegexRouter
//     transforms.route.regex: ...
//
// Most transforms come in two variants, such as `Cast$Key` and `Cast$Value`.
//
// Invariants:
// - A transform never modifies its input.
// - The same input schema always gives the same output schema object.

import type { HeaderValue } from '@moldau/client';
import { getDefault, isFieldHolder } from '@moldau/schemas/data/conform';
import { DataError, mismatch } from '@moldau/schemas/data/data-error';
import {
  type Data,
  type DataSchema,
  type FieldSchema,
  getField,
  memoizeBySchema,
  setField,
  withoutFieldName,
} from '@moldau/schemas/data/schema';
import type { ConfigSection } from '../config/parse-config.ts';
import { boolean, type ConfigDef, type ParsedConfig } from '../config/config-def.ts';

/** A deserialized record, as transforms see it on its way between the converters and the connector. */
export interface DataRecord {
  readonly topic: string;
  /** For a record from a source connector, `offset` is undefined, and `partition` usually is. */
  readonly partition: number | undefined;
  readonly offset: number | undefined;
  /** Milliseconds since the Unix epoch. */
  readonly timestamp: number | undefined;
  readonly key: Data;
  readonly value: Data;
  readonly headers: readonly (readonly [name: string, value: HeaderValue])[];
}

/** Transforms a record. Returns undefined to drop the record, and throws a DataError to reject it. */
export type Transform = (record: DataRecord) => DataRecord | undefined;

export type Part = 'key' | 'value';

export interface TransformDefinition<S extends ConfigDef = ConfigDef> extends ConfigSection<S> {
  readonly name: string;
  /** The Java class name. It is set only for transforms that do not ship with Kafka Connect. */
  readonly className?: string;
  readonly doc: string;
  /** Whether the transform has `$Key` and `$Value` variants. */
  readonly hasKeyValueVariants: boolean;
  open(config: ParsedConfig<S>, part: Part): Transform;
}

/** Defines a transform of whole records. */
export function defineTransform<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<
    TransformDefinition<NoInfer<S>>,
    'hasKeyValueVariants' | 'configDef'
  >,
): TransformDefinition<S> {
  return { ...definition, hasKeyValueVariants: false };
}

interface PartDefinition<S extends ConfigDef> extends Omit<
  TransformDefinition<S>,
  'hasKeyValueVariants' | 'open'
> {
  open(config: ParsedConfig<S>): (data: Data, record: DataRecord) => Data;
}

/** Defines a transform with `$Key` and `$Value` variants. */
export function definePartTransform<const S extends ConfigDef>(
  definition: { readonly configDef: S } & Omit<PartDefinition<NoInfer<S>>, 'configDef'>,
): TransformDefinition<S> {
  return {
    ...definition,
    hasKeyValueVariants: true,
    open(config, part) {
      const change = definition.open(config);
      return (record) => {
        const data = record[part];
        const changed = change(data, record);
        return changed === data ? record : { ...record, [part]: changed };
      };
    },
  };
}

export const NULL_TO_DEFAULT = {
  'replace.null.with.default': boolean("whether a null field is replaced by its schema's default", {
    default: true,
  }),
};

/**
 * Returns the data as a struct.
 *
 * @throws DataError if the data is not a struct or a schemaless object
 */
export function requireStruct({ schema, value }: Data): object {
  if (schema !== undefined && schema.type !== 'struct')
    throw new DataError(`Expected a struct, but the schema's type is ${schema.type}.`);
  if (!isFieldHolder(value)) throw mismatch('a struct', value);
  return value;
}

/**
 * Returns a modifiable copy of a struct's fields.
 *
 * @param replaceNull whether null fields are replaced by their defaults
 * @throws DataError if the data is not a struct
 */
export function copyFields(data: Data, replaceNull: boolean): Record<string, unknown> {
  const fields: Record<string, unknown> = { ...requireStruct(data) };
  for (const field of data.schema?.fields ?? [])
    setField(fields, field.field, orDefault(getField(fields, field.field), field, replaceNull));
  return fields;
}

const fieldSchemas = memoizeBySchema(
  ({ fields = [] }) => new Map(fields.map((field) => [field.field, withoutFieldName(field)])),
);

/** Returns the schema of a struct's field, or undefined if there is no such field or no schema. */
export function fieldSchema(schema: DataSchema | undefined, name: string): DataSchema | undefined {
  return schema === undefined ? undefined : fieldSchemas(schema).get(name);
}

/**
 * Like fieldSchema(), but a struct schema must have the field.
 *
 * @throws DataError if there is a schema and it lacks the field
 */
export function requireField(schema: DataSchema | undefined, name: string): DataSchema | undefined {
  const field = fieldSchema(schema, name);
  if (schema !== undefined && field === undefined)
    throw new DataError('The schema has no such field.', { path: [name] });
  return field;
}

/**
 * Returns a copy of a struct schema with `fields` as its fields, and without a default.
 *
 * @throws DataError if two fields have the same name
 */
export function withFields(schema: DataSchema, fields: readonly FieldSchema[]): DataSchema {
  const names = new Set<string>();
  for (const { field } of fields) {
    if (names.has(field)) throw duplicateFieldError(field);
    names.add(field);
  }
  const { default: _, ...rest } = schema;
  return { ...rest, fields };
}

export function duplicateFieldError(name: string): DataError {
  return new DataError('The transform would give two fields this name.', { path: [name] });
}

/**
 * Returns `value` unless it is null or undefined. In that case, returns the schema's default if `useDefault`
 * is set and there is one, and null otherwise.
 */
export function orDefault(value: unknown, schema: DataSchema | undefined, useDefault: boolean): unknown {
  return value ?? (useDefault && schema !== undefined ? getDefault(schema) : undefined) ?? null;
}
