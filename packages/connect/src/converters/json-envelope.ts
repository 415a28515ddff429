// Reads and writes the schema in the envelope of Kafka Connect's JsonConverter.
//
// Invariants: the schema in an envelope is record data, so it is validated before any other code sees it.

import { getDefault, hasDefault } from '../data/conform.ts';
import { atField, DataError, mismatch } from '../data/data-error.ts';
import { JSON_TEXT, getLogicalType } from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import {
  type DataSchema,
  type FieldSchema,
  isPlainObject,
  memoizeBySchema,
  SCHEMA_TYPES,
} from '../data/schema.ts';

const ENVELOPE_TYPES = SCHEMA_TYPES.filter((type) => type !== 'json');

/** Validates a parsed schema. Like Kafka, ignores attributes of the wrong type. @throws DataError */
export function readEnvelopeSchema(json: unknown): DataSchema {
  if (!isPlainObject(json)) throw mismatch('a schema', json);
  const type = ENVELOPE_TYPES.find((item) => item === json.type);
  if (type === undefined) throw mismatch(`a schema type (${ENVELOPE_TYPES.join(', ')})`, json.type);
  const { optional, name, version, doc, parameters, default: fallback } = json;
  const schema: DataSchema = {
    type,
    ...(type === 'struct' ? { fields: readFields(json.fields) } : {}),
    ...(type === 'array' ? { items: readEnvelopeSchema(json.items) } : {}),
    ...(type === 'map'
      ? { keys: readEnvelopeSchema(json.keys), values: readEnvelopeSchema(json.values) }
      : {}),
    ...(optional === true ? { optional } : {}),
    ...(typeof name === 'string' ? { name } : {}),
    ...(Number.isInteger(version) ? { version: version as number } : {}),
    ...(typeof doc === 'string' ? { doc } : {}),
    ...(isPlainObject(parameters) ? { parameters: readParameters(parameters) } : {}),
    ...(fallback === undefined || fallback === null ? {} : { default: fallback }),
  };
  // These throw for a decimal without a valid scale, and for an invalid default.
  getLogicalType(schema);
  getDefault(schema);
  return schema;
}

function readParameters(json: object): Record<string, string> {
  return Object.fromEntries(
    Object.entries(json).map(([name, value]) => [
      name,
      typeof value === 'string' ? value : JSON.stringify(value),
    ]),
  );
}

function readFields(json: unknown): FieldSchema[] {
  if (!Array.isArray(json)) throw mismatch('the fields of a struct schema', json);
  const names = new Set<string>();
  return json.map((item: unknown) => {
    const field = isPlainObject(item) ? item.field : undefined;
    if (typeof field !== 'string') throw mismatch('the name of a field in the schema', field);
    try {
      if (names.has(field)) throw new DataError('The schema defines this field twice.');
      names.add(field);
      return { ...readEnvelopeSchema(item), field };
    } catch (error) {
      throw atField(field, error);
    }
  });
}

/** Returns the JSON text of a schema, with the attributes in Kafka's order. */
export const envelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, false)),
);

/** Like envelopeSchemaText(), but decimal defaults are numbers (`decimal.format=NUMERIC`). */
export const numericEnvelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, true)),
);

function schemaJson(schema: DataSchema, plainDecimals: boolean): object {
  const { type, fields, items, keys, values, optional = false, name, version, doc, parameters } = schema;
  // Kafka Connect has no type for arbitrary JSON, so it is written as text.
  if (type === 'json') return { type: 'string', optional, name: JSON_TEXT, version: 1 };
  return {
    type,
    fields: fields?.map((field) => ({ ...schemaJson(field, plainDecimals), field: field.field })),
    items: items && schemaJson(items, plainDecimals),
    keys: keys && schemaJson(keys, plainDecimals),
    values: values && schemaJson(values, plainDecimals),
    optional,
    name,
    version,
    doc,
    parameters,
    default: hasDefault(schema)
      ? toPayload(schema, getDefault(schema), { jsonAsText: true, plainDecimals, javaScale: true })
      : undefined,
  };
}
