// JSON as UTF-8 text, with or without a schema that checks it.
//
//   send:  value ── JSON.stringify ──> text            and with a schema: what a reader would make of the text is checked first
//   read:  text ── JSON.parse ──> value ── schema ──> what the schema makes of it
//
// Must stay true: with a schema, whatever was sent through this serde can be read through it.

import { decodeUtf8 } from '@moldau/protocol/text.ts';
import { presentBytes } from './present-bytes.ts';
import type { Serde } from './serde.ts';
import { isStandardSchema, validated, type SchemaOutput, type StandardSchema } from './standard-schema.ts';

export interface JsonOptions {
  /**
   * When the schema is asked. `both` (default): before sending too, on the value as a reader will see it, so that a bad record never gets
   * into the topic. `read`: only when reading; saves parsing what has just been written.
   */
  readonly check?: 'both' | 'read';
}

/**
 * JSON text.
 *
 *     json<Order>()          the type is the program's word alone
 *     json(orderSchema)      checked by any Standard Schema v1 validator (Zod, Valibot, ArkType, …); the type is the schema's output
 *
 * A schema that changes values (a date out of text) is fine as long as JSON writes its output in the form that it reads.
 * A schema whose validation is asynchronous is refused.
 *
 * Reading fails for a document with more than 1,000,000 values or 1,000 levels of nesting, because a small compressed
 * batch could otherwise exhaust the heap. Use a custom serde for such documents.
 */
export function json<T = unknown>(): Serde<T>;
export function json<S extends StandardSchema>(schema: S, options?: JsonOptions): Serde<SchemaOutput<S>>;
export function json(schema?: StandardSchema, options: JsonOptions = {}): Serde<unknown> {
  if (schema === undefined) return plain;
  if (!isStandardSchema(schema)) {
    throw new TypeError(
      'json() takes a Standard Schema v1 validator (an object with `~standard`), or nothing',
    );
  }
  const checkSends = options.check !== 'read';
  return {
    name: `json (${schema['~standard'].vendor})`,
    serialize: (value) => {
      const text = stringify(value);
      if (checkSends) validated(schema, parseText(text));
      return Buffer.from(text, 'utf8');
    },
    deserialize: (bytes) => validated(schema, parse(bytes)),
  };
}

const plain: Serde<unknown> = {
  name: 'json',
  serialize: (value) => Buffer.from(stringify(value), 'utf8'),
  deserialize: parse,
};

function stringify(value: unknown): string {
  const text: string | undefined = JSON.stringify(value);
  if (text === undefined) throw new TypeError(`JSON has no ${typeof value}`);
  return text;
}

function parse(bytes: Uint8Array | null): unknown {
  const present = presentBytes(bytes);
  return parseText(decodeUtf8(present, 0, present.length));
}

function parseText(text: string): unknown {
  checkJsonLimits(text);
  return JSON.parse(text);
}

const MAX_VALUES = 1_000_000;
const MAX_DEPTH = 1000;

/** @throws RangeError if parsing the text would exceed MAX_VALUES or MAX_DEPTH */
export function checkJsonLimits(text: string): void {
  // Every value and every level takes at least two characters, so ordinary records need no scan.
  if (text.length <= 2 * MAX_DEPTH) return;
  if (text.length <= 2 * MAX_VALUES && count(text, '[') + count(text, '{') <= MAX_DEPTH) return;
  let [depth, values, inString] = [0, 0, false];
  for (let index = 0; index < text.length; index++) {
    const character = text[index];
    if (character === '"') inString = !inString;
    else if (inString) index += character === '\\' ? 1 : 0;
    else if (character === ']' || character === '}') depth--;
    else if (character === '[' || character === '{' || character === ',') {
      if (++values > MAX_VALUES) throw new RangeError(`the JSON document has more than ${MAX_VALUES} values`);
      if (character !== ',' && ++depth > MAX_DEPTH)
        throw new RangeError(`the JSON document is nested more than ${MAX_DEPTH} levels deep`);
    }
  }
}

function count(text: string, character: string): number {
  let found = 0;
  for (let at = text.indexOf(character); at >= 0; at = text.indexOf(character, at + 1)) found++;
  return found;
}
