// Kafka Connect's JsonConverter: JSON with or without an envelope that carries the schema.
//
//     schemas.enable=true    { "schema": { "type": "struct", ... }, "payload": { "page": "/books" } }
//     schemas.enable=false   { "page": "/books" }
//
// Invariant: a payload that does not match its schema is rejected. Kafka Connect would coerce it or drop
// fields.

import { SchemaCache } from '@moldau/schemas/codec/schema-cache';
import { fromPayload } from '@moldau/schemas/data/conform';
import { DataError } from '@moldau/schemas/data/data-error';
import { parseJson, parseJsonBytes } from '@moldau/schemas/data/json';
import {
  envelopeSchemaText,
  hasEnvelopeFields,
  type JsonEnvelope,
  numericEnvelopeSchemaText,
  readEnvelopeSchema,
} from '@moldau/schemas/data/json-envelope';
import { ValueBudget } from '@moldau/schemas/data/limits';
import { stringifyJson } from '@moldau/schemas/data/payload';
import type { Data } from '@moldau/schemas/data/schema';
import { boolean, integer, nonEmptyString, oneOf, optional } from '../config/config-def.ts';
import { defineConverter, NO_REGISTRY_CONFIGS } from './converter.ts';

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

function requireEnvelope(json: unknown, part: string): JsonEnvelope {
  if (hasEnvelopeFields(json)) return json;
  throw new DataError(
    `With schemas.enable, a record must have exactly the fields "schema" and "payload". For plain JSON, set "${part}.converter.schemas.enable" to false.`,
  );
}
