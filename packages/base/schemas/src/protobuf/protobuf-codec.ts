// Decodes and encodes Protobuf messages. protobuf-type.ts describes how Protobuf types map to DataSchema, and
// a ProtoMapping replaces that mapping. In a record, the message is preceded by the message indexes of
// wire-format.ts.
//
// protobufjs reads and writes the wire types. Its generated decoders are not used. They allocate without a
// limit, and they mishandle fields that have the name of a built-in JavaScript property.
//
// Invariants:
// - Every decoded field, even an absent one, is charged to the ValueBudget (the limit on values decoded from
//   one record).
// - Fields that the schema does not define are skipped, as the Protobuf specification requires.
// - The encoder orders fields by number, packs repeated scalars and omits zero values without presence, as
//   Google's libraries do. Equal keys must have equal bytes to reach the same partition.

import type { DescEnum, DescMessage, DescOneof } from '@bufbuild/protobuf';
import protobuf from 'protobufjs/minimal.js';
import { readMessageIndexes, writeMessageIndexes } from '../client/wire-format.ts';
import { mapItems } from '../data/conform.ts';
import { atField, DataError, describeValue, mismatch } from '../data/data-error.ts';
import { toBigInt } from '../data/exact-number.ts';
import { checkDepth, ValueBudget } from '../data/limits.ts';
import { isConnectTemporal, temporalCount } from '../data/logical-type.ts';
import { READABLE, toPayload } from '../data/payload.ts';
import { type Data, type DataSchema, getField, isPlainObject, setField } from '../data/schema.ts';
import { decodeUtf8, encodeUtf8 } from '../data/value-text.ts';
import {
  adaptScalar,
  sourceFieldSchema,
  sourcePartSchema,
  requireFields,
  toEntries,
  withDefault,
} from '../codec/adapt-value.ts';
import {
  findMessageByName,
  findMessageTypes,
  requireUnambiguous,
  toMessageIndexes,
} from './message-indexes.ts';
import type { KnownType } from './protobuf-known-types.ts';
import { findEnumNumber, loadMessages } from './protobuf-messages.ts';
import { protoFor } from './protobuf-schema.ts';
import {
  getLayout,
  type ProtoField,
  type ProtoMessage,
  type ProtoScalar,
  type ProtoValue,
  scalarValue,
  toDataSchema,
  toProtoMessage,
} from './protobuf-type.ts';
import { expandSchema, RecordNesting } from '../codec/record-nesting.ts';
import type { SchemaFormat } from '../codec/codec.ts';

const VARINT = 0;
const FIXED_64 = 1;
const LENGTH_DELIMITED = 2;
const START_GROUP = 3;
const END_GROUP = 4;
const FIXED_32 = 5;
/** The wire types of the scalars that are not varints. */
const WIRE_TYPES: Readonly<Partial<Record<ProtoScalar['type'], number>>> = {
  double: FIXED_64,
  fixed64: FIXED_64,
  sfixed64: FIXED_64,
  float: FIXED_32,
  fixed32: FIXED_32,
  sfixed32: FIXED_32,
  string: LENGTH_DELIMITED,
  bytes: LENGTH_DELIMITED,
};

export interface ProtobufOptions {
  /**
   * Whether the fields of a oneof become direct fields of the message, instead of a nested struct. Default:
   * true.
   */
  readonly flattenUnions?: boolean;
  /** Whether the encoder replaces null with the default from the value's own schema. Default: false. */
  readonly replaceNull?: boolean;
  /** The message that the encoder writes. Default: the one that the value's schema names, or the first. */
  readonly message?: string | undefined;
  /**
   * Whether the decoder tries both messages if the message indexes are ambiguous. The value can then have the
   * wrong type, so use it only to check that data is well-formed. Default: false.
   */
  readonly guessesMessage?: boolean;
}

/** A scalar as the encoder writes it. A string is in UTF-8, and an enum is its number. */
export type WireScalar = number | bigint | boolean | Uint8Array;

/**
 * A mapping between Protobuf and JavaScript values that needs no DataSchema. With it, recursive types are not
 * special, an absent field with presence is omitted, oneofs are flattened, and every map is a plain object.
 */
export interface ProtoMapping {
  /** Returns the conversion of a message type to a single value, if it has one. */
  known(message: ProtoMessage): KnownType | undefined;
  /** @param raw the value from protobufjs's reader, a declared default, or undefined for the zero value */
  decodeScalar(scalar: ProtoScalar, raw: unknown): unknown;
  encodeScalar(scalar: ProtoScalar, value: unknown): WireScalar;
  /** Converts a property name to a map key of this type. */
  parseKey(scalar: ProtoScalar, name: string): unknown;
}

/** Decodes a message without message indexes. Throws DataError. */
export function decodeMessage(message: ProtoMessage, bytes: Uint8Array, mapping: ProtoMapping): unknown {
  const budget = new ValueBudget(bytes.length);
  return new Decoder(budget, new RecordNesting(0), true, mapping).message(message, [bytes], 0);
}

/** Encodes a message without message indexes. Throws DataError. */
export function encodeMessage(message: ProtoMessage, value: unknown, mapping: ProtoMapping): Uint8Array {
  const writer = protobuf.Writer.create();
  new Encoder(writer, true, false, mapping).message(message, value, undefined, 0);
  return writer.finish();
}

interface Root {
  readonly message: ProtoMessage;
  readonly schema: DataSchema;
  readonly typedDepth: number;
}

export function protobufFormat({
  flattenUnions = true,
  replaceNull = false,
  message: messageName,
  guessesMessage = false,
}: ProtobufOptions = {}): SchemaFormat {
  return {
    schemaFor: protoFor,
    createCodec(registered) {
      const messages = loadMessages(registered);
      const selected =
        messageName === undefined
          ? undefined
          : toMessageIndexes(messages, findMessageByName(messages, messageName));
      const roots = new Map<DescMessage, Root>();
      const getRoot = (type: DescMessage): Root => {
        if (!roots.has(type)) {
          const message = toProtoMessage(type);
          roots.set(type, {
            message,
            ...expandSchema((nesting) => toDataSchema(message, flattenUnions, nesting)),
          });
        }
        return roots.get(type)!;
      };
      const decode = (type: DescMessage, bytes: Uint8Array, start: number): Data => {
        const { message, schema, typedDepth } = getRoot(type);
        const decoder = new Decoder(
          new ValueBudget(bytes.length),
          new RecordNesting(typedDepth),
          flattenUnions,
        );
        return { schema, value: decoder.message(message, [bytes.subarray(start)], 0) };
      };
      return {
        dataSchema(name) {
          const type = messages.find(({ typeName }) => name === undefined || typeName === name);
          return type && getRoot(type).schema;
        },
        read(bytes): Data {
          const { indexes, length } = readMessageIndexes(bytes);
          const types = findMessageTypes(messages, indexes);
          if (!guessesMessage || types.length === 1) return decode(requireUnambiguous(types), bytes, length);
          try {
            return decode(types[0]!, bytes, length);
          } catch {
            return decode(types[1]!, bytes, length);
          }
        },
        write({ schema, value }) {
          const index = Math.max(
            0,
            messages.findIndex(({ typeName }) => typeName === schema?.name),
          );
          if (messages.length === 0) throw new DataError('The schema defines no message.');
          const indexes = selected ?? [index];
          const type = requireUnambiguous(findMessageTypes(messages, indexes));
          const writer = protobuf.Writer.create();
          new Encoder(writer, flattenUnions, replaceNull).message(getRoot(type).message, value, schema, 0);
          return Buffer.concat([writeMessageIndexes(indexes), writer.finish()]);
        },
      };
    },
  };
}

/**
 * Runs a function that uses protobufjs's reader, and converts the plain errors that the reader throws for
 * malformed input to DataError.
 */
function withDataErrors<T>(read: () => T): T {
  try {
    return read();
  } catch (error) {
    if (error instanceof DataError) throw error;
    throw new DataError(`Invalid Protobuf data: ${(error as Error).message}.`, { cause: error });
  }
}

function getWireType(value: ProtoValue, delimited = false): number {
  if (value.kind === 'scalar') return WIRE_TYPES[value.type] ?? VARINT;
  return delimited ? START_GROUP : LENGTH_DELIMITED;
}

/** The key and the value of a map entry, as the fields of a message. */
function entryFields(field: ProtoField): ReadonlyMap<number, Pick<ProtoField, 'value'>> {
  return new Map([
    [1, { value: field.key! }],
    [2, { value: field.value }],
  ]);
}

type WireField = Pick<ProtoField, 'value'> & Partial<ProtoField>;

class Decoder {
  readonly #budget: ValueBudget;
  readonly #nesting: RecordNesting;
  readonly #flattenUnions: boolean;
  readonly #mapping: ProtoMapping | undefined;
  /**
   * Whether the current position is inside a value of schema type `json`, which is decoded to plain JSON
   * values.
   */
  #untyped = false;

  constructor(budget: ValueBudget, nesting: RecordNesting, flattenUnions: boolean, mapping?: ProtoMapping) {
    this.#mapping = mapping;
    this.#budget = budget;
    this.#nesting = nesting;
    this.#flattenUnions = flattenUnions;
  }

  /**
   * Decodes a message.
   *
   * @param parts the encoded occurrences of the message. Protobuf merges repeated occurrences into one value.
   */
  message(message: ProtoMessage, parts: readonly Uint8Array[], depth: number): unknown {
    checkDepth(depth + 1);
    const { type } = message;
    const known = this.#mapping === undefined ? message.known : this.#mapping.known(message);
    const { fields, byNumber } = getLayout(type);
    this.#budget.reserve(fields.length);
    const found = withDataErrors(() => this.#scan(byNumber, parts));
    const wasUntyped = this.#untyped;
    if (known !== undefined) {
      this.#untyped = false;
      const value = known.decode(
        [...byNumber].map(([number, field]) => this.#field(field, found.get(number), depth + 1)),
      );
      this.#untyped = wasUntyped;
      if (known.schema.type === 'bytes') this.#budget.reserveText(String(value).length);
      return wasUntyped ? toPayload(known.schema, value, READABLE) : value;
    }
    if (this.#mapping !== undefined) return this.#struct(fields, found, depth + 1);
    const typed = !wasUntyped && this.#nesting.tryEnter(type);
    this.#untyped = !typed;
    const struct = this.#struct(fields, found, depth + 1);
    if (typed) this.#nesting.leave();
    this.#untyped = wasUntyped;
    return struct;
  }

  #struct(fields: readonly ProtoField[], found: ReadonlyMap<number, unknown[]>, depth: number): unknown {
    const struct: Record<string, unknown> = {};
    for (const field of fields)
      try {
        this.#budget.reserveText(field.name.length);
        if (this.#mapping !== undefined && !found.has(field.number) && field.nullable) continue;
        const union = this.#flattenUnions ? undefined : field.union;
        if (union !== undefined && !Object.hasOwn(struct, union))
          struct[union] = field.oneof!.fields.some(({ number }) => found.has(number)) ? {} : null;
        const parent = union === undefined ? struct : (struct[union] as Record<string, unknown> | null);
        if (parent !== null) setField(parent, field.name, this.#field(field, found.get(field.number), depth));
      } catch (error) {
        throw atField(field.name, error);
      }
    return struct;
  }

  /**
   * Returns the occurrences of each field, keyed by field number. An occurrence is a decoded scalar or the
   * bytes of a nested message.
   */
  #scan(fields: ReadonlyMap<number, WireField>, parts: readonly Uint8Array[]): Map<number, unknown[]> {
    const found = new Map<number, unknown[]>();
    // The budget does not cover a pass over all fields of a oneof for each occurrence.
    let lastOfOneof: Map<DescOneof, number> | undefined;
    for (const part of parts)
      for (const reader = protobuf.Reader.create(part); reader.pos < reader.len;) {
        const tag = reader.tag();
        const [number, wireType] = [tag >>> 3, tag & 7];
        const field = fields.get(number);
        if (field === undefined) {
          reader.skipType(wireType, 0, number);
          continue;
        }
        if (field.oneof !== undefined) {
          const previous = (lastOfOneof ??= new Map<DescOneof, number>()).get(field.oneof) ?? number;
          if (previous !== number) found.delete(previous);
          lastOfOneof.set(field.oneof, number);
        }
        const occurrences = found.get(number) ?? [];
        found.set(number, occurrences);
        this.#readField(reader, field, tag, occurrences);
      }
    return found;
  }

  #readField(reader: protobuf.Reader, field: WireField, tag: number, into: unknown[]): void {
    const { value, key, repeated = false, delimited } = field;
    const wireType = tag & 7;
    const expected = key === undefined ? getWireType(value, delimited) : LENGTH_DELIMITED;
    if (wireType === expected) {
      // A Uint8Array view costs about as much memory as four other values.
      this.#budget.reserve(wireType === LENGTH_DELIMITED && repeated && value.kind === 'message' ? 4 : 1);
      if (wireType === START_GROUP) into.push(readGroup(reader, tag));
      else
        into.push(key === undefined && value.kind === 'scalar' ? readScalar(reader, value) : reader.bytes());
    } else if (wireType === LENGTH_DELIMITED && value.kind === 'scalar' && repeated) {
      for (const packed = protobuf.Reader.create(reader.bytes()); packed.pos < packed.len;) {
        this.#budget.reserve(1);
        into.push(readScalar(packed, value));
      }
    } else
      throw new DataError(
        `Invalid Protobuf data: field ${tag >>> 3} has wire type ${wireType}, not ${expected}.`,
      );
  }

  #field(field: ProtoField, occurrences: readonly unknown[] | undefined, depth: number): unknown {
    const { key, value } = field;
    if (key !== undefined) {
      const entries = (occurrences ?? []).map((entry) => {
        const found = withDataErrors(() => this.#scan(entryFields(field), [entry as Uint8Array]));
        return [
          this.#value(key, found.get(1), depth + 1),
          this.#value(value, found.get(2), depth + 1),
        ] as const;
      });
      if (key.type === 'string' || this.#mapping !== undefined)
        return Object.fromEntries(entries as (readonly [string, unknown])[]);
      return this.#untyped ? entries : new Map(entries);
    }
    if (field.repeated) return mapItems(occurrences ?? [], (item) => this.#value(value, [item], depth + 1));
    if (occurrences !== undefined) return this.#value(value, occurrences, depth);
    if (field.required) throw new DataError('Invalid Protobuf data: the required field is missing.');
    if (field.default !== undefined) {
      // The record pays no bytes for a default, which can be long.
      if (typeof field.default === 'string' || field.default instanceof Uint8Array)
        this.#budget.reserveText(field.default.length);
      return this.#value(value, [field.default], depth);
    }
    return field.nullable ? null : this.#value(value, undefined, depth);
  }

  /**
   * Decodes one value from the occurrences of its field. Returns the type's zero value if there are no
   * occurrences.
   */
  #value(type: ProtoValue, occurrences: readonly unknown[] | undefined, depth: number): unknown {
    if (type.kind === 'message') return this.message(type, (occurrences ?? []) as Uint8Array[], depth);
    const raw = occurrences?.at(-1);
    const value =
      this.#mapping === undefined ? scalarValue(type, raw) : this.#mapping.decodeScalar(type, raw);
    if (type.enumeration !== undefined) this.#budget.reserveText(String(value).length);
    if (type.type === 'bytes') this.#budget.reserve(4);
    return this.#untyped ? toPayload(type.schema, value, READABLE) : value;
  }
}

function readScalar(reader: protobuf.Reader, { type }: ProtoScalar): unknown {
  return type === 'string' ? decodeUtf8(reader.bytes()) : reader[type]();
}

/** Returns the bytes between the start tag and the end tag of a Protobuf group. */
function readGroup(reader: protobuf.Reader, tag: number): Uint8Array {
  const start = reader.pos;
  for (;;) {
    const end = reader.pos;
    const inner = reader.tag();
    if (inner === tag - START_GROUP + END_GROUP) return reader.buf.subarray(start, end);
    reader.skipType(inner & 7, 0, inner >>> 3);
  }
}

/** Encodes a value as Protobuf. In every method, `source` is the value's own schema, if it has one. */
class Encoder {
  readonly #writer: protobuf.Writer;
  readonly #flattenUnions: boolean;
  readonly #replaceNull: boolean;
  readonly #mapping: ProtoMapping | undefined;

  constructor(writer: protobuf.Writer, flattenUnions: boolean, replaceNull: boolean, mapping?: ProtoMapping) {
    this.#mapping = mapping;
    this.#writer = writer;
    this.#flattenUnions = flattenUnions;
    this.#replaceNull = replaceNull;
  }

  message(message: ProtoMessage, value: unknown, source: DataSchema | undefined, depth: number): void {
    checkDepth(depth + 1);
    const { type } = message;
    const known = this.#mapping === undefined ? message.known : this.#mapping.known(message);
    const { fields, byNumber } = getLayout(type);
    if (known !== undefined) {
      const values = known.encode(
        this.#mapping === undefined ? adaptWellKnown(value, source, known.schema) : value,
      );
      for (const [index, field] of [...byNumber.values()].entries())
        this.#field(field, values[index], undefined, depth + 1);
      return;
    }
    const unionName = (field: ProtoField): string | undefined =>
      this.#flattenUnions ? undefined : field.union;
    const struct = requireFields(
      source?.type === 'json' ? withProtoNames(value, fields) : value,
      new Set(fields.map((field) => unionName(field) ?? field.name)),
      type.name,
    );
    const usedOneofs = new Set<DescOneof>();
    for (const field of byNumber.values())
      try {
        const union = unionName(field);
        const { oneof } = field;
        const parent =
          union === undefined
            ? struct
            : requireFields(
                getField(struct, union) ?? {},
                new Set(oneof!.fields.map(({ name }) => name)),
                union,
              );
        const fieldSchema = sourceFieldSchema(
          union === undefined ? source : sourceFieldSchema(source, union),
          field.name,
        );
        const input = withDefault(getField(parent, field.name), fieldSchema, this.#replaceNull);
        if (oneof !== undefined && input !== null && input !== undefined) {
          if (usedOneofs.has(oneof)) throw new DataError(`Another field of the oneof ${oneof.name} is set.`);
          usedOneofs.add(oneof);
        }
        this.#field(field, input, fieldSchema, depth + 1);
      } catch (error) {
        throw atField(field.name, error);
      }
  }

  #field(field: ProtoField, value: unknown, source: DataSchema | undefined, depth: number): void {
    const { number: id, repeated, required, delimited } = field;
    const type = field.value;
    const holdsNull =
      this.#mapping !== undefined &&
      field.nullable &&
      field.descriptor.message?.typeName === 'google.protobuf.Value';
    if (value === undefined || (value === null && !holdsNull)) {
      if (required) throw new DataError('The field is required, but it is null or missing.');
      if (value === null && !field.nullable)
        throw new DataError(
          'Protobuf cannot store null in this field: a reader would see an empty or zero value.',
        );
    } else if (field.key !== undefined)
      for (const [key, item] of toEntries(value)) {
        this.#writer.uint32(id * 8 + LENGTH_DELIMITED).fork();
        this.#value(
          1,
          field.key,
          this.#mapping?.parseKey(field.key, String(key)) ?? key,
          sourcePartSchema(source, 'keys'),
          depth + 1,
        );
        this.#value(2, field.value, item, sourcePartSchema(source, 'values'), depth + 1);
        this.#writer.ldelim();
      }
    else if (field.packed && type.kind === 'scalar') {
      const items = mapItems(value, (item) => this.#scalar(type, item, sourcePartSchema(source, 'items')));
      if (items.length === 0) return;
      this.#writer.uint32(id * 8 + LENGTH_DELIMITED).fork();
      for (const item of items) writeScalar(this.#writer, type, item);
      this.#writer.ldelim();
    } else if (repeated)
      mapItems(value, (item) =>
        this.#value(id, field.value, item, sourcePartSchema(source, 'items'), depth + 1, delimited),
      );
    else if (type.kind === 'scalar' && !required && !field.nullable) {
      const scalar = this.#scalar(type, value, source);
      if (!isZero(scalar)) writeScalar(this.#writer.uint32(id * 8 + getWireType(type)), type, scalar);
    } else this.#value(id, type, value, source, depth, delimited);
  }

  #scalar(type: ProtoScalar, value: unknown, source: DataSchema | undefined): WireScalar {
    return this.#mapping?.encodeScalar(type, value) ?? toWireScalar(type, value, source);
  }

  #value(
    id: number,
    type: ProtoValue,
    value: unknown,
    source: DataSchema | undefined,
    depth: number,
    delimited = false,
  ): void {
    const writer = this.#writer.uint32(id * 8 + getWireType(type, delimited));
    if (type.kind === 'scalar') return writeScalar(writer, type, this.#scalar(type, value, source));
    if (!delimited) writer.fork();
    this.message(type, value, source, depth);
    if (delimited) writer.uint32(id * 8 + END_GROUP);
    else writer.ldelim();
  }
}

function adaptWellKnown(value: unknown, source: DataSchema | undefined, target: DataSchema): unknown {
  if (target.type === 'json') return toPayload(source, value, READABLE);
  // A struct target is a VariableScaleDecimal. Its encode() also accepts a plain number, so a value that is
  // not a struct needs no adaptation.
  if (target.type === 'struct' && (source?.type !== 'struct' || value === null)) return value;
  return adaptScalar(value, source, target);
}

function toWireScalar(scalar: ProtoScalar, input: unknown, source: DataSchema | undefined): WireScalar {
  const { type, schema, enumeration } = scalar;
  // Protobuf's libraries write a 64-bit integer as a string in JSON.
  const isQuoted = source?.type === 'json' && type.endsWith('64') && typeof input === 'string';
  const value = adaptScalar(isQuoted && /^-?\d{1,20}$/.test(input) ? BigInt(input) : input, source, schema);
  if (enumeration !== undefined) return enumNumber(enumeration, value as string);
  if (typeof value === 'string' && type === 'string') return encodeUtf8(value);
  if (type === 'bytes' || type === 'bool' || type === 'float' || type === 'double')
    return value as WireScalar;
  const integer = isConnectTemporal(schema) ? temporalCount(schema, value) : toBigInt(value);
  if (/^(?:uint|fixed)/.test(type) && BigInt.asUintN(type.endsWith('64') ? 64 : 32, integer) !== integer)
    throw new DataError(`The integer ${describeValue(value)} is outside the range of ${type}.`);
  return integer;
}

function writeScalar(writer: protobuf.Writer, { type }: ProtoScalar, value: WireScalar): void {
  if (value instanceof Uint8Array) return void writer.bytes(value);
  if (typeof value === 'boolean') return void writer.bool(value);
  const write = type as 'int64';
  if (typeof value === 'number' || type.endsWith('32')) return void writer[write](Number(value));
  // protobufjs takes a 64-bit integer as an object with the low and high 32 bits.
  const halves = { low: Number(BigInt.asIntN(32, value)), high: Number(BigInt.asIntN(32, value >> 32n)) };
  writer[write](halves as unknown as number);
}

function isZero(value: WireScalar): boolean {
  return value instanceof Uint8Array
    ? value.length === 0
    : value === false || value === 0n || Object.is(value, 0);
}

/** @throws DataError if the enum has no such value */
export function enumNumber(type: DescEnum, symbol: string): number {
  const number = findEnumNumber(type, symbol);
  if (number !== undefined) return number;
  if (/^-?\d{1,9}$/.test(symbol)) return Number(symbol);
  throw mismatch(`a value of the enum ${type.name}`, symbol);
}

/** Protobuf's libraries write the field `page_url` as `pageUrl` in JSON, and read both names. */
function withProtoNames(value: unknown, fields: readonly ProtoField[]): unknown {
  if (!isPlainObject(value)) return value;
  const names = new Map<string | undefined, string>();
  for (const { name, descriptor } of fields)
    if (!Object.hasOwn(value, name)) names.set(descriptor.jsonName, name);
  for (const { name } of fields) names.delete(name);
  return Object.fromEntries(Object.entries(value).map(([name, item]) => [names.get(name) ?? name, item]));
}
