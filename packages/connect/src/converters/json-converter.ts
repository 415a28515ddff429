// Kafka Connect's JsonConverter: JSON with or without an envelope.
//
//     { "schema": { "type": "struct", "fields": [...] }, "payload": { "page": "/books" } }     schemas.enable=true
//     { "page": "/books" }                                                                     schemas.enable=false
//
// Invariants: a payload that does not match its schema is rejected. Kafka would coerce it or drop fields.

import { fromPayload } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { parseJson, parseJsonBytes } from '../data/json.ts';
import { ValueBudget } from '../data/limits.ts';
import { stringifyJson } from '../data/payload.ts';
import { type Data, isPlainObject } from '../data/schema.ts';
import { oneOf, boolean, optional, nonEmptyString, integer } from '../settings/setting.ts';
import { defineConverter, NO_REGISTRY_CONFIGS } from './converter.ts';
import { envelopeSchemaText, numericEnvelopeSchemaText, readEnvelopeSchema } from './json-envelope.ts';
import { SchemaCache } from './schema-cache.ts';

export const jsonConverter = defineConverter({
  name: 'json',
  doc: 'JSON, with or without a schema in an envelope',
  classes: ['org.apache.kafka.connect.json.JsonConverter'],
  configDef: {
    'schemas.enable': optional(
      boolean(
        'whether records have an envelope of schema and payload. The default is true for the Java class name, and false for json',
      ),
    ),
    'schema.content': optional(
      nonEmptyString(
        'with schemas.enable: the schema of all records that are read, which then have no envelope (KIP-1054)',
      ),
    ),
    'schemas.cache.size': integer('the maximum number of cached schemas', { default: 1000, min: 1 }),
    'decimal.format': oneOf('whether decimals are written in base64 or as numbers', ['BASE64', 'NUMERIC'], {
      default: 'BASE64',
    }),
    'replace.null.with.default': boolean("whether null is replaced by the schema's default", { default: true }),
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
  open(config, { byClass, part }) {
    const { 'schema.content': content, 'replace.null.with.default': replaceNull } = config;
    const fixedSchema = content === undefined ? undefined : readEnvelopeSchema(parseJson(content));
    const envelope = config['schemas.enable'] ?? (byClass || fixedSchema !== undefined);
    const style = {
      plainDecimals: config['decimal.format'] === 'NUMERIC',
      javaScale: true,
      replaceNull,
      jsonAsText: envelope,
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
      read(bytes): Data {
        const json = parseJsonBytes(bytes);
        if (!envelope) return { schema: undefined, value: json };
        const { schema, value } = unwrap(json);
        return { schema, value: fromPayload(schema, value, replaceNull, new ValueBudget(bytes.length)) };
      },
      write({ schema, value }) {
        if (schema === undefined && value === null) return null;
        const payload = stringifyJson(value, schema, style);
        if (!envelope) return Buffer.from(payload);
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
