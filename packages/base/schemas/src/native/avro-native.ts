// The native codec for Avro, and its encoder. avro-values.ts has the mapping, and avro-decoder.ts the
// decoder.
//
// Invariant: the encoder rejects a property that the record type lacks, because its value would be lost.

import { isUint8Array } from 'node:util/types';
import { AvroReader, AvroWriter } from '../avro/avro-binary.ts';
import { parseAvro, typeName } from '../avro/avro-parser.ts';
import { isNamed, type RecordSchema, type Schema, type UnionSchema } from '../avro/avro-schema.ts';
import { requireFields } from '../codec/adapt-value.ts';
import { isFieldHolder } from '../data/conform.ts';
import { atField, DataError, mismatch } from '../data/data-error.ts';
import { checkDepth } from '../data/limits.ts';
import { getField } from '../data/schema.ts';
import type { SchemaSource } from '../language.ts';
import { avroDecoder } from './avro-decoder.ts';
import { applyAvroDefaults } from './avro-defaults.ts';
import {
  branchName,
  defaultValue,
  isWrappedUnion,
  logicalType,
  schemaKind,
  valueKind,
} from './avro-values.ts';
import {
  INT32,
  INT64,
  type NativeCodec,
  type NativeOptions,
  requireBoolean,
  requireFloat,
  requireInteger,
  requireString,
} from './native-codec.ts';

type Encode = (output: AvroWriter, value: unknown, depth: number) => void;

export class AvroNativeCodec implements NativeCodec {
  readonly recordName: string | undefined;
  readonly #root: Schema;
  readonly #options: NativeOptions;
  readonly #records = new Map<RecordSchema, Encode>();
  #encode: Encode | undefined;

  constructor(source: SchemaSource, options: NativeOptions) {
    this.#root = parseAvro(source);
    this.#options = options;
    this.recordName = isNamed(this.#root) ? this.#root.fullName : undefined;
  }

  encode(value: unknown): Uint8Array {
    const output = new AvroWriter();
    (this.#encode ??= this.#encoder(this.#root))(output, value, 0);
    // Confluent's serializers write a top-level `bytes` without its length.
    return this.#root.kind === 'bytes' ? new AvroReader(output.finish()).bytes() : output.finish();
  }

  decoder(reader: AvroNativeCodec = this): (bytes: Uint8Array) => unknown {
    const decode = avroDecoder(this.#root, reader.#root, this.#options);
    if (this.#root.kind !== 'bytes') return decode;
    return (bytes) => {
      const withLength = new AvroWriter();
      withLength.bytes(bytes);
      return decode(withLength.finish());
    };
  }

  applyDefaults(value: unknown): unknown {
    return applyAvroDefaults(this.#root, value, this.#options);
  }

  #encoder(schema: Schema): Encode {
    switch (schema.kind) {
      case 'record':
        return this.#record(schema);
      case 'union':
        return this.#union(schema);
      case 'array':
        return arrayEncoder(this.#encoder(schema.element));
      case 'map':
        return mapEncoder(this.#encoder(schema.element));
      default: {
        const encode = rawEncoder(schema);
        const logical = logicalType(schema);
        return logical === undefined ? encode : (output, value) => encode(output, logical.toRaw(value), 0);
      }
    }
  }

  #record(schema: RecordSchema): Encode {
    // The fields are compiled on first use, which ends the recursion of a recursive type.
    let fields: ReturnType<typeof compile> | undefined;
    const compile = () =>
      Array.from(schema.fields.values(), ({ name, type, default: json }) => ({
        name,
        encode: this.#encoder(type),
        fallback: defaultValue(type, json, {}) ?? (json === null || allowsNull(type) ? null : undefined),
        // A getter of a class counts as a field, but `constructor` and `toString` do not.
        mustBeOwn: name in Object.prototype,
      }));
    const encodeRecord: Encode =
      this.#records.get(schema) ??
      ((output, value, depth) => {
        checkDepth(depth + 1);
        const record = requireFields(value, schema.fields, schema.fullName) as Record<string, unknown>;
        for (const { name, encode, fallback, mustBeOwn } of (fields ??= compile()))
          try {
            const item = mustBeOwn ? getField(record, name) : record[name];
            if (item === undefined && fallback === undefined)
              throw new DataError('The field is missing, and the schema has no default for it.');
            encode(output, item === undefined ? fallback : item, depth + 1);
          } catch (error) {
            throw atField(name, error);
          }
      });
    this.#records.set(schema, encodeRecord);
    return encodeRecord;
  }

  #union(schema: UnionSchema): Encode {
    const isWrapped = isWrappedUnion(schema);
    const branches = new Map(
      schema.branches.map((branch, index) => [
        isWrapped ? branchName(branch) : schemaKind(branch),
        { index, encode: this.#encoder(branch) },
      ]),
    );
    const nonNull = [...branches].filter(([name]) => name !== 'null');
    // The only non-null branch gets every value, so that its own conversions and messages apply.
    const only = nonNull.length === 1 ? nonNull[0]![1] : undefined;
    const names = nonNull.slice(0, 10).map(([name]) => JSON.stringify(name));
    const expected = isWrapped
      ? `an object with exactly one of the properties ${names.join(', ')}`
      : typeName(schema);
    return (output, value, depth) => {
      const kind = valueKind(value);
      let item = value ?? null;
      let branch = kind === 'null' ? branches.get(kind) : (only ?? branches.get(kind));
      if (isWrapped && kind !== 'null') {
        const entries = kind === 'object' ? Object.entries(value as object) : [];
        branch = entries.length === 1 ? branches.get(entries[0]![0]) : undefined;
        item = entries[0]?.[1];
      }
      if (branch === undefined) throw mismatch(expected, value);
      output.long(branch.index);
      branch.encode(output, item, depth);
    };
  }
}

function allowsNull(schema: Schema): boolean {
  return schema.kind === 'union' && schema.branches.some(({ kind }) => kind === 'null');
}

function arrayEncoder(element: Encode): Encode {
  return (output, value, depth) => {
    if (!Array.isArray(value)) throw mismatch('an array', value);
    if (value.length > 0) output.long(value.length);
    for (let index = 0; index < value.length; index++)
      try {
        element(output, value[index], depth + 1);
      } catch (error) {
        throw atField(index, error);
      }
    output.long(0);
  };
}

function mapEncoder(element: Encode): Encode {
  return (output, value, depth) => {
    if (!(value instanceof Map) && !isFieldHolder(value)) throw mismatch('an object', value);
    const entries: [unknown, unknown][] = value instanceof Map ? [...value] : Object.entries(value);
    if (entries.length > 0) output.long(entries.length);
    for (const [key, item] of entries) {
      output.string(requireString(key));
      try {
        element(output, item, depth + 1);
      } catch (error) {
        throw atField(key as string, error);
      }
    }
    output.long(0);
  };
}

function rawEncoder(schema: Schema): Encode {
  switch (schema.kind) {
    case 'null':
      return (_, value) => {
        if (value !== null) throw mismatch('null', value);
      };
    case 'boolean':
      return (output, value) => output.boolean(requireBoolean(value));
    case 'int':
      return (output, value) => output.long(requireInteger(value, INT32));
    case 'long':
      return (output, value) => output.long(requireInteger(value, INT64));
    case 'float':
      return (output, value) => output.float(requireFloat(value, 'float'));
    case 'double':
      return (output, value) => output.double(requireFloat(value, 'double'));
    case 'string':
      return (output, value) => output.string(requireString(value));
    case 'enum': {
      const indexes = new Map<unknown, number>(
        Array.from(schema.symbols, (symbol, index) => [symbol, index]),
      );
      return (output, value) => {
        const index = indexes.get(value);
        if (index === undefined) throw mismatch(`a symbol of the enum ${schema.fullName}`, value);
        output.long(index);
      };
    }
    case 'fixed':
      return (output, value) => {
        if (!isUint8Array(value) || value.length !== schema.size)
          throw mismatch(`${schema.size} bytes`, value);
        output.fixed(value);
      };
    default:
      return (output, value) => {
        if (!isUint8Array(value)) throw mismatch('a Uint8Array', value);
        output.bytes(value);
      };
  }
}
