// The native codec for JSON Schema. Values are those of JSON.parse, with one exception: an integer that a
// `number` would print with other digits is a bigint.

import { DataError, describeValue } from '../data/data-error.ts';
import { ExactNumber } from '../data/exact-number.ts';
import { isObject, parseJson, parseJsonWith } from '../data/json.ts';
import { decodeUtf8 } from '../data/value-text.ts';
import { createJsonValidator } from '../json-schema/json-schema-validator.ts';
import type { SchemaSource } from '../language.ts';
import { type NativeCodec, type NativeOptions, toLong } from './native-codec.ts';

export class JsonNativeCodec implements NativeCodec {
  readonly recordName: string | undefined;
  readonly #validate: (json: string) => void;
  readonly #options: NativeOptions;

  constructor(source: SchemaSource, options: NativeOptions) {
    const schema = parseJson(source.text);
    this.recordName = isObject(schema) && typeof schema.title === 'string' ? schema.title : undefined;
    this.#validate = createJsonValidator(source);
    this.#options = options;
  }

  encode(value: unknown): Uint8Array {
    const text = JSON.stringify(value, replace) as string | undefined;
    if (text === undefined) throw new DataError(`JSON cannot hold ${describeValue(value)}.`);
    this.#validate(text);
    return Buffer.from(text);
  }

  decoder(reader: JsonNativeCodec = this): (bytes: Uint8Array) => unknown {
    return (bytes) => {
      const text = decodeUtf8(bytes);
      const value = parseJsonWith(text, (digits) => parseNumber(digits, this.#options));
      if (this.#options.validateOnRead === true) reader.#validate(text);
      return value;
    };
  }
}

/** Writes a bigint as a number, and rejects the values that JSON.stringify would write as null or `{}`. */
function replace(_: string, value: unknown): unknown {
  if (typeof value === 'bigint') return new ExactNumber(String(value)).toJSON();
  if ((typeof value === 'number' && !Number.isFinite(value)) || value instanceof Map || value instanceof Set)
    throw new DataError(`JSON cannot hold ${value instanceof Set ? 'a set' : describeValue(value)}.`);
  return value;
}

function parseNumber(text: string, options: NativeOptions): number | bigint {
  const number = Number(text);
  const isAltered = !Number.isSafeInteger(number) && /^-?\d+$/.test(text) && String(number) !== text;
  if (isAltered) return toLong(new ExactNumber(text).toBigInt(), options);
  if (!Number.isFinite(number)) throw new DataError(`A number cannot hold ${describeValue(text)}.`);
  return number;
}
