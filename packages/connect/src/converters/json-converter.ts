// JSON, with or without Connect's envelope:
//
//     { "schema": { "type": "struct", "fields": [...] }, "payload": { "page": "/books" } }        schemas.enable
//     { "page": "/books" }

import { parseJson } from '../data/json.ts';
import { fromPayload } from '../data/conform.ts';
import { toPayload } from '../data/payload.ts';
import type { Data, DataSchema } from '../data/schema.ts';
import { choice, flag, optional, whole } from '../settings/setting.ts';
import { defineConverter } from './converter.ts';

const decoder = new TextDecoder('utf-8', { fatal: true });
const encoder = new TextEncoder();

export const jsonConverter = defineConverter({
  name: 'json',
  doc: 'JSON, with the schema in an envelope or without',
  classes: ['org.apache.kafka.connect.json.JsonConverter'],
  settings: {
    'schemas.enable': optional(
      flag(
        "whether there is Connect's envelope of schema and payload; without it true for Kafka Connect's class name, and false for json",
      ),
    ),
    'schemas.cache.size': whole('schemas that are remembered', { default: 1000, min: 1 }),
    'decimal.format': choice('decimals as bytes in base64, or as numbers', ['BASE64', 'NUMERIC'], {
      default: 'BASE64',
    }),
    'replace.null.with.default': flag('whether null stands for the default that the schema has', {
      default: true,
    }),
  },
  open(settings, { byClass, part }) {
    const envelope = settings['schemas.enable'] ?? byClass;
    const style = {
      plainDecimals: settings['decimal.format'] === 'NUMERIC',
      replaceNull: settings['replace.null.with.default'],
    };
    const schemas = new SchemaCache(settings['schemas.cache.size']);
    return {
      read(bytes): Data {
        const value = parseJson(decoder.decode(bytes));
        if (!envelope) return { schema: undefined, value };
        const { schema, payload } = envelopeOf(value, part);
        const known = schema === null ? undefined : schemas.sameAs(schema);
        return { schema: known, value: fromPayload(known, payload, settings['replace.null.with.default']) };
      },
      write({ schema, value }) {
        if (schema === undefined && value === null) return null;
        const payload = toPayload(schema, value, style);
        return encoder.encode(JSON.stringify(envelope ? { schema: schema ?? null, payload } : payload));
      },
    };
  },
});

function envelopeOf(
  value: unknown,
  part: string,
): { readonly schema: DataSchema | null; readonly payload: unknown } {
  if (typeof value === 'object' && value !== null && 'schema' in value && 'payload' in value)
    return value as { schema: DataSchema | null; payload: unknown };
  throw new Error(
    `with schemas.enable it has to be an object of "schema" and "payload", and this is not; set "${part}.converter.schemas.enable" to false for plain JSON`,
  );
}

/** Records bring their schema along: equal ones become one object, so that what follows from it is worked out once. */
class SchemaCache {
  readonly #most: number;
  readonly #known = new Map<string, DataSchema>();

  constructor(most: number) {
    this.#most = most;
  }

  sameAs(schema: DataSchema): DataSchema {
    const text = JSON.stringify(schema);
    const known = this.#known.get(text);
    if (known !== undefined) return known;
    if (this.#known.size >= this.#most) this.#known.clear();
    this.#known.set(text, schema);
    return schema;
  }
}
