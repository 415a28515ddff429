// The envelope in which Kafka Connect's JsonConverter writes a value together with its schema.
//
//     { "schema": { "type": "struct", ... }, "payload": { "page": "/books" } }
//
// Invariant: the schema in an envelope is untrusted record data, so it is validated before any other code
// sees it.

import { getDefault, hasDefault } from './conform.ts';
import { atField, DataError, mismatch } from './data-error.ts';
import { getLogicalType, JSON_TEXT } from './logical-type.ts';
import { toPayload } from './payload.ts';
import { type DataSchema, type FieldSchema, isPlainObject, memoizeBySchema, SCHEMA_TYPES } from './schema.ts';

export interface JsonEnvelope {
  readonly schema: unknown;
  readonly payload: unknown;
}

const ENVELOPE_TYPES = SCHEMA_TYPES.filter((type) => type !== 'json');

/** Returns the JSON text of a schema, with the attributes in the order that Kafka Connect writes them. */
export const envelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, false)),
);

/** Like envelopeSchemaText(), but decimal defaults are numbers (`decimal.format=NUMERIC`). */
export const numericEnvelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, true)),
);

/** Returns whether parsed JSON is an envelope, and not an object that happens to have these two fields. */
export function isJsonEnvelope(json: unknown): json is JsonEnvelope {
  if (!hasEnvelopeFields(json)) return false;
  const { schema } = json;
  return schema === null || (isPlainObject(schema) && ENVELOPE_TYPES.some((type) => type === schema.type));
}

/** Returns whether parsed JSON has exactly the fields `schema` and `payload`. */
export function hasEnvelopeFields(json: unknown): json is JsonEnvelope {
  if (!isPlainObject(json) || json.schema === undefined || json.payload === undefined) return false;
  return Object.keys(json).length === 2;
}

/**
 * Validates the parsed JSON of an envelope's schema, and returns it as a DataSchema. As in Kafka Connect,
 * optional attributes of the wrong type are ignored.
 *
 * @throws DataError if the schema is invalid
 */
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
  // These calls validate the schema. They throw for a decimal without a valid scale, and for an invalid
  // default.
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
