// The native codec for Protobuf. It is the mapping of values for the decoder and encoder of
// protobuf-codec.ts.
//
// Invariant: with a reader's schema, the data is decoded with the reader's message type, as generated code
// would decode it. The writer's schema only confirms the name of the message.

import { isDate, isUint8Array } from 'node:util/types';
import type { DescMessage } from '@bufbuild/protobuf';
import type protobuf from 'protobufjs/minimal.js';
import { readMessageIndexes, writeMessageIndexes } from '../client/wire-format.ts';
import { isFieldHolder } from '../data/conform.ts';
import { DataError, mismatch } from '../data/data-error.ts';
import {
  bigIntFromBytes,
  ExactNumber,
  fromUnscaled,
  isNumeric,
  shortestFloat32,
} from '../data/exact-number.ts';
import { getField, setField } from '../data/schema.ts';
import { encodeUtf8 } from '../data/value-text.ts';
import type { SchemaSource } from '../language.ts';
import {
  findMessageByName,
  findMessageTypes,
  requireUnambiguous,
  toMessageIndexes,
} from '../protobuf/message-indexes.ts';
import {
  decodeMessage,
  encodeMessage,
  enumNumber,
  type ProtoMapping,
  type WireScalar,
} from '../protobuf/protobuf-codec.ts';
import type { KnownType } from '../protobuf/protobuf-known-types.ts';
import { loadMessages } from '../protobuf/protobuf-messages.ts';
import { getLayout, type ProtoMessage, type ProtoScalar, toProtoMessage } from '../protobuf/protobuf-type.ts';
import {
  INT32,
  INT64,
  type IntegerRange,
  type NativeCodec,
  type NativeOptions,
  requireBoolean,
  requireFloat,
  requireInteger,
  requireString,
  toLong,
} from './native-codec.ts';

const UINT32: IntegerRange = [0n, 2n ** 32n - 1n, 'an unsigned 32-bit integer'];
const UINT64: IntegerRange = [0n, 2n ** 64n - 1n, 'an unsigned 64-bit integer'];
const RANGES = {
  int32: INT32,
  sint32: INT32,
  sfixed32: INT32,
  uint32: UINT32,
  fixed32: UINT32,
  int64: INT64,
  sint64: INT64,
  sfixed64: INT64,
  uint64: UINT64,
  fixed64: UINT64,
} as const;

export class ProtobufNativeCodec implements NativeCodec {
  readonly recordName: string;
  readonly #messages: readonly DescMessage[];
  readonly #message: ProtoMessage;
  readonly #mapping: ProtoMapping;
  /** Set by the first `encode`, because some messages can be read but not written. */
  #indexes: Uint8Array | undefined;

  constructor(source: SchemaSource, options: NativeOptions) {
    const { message: name } = options;
    this.#messages = loadMessages(source);
    this.#message = toProtoMessage(
      name === undefined
        ? findMessageTypes(this.#messages, [0])[0]!
        : findMessageByName(this.#messages, name),
    );
    this.recordName = this.#message.type.typeName;
    this.#mapping = {
      known: knownType,
      decodeScalar: (scalar, raw) => decodeScalar(scalar, raw, options),
      encodeScalar,
      parseKey,
    };
  }

  encode(value: unknown): Uint8Array {
    this.#indexes ??= writeMessageIndexes(toMessageIndexes(this.#messages, this.#message.type));
    return Buffer.concat([this.#indexes, encodeMessage(this.#message, value, this.#mapping)]);
  }

  decoder(reader?: this): (bytes: Uint8Array) => unknown {
    const messages = new Map<DescMessage, ProtoMessage>();
    const select = (type: DescMessage): ProtoMessage => {
      if (reader === undefined) return toProtoMessage(type);
      if (type.typeName === reader.#message.type.typeName) return reader.#message;
      throw new DataError(`The record has the message ${type.typeName}, not ${reader.recordName}.`);
    };
    return (bytes) => {
      const { indexes, length } = readMessageIndexes(bytes);
      const types = findMessageTypes(this.#messages, indexes);
      const type =
        reader === undefined || types.length === 1
          ? requireUnambiguous(types)
          : (types.find(({ typeName }) => typeName === reader.#message.type.typeName) ?? types[0]!);
      if (!messages.has(type)) messages.set(type, select(type));
      return decodeMessage(messages.get(type)!, bytes.subarray(length), this.#mapping);
    };
  }

  applyDefaults(value: unknown): unknown {
    this.#complete(this.#message, value);
    return value;
  }

  /** Gives each missing field the value that the decoder gives to an absent one. */
  #complete(message: ProtoMessage, value: unknown): void {
    if (!isFieldHolder(value) || knownType(message) !== undefined) return;
    const { fields } = getLayout(message.type);
    // A message with a required field has no empty form, and cannot have gained that field.
    const isEmptyValid = fields.every(({ required }) => !required);
    for (const field of fields) {
      const item = getField(value, field.name);
      if (item === undefined) {
        if (field.nullable || !isEmptyValid) continue;
        const empty = decodeMessage(message, new Uint8Array(0), this.#mapping) as object;
        setField(value as Record<string, unknown>, field.name, getField(empty, field.name));
      } else if (field.value.kind === 'message') {
        const items = field.repeated || field.key !== undefined ? Object.values(item as object) : [item];
        for (const each of items) this.#complete(field.value, each);
      }
    }
  }
}

const knownTypes = new WeakMap<KnownType, KnownType | undefined>();

function knownType({ type, known }: ProtoMessage): KnownType | undefined {
  if (known === undefined) return undefined;
  if (!knownTypes.has(known)) knownTypes.set(known, adaptKnownType(type.typeName, known));
  return knownTypes.get(known);
}

function adaptKnownType(typeName: string, known: KnownType): KnownType | undefined {
  const { schema } = known;
  switch (typeName) {
    // A google.type.Date can be partial, such as a birthday without a year, so it stays a message.
    case 'google.type.Date':
    case 'google.type.TimeOfDay':
      return undefined;
    case 'google.protobuf.Timestamp':
      return {
        schema,
        decode: (fields) => known.decode(fields),
        encode: (value) =>
          known.encode(
            isDate(value) ? new Date(value) : requireString(value, 'a Date or an ISO 8601 timestamp'),
          ),
      };
    case 'confluent.type.Decimal':
      return {
        schema,
        decode: ([bytes, , scale]) =>
          fromUnscaled(
            (bytes as Uint8Array).length === 0 ? 0n : bigIntFromBytes(bytes as Uint8Array),
            scale as number,
          ).digits,
        encode: (value) =>
          known.encode(
            isNumeric(value) ? value : new ExactNumber(requireString(value, 'a decimal in a string')),
          ),
      };
    case 'google.protobuf.Value':
      return {
        schema,
        decode: ([, ...kinds]) => kinds.find((kind) => kind !== null) ?? null,
        encode(value) {
          const kinds = known.encode(isFieldHolder(value) ? { ...value } : value);
          if (kinds.every((kind) => kind === undefined)) throw mismatch('a JSON value', value);
          return kinds;
        },
      };
    default:
      return known;
  }
}

function decodeScalar({ type, enumeration }: ProtoScalar, raw: unknown, options: NativeOptions): unknown {
  if (enumeration !== undefined) return enumeration.value[(raw ?? 0) as number]?.name ?? raw ?? 0;
  switch (type) {
    case 'string':
      return raw ?? '';
    case 'bool':
      return raw ?? false;
    case 'bytes':
      return Buffer.from((raw ?? []) as Uint8Array);
    case 'float':
      return shortestFloat32((raw ?? 0) as number);
    default: {
      if (!type.endsWith('64')) return raw ?? 0;
      if (typeof raw !== 'object') return toLong((raw ?? 0) as number | bigint, options);
      const { low, high } = raw as protobuf.Long;
      const bits = (BigInt(high) << 32n) | BigInt(low >>> 0);
      return toLong(RANGES[type as 'int64'] === UINT64 ? BigInt.asUintN(64, bits) : bits, options);
    }
  }
}

function encodeScalar({ type, enumeration }: ProtoScalar, value: unknown): WireScalar {
  if (enumeration !== undefined && typeof value === 'string') return enumNumber(enumeration, value);
  switch (type) {
    case 'string':
      return encodeUtf8(requireString(value));
    case 'bool':
      return requireBoolean(value);
    case 'bytes':
      if (!isUint8Array(value)) throw mismatch('a Uint8Array', value);
      return new Uint8Array(value.buffer, value.byteOffset, value.length);
    case 'float':
    case 'double':
      return requireFloat(value, type);
    default:
      return requireInteger(value, RANGES[type]);
  }
}

/** Returns `name` itself if it is not a key of the type. encodeScalar() then rejects it. */
function parseKey({ type }: ProtoScalar, name: string): unknown {
  if (type === 'string') return name;
  if (type === 'bool') return name === 'true' || (name === 'false' ? false : name);
  return /^(?:0|-?[1-9]\d{0,19})$/.test(name) ? BigInt(name) : name;
}
