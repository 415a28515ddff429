// Decodes and encodes Avro data with the writer's schema. avro-type.ts describes how Avro types map to
// DataSchema.
//
// Invariants:
// - Before the decoder reads a block of items, it charges them to the ValueBudget (the limit on values
//   decoded from one record). The input size does not bound the item count, because an item can be encoded in
//   zero bytes.
// - The encoder rejects a value that the schema cannot hold exactly.

import { conformInteger, mapItems } from '../data/conform.ts';
import { atField, DataError, describeValue, mismatch } from '../data/data-error.ts';
import {
  bigIntFromBytes,
  bigIntToBytes,
  type ExactNumber,
  fromUnscaled,
  shortestFloat32,
  toBigInt,
  toUnscaled,
} from '../data/exact-number.ts';
import { checkDepth, ValueBudget } from '../data/limits.ts';
import {
  getScale,
  isDecimal,
  isConnectTemporal,
  temporalCount,
  temporalValue,
} from '../data/logical-type.ts';
import { READABLE, toPayload } from '../data/payload.ts';
import { type DataSchema, getField, isPlainObject, setField } from '../data/schema.ts';
import {
  adaptScalar,
  sourceFieldSchema,
  sourcePartSchema,
  requireFields,
  toEntries,
  withDefault,
} from '../codec/adapt-value.ts';
import { AvroReader, AvroWriter } from './avro-binary.ts';
import { avroSchemaFor } from './avro-schema-for.ts';
import {
  type AvroMap,
  type AvroRecord,
  type AvroScalar,
  type AvroType,
  type AvroUnion,
  defaultValue,
  hasAvroStringKeys,
  onlyBranch,
  toAvroType,
  toDataSchema,
} from './avro-type.ts';
import { expandSchema, RecordNesting } from '../codec/record-nesting.ts';
import type { SchemaFormat } from '../codec/codec.ts';

const UUID = /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i;

export interface AvroOptions {
  /**
   * In the struct that represents a union, whether the field for a named type is named after the type's full
   * name instead of its short name. Default: false.
   */
  readonly qualifiedUnionFields?: boolean;
  /** Whether generated schemas have `connect.*` attributes. Default: true. */
  readonly metadata?: boolean;
  /** Whether the encoder replaces null with the default from the value's own schema. Default: false. */
  readonly replaceNull?: boolean;
}

export function avroFormat(options: AvroOptions = {}): SchemaFormat {
  const { qualifiedUnionFields = false, metadata = true, replaceNull = false } = options;
  return {
    schemaFor: (schema) => JSON.stringify(avroSchemaFor(schema, metadata)),
    createCodec(source) {
      const type = toAvroType(source, qualifiedUnionFields);
      const { schema, typedDepth } = expandSchema((nesting) => toDataSchema(type, nesting));
      return {
        dataSchema: () => schema,
        read(bytes) {
          // Confluent's serializers write a top-level `bytes` without its length.
          if (type.kind === 'bytes')
            return { schema, value: isDecimal(schema) ? decodeDecimal(schema, bytes) : bytes };
          return { schema, value: new Decoder(bytes, typedDepth).decode(type) };
        },
        write(data) {
          if (type.kind === 'bytes') return encodeBytes(type, adaptScalar(data.value, data.schema, schema));
          return new Encoder(replaceNull).encode(type, data.value, data.schema);
        },
      };
    },
  };
}

function decodeDecimal(schema: DataSchema, bytes: Uint8Array): ExactNumber {
  return fromUnscaled(bigIntFromBytes(bytes), getScale(schema));
}

class Decoder {
  readonly #input: AvroReader;
  readonly #budget: ValueBudget;
  readonly #nesting: RecordNesting;
  /**
   * Whether the current position is inside a value of schema type `json`, which is decoded to plain JSON
   * values.
   */
  #untyped = false;

  constructor(bytes: Uint8Array, typedDepth: number) {
    this.#input = new AvroReader(bytes);
    this.#budget = new ValueBudget(bytes.length);
    this.#nesting = new RecordNesting(typedDepth);
  }

  decode(type: AvroType): unknown {
    const value = this.#value(type, 0);
    this.#input.end();
    return value;
  }

  #value(type: AvroType, depth: number): unknown {
    switch (type.kind) {
      case 'record':
        return this.#record(type, depth + 1);
      case 'union':
        return this.#union(type, depth);
      case 'array':
        return this.#blocks(depth + 1, () => this.#value(type.items, depth + 1));
      case 'map':
        return this.#map(type, depth + 1);
      default: {
        const value = this.#scalar(type);
        return this.#untyped ? toPayload(type.schema, value, READABLE) : value;
      }
    }
  }

  #record(type: AvroRecord, depth: number): unknown {
    checkDepth(depth);
    this.#budget.reserve(type.fields.size);
    const wasUntyped = this.#untyped;
    const typed = !wasUntyped && this.#nesting.tryEnter(type);
    this.#untyped = !typed;
    const record: Record<string, unknown> = {};
    for (const [name, field] of type.fields)
      try {
        this.#budget.reserveText(name.length);
        setField(record, name, this.#value(field.type, depth));
      } catch (error) {
        throw atField(name, error);
      }
    if (typed) this.#nesting.leave();
    this.#untyped = wasUntyped;
    return record;
  }

  #union(type: AvroUnion, depth: number): unknown {
    const index = Number(this.#input.long());
    const branch = type.branches[index];
    if (branch === undefined) throw new DataError(`Invalid Avro data: the union has no branch ${index}.`);
    if (branch.kind === 'null' || type.members.size === 1) return this.#value(branch, depth);
    checkDepth(depth + 1);
    this.#budget.reserve(type.members.size);
    const struct: Record<string, unknown> = {};
    for (const [name, item] of type.members)
      setField(struct, name, item === index ? this.#value(branch, depth + 1) : null);
    return struct;
  }

  #map(type: AvroMap, depth: number): unknown {
    const entries = this.#blocks(
      depth,
      () => [this.#value(type.keys, depth), this.#value(type.values, depth)] as const,
    );
    if (!hasAvroStringKeys(type)) return this.#untyped ? entries : new Map(entries);
    if (entries.some(([key]) => key === null)) throw mismatch('a string as the map key', null);
    return Object.fromEntries(entries as (readonly [string, unknown])[]);
  }

  #blocks<T>(depth: number, readItem: () => T): T[] {
    checkDepth(depth);
    const items: T[] = [];
    for (let count = this.#input.blockCount(); count > 0; count = this.#input.blockCount()) {
      this.#budget.reserve(count);
      while (count-- > 0) items.push(readItem());
    }
    return items;
  }

  #scalar({ kind, schema, symbols, size }: AvroScalar): unknown {
    const input = this.#input;
    switch (kind) {
      case 'null':
        return null;
      case 'boolean':
        return input.boolean();
      case 'int':
      case 'long': {
        const value = conformInteger(schema.type as 'int64', input.long());
        return isConnectTemporal(schema) ? temporalValue(schema, toBigInt(value)) : value;
      }
      case 'float':
        return shortestFloat32(input.float());
      case 'double':
        return input.double();
      case 'string':
        return input.string();
      case 'enum': {
        const index = Number(input.long());
        const symbol = symbols![index];
        if (symbol === undefined) throw new DataError(`Invalid Avro data: the enum has no symbol ${index}.`);
        this.#budget.reserveText(symbol.length);
        return symbol;
      }
      default: {
        const bytes = input.bytes(size);
        if (schema.type === 'string')
          return Buffer.from(bytes)
            .toString('hex')
            .replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
        // A Uint8Array view costs about as much memory as four other values.
        this.#budget.reserve(4);
        if (!isDecimal(schema)) return bytes;
        const decimal = decodeDecimal(schema, bytes);
        this.#budget.reserveText(decimal.digits.length);
        return decimal;
      }
    }
  }
}

/** Encodes a value as Avro. In every method, `source` is the value's own schema, if it has one. */
class Encoder {
  readonly #output = new AvroWriter();
  readonly #replaceNull: boolean;

  constructor(replaceNull: boolean) {
    this.#replaceNull = replaceNull;
  }

  encode(type: AvroType, value: unknown, source: DataSchema | undefined): Uint8Array {
    this.#value(type, value, source, 0);
    return this.#output.finish();
  }

  #value(type: AvroType, input: unknown, source: DataSchema | undefined, depth: number): void {
    checkDepth(depth);
    const value = withDefault(input, source, this.#replaceNull);
    switch (type.kind) {
      case 'record':
        return this.#record(type, value, source, depth + 1);
      case 'union':
        return this.#union(type, value, source, depth);
      case 'array':
        return this.#block(value, (item) =>
          this.#value(type.items, item, sourcePartSchema(source, 'items'), depth + 1),
        );
      case 'map':
        return this.#block(toEntries(value), (entry) => {
          const [key, item] = entry as readonly [unknown, unknown];
          this.#value(type.keys, key, sourcePartSchema(source, 'keys'), depth + 1);
          this.#value(type.values, item, sourcePartSchema(source, 'values'), depth + 1);
        });
      default:
        return this.#scalar(type, adaptScalar(value, source, type.schema));
    }
  }

  #record(type: AvroRecord, value: unknown, source: DataSchema | undefined, depth: number): void {
    const struct = requireFields(value, type.fields, type.name);
    for (const [name, field] of type.fields)
      try {
        const input = getField(struct, name);
        if (input === undefined)
          this.#value(field.type, defaultValue(field.type, field.default), undefined, depth);
        else this.#value(field.type, input, sourceFieldSchema(source, name), depth);
      } catch (error) {
        throw atField(name, error);
      }
  }

  #union(type: AvroUnion, value: unknown, source: DataSchema | undefined, depth: number): void {
    if (value === null || value === undefined) {
      if (type.nullIndex < 0) throw mismatch('a non-null value (the union has no null branch)', null);
      return this.#output.long(type.nullIndex);
    }
    const only = onlyBranch(type);
    if (only !== undefined) {
      this.#output.long(type.branches.indexOf(only));
      return this.#value(only, value, source, depth);
    }
    const nonNullFields = isPlainObject(value)
      ? Object.entries(value).filter(([, item]) => (item ?? null) !== null)
      : [];
    const [name = '', member] = nonNullFields[0] ?? [];
    const index = nonNullFields.length === 1 ? type.members.get(name) : undefined;
    if (index === undefined)
      throw mismatch(
        `a struct with exactly one of the fields ${[...type.members.keys()].slice(0, 10).join(', ')}`,
        value,
      );
    this.#output.long(index);
    return this.#value(type.branches[index]!, member, sourceFieldSchema(source, name), depth + 1);
  }

  #block(items: unknown, writeItem: (item: unknown) => void): void {
    if (Array.isArray(items) && items.length > 0) this.#output.long(items.length);
    mapItems(items, writeItem);
    this.#output.long(0);
  }

  #scalar(type: AvroScalar, value: unknown): void {
    const output = this.#output;
    switch (type.kind) {
      case 'null':
        if (value !== null) throw mismatch('null', value);
        return;
      case 'boolean':
        return output.boolean(value as boolean);
      case 'int':
      case 'long':
        return output.long(
          isConnectTemporal(type.schema) ? temporalCount(type.schema, value) : toBigInt(value),
        );
      case 'float':
        return output.float(value as number);
      case 'double':
        return output.double(value as number);
      case 'string':
        return output.string(value as string);
      case 'enum': {
        const index = type.symbols!.indexOf(value as string);
        if (index < 0) throw mismatch(`a symbol of the enum ${type.name}`, value);
        return output.long(index);
      }
      case 'bytes':
        return output.bytes(encodeBytes(type, value));
      default:
        return output.fixed(encodeBytes(type, value));
    }
  }
}

function encodeBytes({ schema, size, precision }: AvroScalar, value: unknown): Uint8Array {
  if (isDecimal(schema)) {
    const unscaled = toUnscaled(value, getScale(schema));
    if (precision !== undefined && String(unscaled).replace('-', '').length > precision)
      throw new DataError(`An Avro decimal with precision ${precision} cannot hold ${describeValue(value)}.`);
    return bigIntToBytes(unscaled, size);
  }
  if (typeof value === 'string') {
    if (!UUID.test(value)) throw mismatch('a UUID', value);
    return Buffer.from(value.replaceAll('-', ''), 'hex');
  }
  if (size !== undefined && (value as Uint8Array).length !== size) throw mismatch(`${size} bytes`, value);
  return value as Uint8Array;
}
