// Kafka Connect's JsonConverter: JSON with or without an envelope that carries the schema.
//
//     schemas.enable=true    { "schema": { "type": "struct", ... }, "payload": { "page": "/books" } }
//     schemas.enable=false   { "page": "/books" }
//
// Invariants:
// - A payload that does not match its schema is rejected. Kafka Connect would coerce it or drop fields.
// - The schema in an envelope is untrusted record data, so it is validated before any other code sees it.

import { SchemaCache } from '@moldau/schemas/codec/schema-cache';
import { fromPayload, getDefault, hasDefault } from '@moldau/schemas/data/conform';
import { atField, DataError, mismatch } from '@moldau/schemas/data/data-error';
import { parseJson, parseJsonBytes } from '@moldau/schemas/data/json';
import { ValueBudget } from '@moldau/schemas/data/limits';
import { getLogicalType, JSON_TEXT } from '@moldau/schemas/data/logical-type';
import { stringifyJson, toPayload } from '@moldau/schemas/data/payload';
import {
  type Data,
  type DataSchema,
  type FieldSchema,
  isPlainObject,
  memoizeBySchema,
  SCHEMA_TYPES,
} from '@moldau/schemas/data/schema';
import { boolean, integer, nonEmptyString, oneOf, optional } from '../config/config-def.ts';
import { defineConverter, NO_REGISTRY_CONFIGS } from './converter.ts';

const ENVELOPE_TYPES = SCHEMA_TYPES.filter((type) => type !== 'json');

/** Returns the JSON text of a schema, with the attributes in the order that Kafka Connect writes them. */
export const envelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, false)),
);

/** Like envelopeSchemaText(), but decimal defaults are numbers (`decimal.format=NUMERIC`). */
const numericEnvelopeSchemaText: (schema: DataSchema) => string = memoizeBySchema((schema) =>
  JSON.stringify(schemaJson(schema, true)),
);

export const jsonConverter = defineConverter({
  name: 'json',
  doc: 'JSON, with or without a schema in an envelope',
  classes: ['org.apache.kafka.connect.json.JsonConverter'],
  configDef: {
    'schemas.enable': optional(
      boolean(
        'whether records have an envelope of schema and payload. Default: true if the converter is ' +
          'selected by its Java class name or schema.content is set, otherwise false',
      ),
    ),
    'schema.content': optional(
      nonEmptyString(
        'a fixed schema for all records that are read. The records then have no envelope (KIP-1054). ' +
          'schemas.enable must not be false',
      ),
    ),
    'schemas.cache.size': integer('the maximum number of cached schemas', { default: 1000, min: 1 }),
    'decimal.format': oneOf('whether decimals are written in base64 or as numbers', ['BASE64', 'NUMERIC'], {
      default: 'BASE64',
    }),
    'replace.null.with.default': boolean("whether null is replaced by the schema's default", {
      default: true,
    }),
  },
  ignoredConfigs: NO_REGISTRY_CONFIGS,
  check({ 'schema.content': content, 'schemas.enable': enabled }) {
    if (content === undefined) return [];
    if (enabled === false) return ['"schema.content" requires "schemas.enable" to be true.'];
    try {
      readEnvelopeSchema(parseJson(content));
      return [];
    } catch (error) {
      return [`"schema.content" is not a valid schema. ${(error as Error).message}`];
    }
  },
  open(config, { selectedByClassName, part }) {
    const { 'schema.content': content, 'replace.null.with.default': replaceNull } = config;
    const fixedSchema = content === undefined ? undefined : readEnvelopeSchema(parseJson(content));
    const hasEnvelope = config['schemas.enable'] ?? (selectedByClassName || fixedSchema !== undefined);
    const style = {
      plainDecimals: config['decimal.format'] === 'NUMERIC',
      javaScale: true,
      replaceNull,
      jsonAsText: hasEnvelope,
    };
    const schemaText = style.plainDecimals ? numericEnvelopeSchemaText : envelopeSchemaText;
    const schemas = new SchemaCache(config['schemas.cache.size']);
    const unwrap = (json: unknown): Data => {
      if (fixedSchema !== undefined) return { schema: fixedSchema, value: json };
      const { schema, payload } = requireEnvelope(json, part);
      return {
        schema:
          schema === null ? undefined : schemas.get(JSON.stringify(schema), () => readEnvelopeSchema(schema)),
        value: payload,
      };
    };
    return {
      checksStructs: true,
      read(bytes): Data {
        const json = parseJsonBytes(bytes);
        if (!hasEnvelope) return { schema: undefined, value: json };
        const { schema, value } = unwrap(json);
        return { schema, value: fromPayload(schema, value, replaceNull, new ValueBudget(bytes.length)) };
      },
      write({ schema, value }) {
        if (schema === undefined && value === null) return null;
        const payload = stringifyJson(value, schema, style);
        if (!hasEnvelope) return Buffer.from(payload);
        return Buffer.from(
          `{"schema":${schema === undefined ? 'null' : schemaText(schema)},"payload":${payload}}`,
        );
      },
    };
  },
});

function requireEnvelope(json: unknown, part: string): Readonly<Record<string, unknown>> {
  if (isPlainObject(json) && Object.keys(json).sort().join() === 'payload,schema') return json;
  throw new DataError(
    `With schemas.enable, a record must have exactly the fields "schema" and "payload". For plain JSON, set "${part}.converter.schemas.enable" to false.`,
  );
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
