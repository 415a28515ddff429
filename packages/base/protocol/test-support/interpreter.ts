// A reference encoder and decoder for tests. It interprets the schema field by field and shares no code with
// Reader, Writer or the emitters, so a bug in those shows up as a difference. Messages have the same shape as
// in the generated codecs. Malformed input throws an unspecified error.
import {
  contains,
  type FieldSchema,
  type FieldType,
  type MessageSchema,
  type PrimitiveName,
  type StructSchema,
} from '../gen/schema.ts';

export type Value = unknown;
export type StructValue = Record<string, Value>;
interface Tagged {
  tag: number;
  bytes: Uint8Array;
}

export function interpretEncode(message: MessageSchema, value: StructValue, version: number): Buffer {
  return encodeStruct(message, message.root, value, version);
}

export function interpretDecode(message: MessageSchema, bytes: Uint8Array, version: number): StructValue {
  const source = { bytes: Buffer.from(bytes), at: 0 };
  const value = decodeStruct(message, message.root, source, version);
  if (source.at !== bytes.length) throw new Error(`${bytes.length - source.at} bytes left over`);
  return value;
}

export function interpretDefault(field: FieldSchema): Value {
  if (field.default === null || typeof field.default !== 'object') return field.default;
  if (field.type.kind === 'struct') return newStruct(field.type.struct);
  if (field.type.kind === 'array') return [];
  return Buffer.alloc(field.default.make === 'zero-uuid' ? 16 : 0);
}

function newStruct(struct: StructSchema): StructValue {
  return Object.fromEntries(struct.fields.map((field) => [field.name, interpretDefault(field)]));
}

function encodeStruct(
  message: MessageSchema,
  struct: StructSchema,
  value: StructValue,
  version: number,
): Buffer {
  const flexible = version >= message.flexibleFrom;
  const parts: Buffer[] = [];
  const tagged = [...((value['unknownTaggedFields'] ?? []) as Tagged[])];
  if (!flexible && tagged.length > 0) throw new Error('unknown tagged fields in a non-flexible version');
  for (const field of struct.fields) {
    const item = value[field.name];
    if (!contains(field.versions, version)) {
      if (!field.ignorable && !isDefault(field, item))
        throw new Error(`${field.name} is not in version ${version}`);
    } else if (field.tag === null) {
      parts.push(encodeField(message, field, item, version));
    } else if (!isDefault(field, item)) {
      tagged.push({ tag: field.tag, bytes: encodeField(message, field, item, version) });
    }
  }
  if (flexible) {
    parts.push(uvarint(tagged.length));
    for (const { tag, bytes } of tagged.sort((a, b) => a.tag - b.tag)) {
      parts.push(uvarint(tag), uvarint(bytes.length), Buffer.from(bytes));
    }
  }
  return Buffer.concat(parts);
}

function isDefault(field: FieldSchema, item: Value): boolean {
  const normal = JSON.stringify(interpretDefault(field), comparable);
  return JSON.stringify(item, comparable) === normal;
}

function comparable(_key: string, value: Value): Value {
  if (typeof value === 'bigint') return `${value}n`;
  return value;
}

function encodeField(message: MessageSchema, field: FieldSchema, item: Value, version: number): Buffer {
  const flexible = version >= message.flexibleFrom && !field.rigid;
  const { type } = field;
  if (item === null && !contains(field.nullable, version)) throw new Error(`${field.name} must not be null`);
  if (type.kind === 'struct') {
    if (item === null) return Buffer.from([field.tag === null ? 0xff : 0]);
    const bytes = encodeStruct(message, type.struct, item as StructValue, version);
    return contains(field.nullable, version) ? Buffer.concat([Buffer.from([1]), bytes]) : bytes;
  }
  if (type.kind === 'primitive') return encodePrimitive(type.name, item, flexible);
  if (item === null) return flexible ? uvarint(0) : fixed('int32', -1);
  const array = item as Value[];
  const { element } = type;
  return Buffer.concat([
    flexible ? uvarint(array.length + 1) : fixed('int32', array.length),
    ...array.map((candidate) =>
      typeof element === 'string'
        ? encodePrimitive(element, candidate, flexible)
        : encodeStruct(message, element, candidate as StructValue, version),
    ),
  ]);
}

function encodePrimitive(name: PrimitiveName, item: Value, flexible: boolean): Buffer {
  if (name === 'uuid') return Buffer.from(item as Uint8Array);
  if (name === 'string' || name === 'bytes' || name === 'records') {
    if (item === null) return flexible ? uvarint(0) : fixed(name === 'string' ? 'int16' : 'int32', -1);
    const bytes = Buffer.from(item as string);
    const length = flexible
      ? uvarint(bytes.length + 1)
      : fixed(name === 'string' ? 'int16' : 'int32', bytes.length);
    return Buffer.concat([length, bytes]);
  }
  if (name === 'bits64') return fixed(name, item as bigint);
  if (name === 'int64' && item === Number.MAX_SAFE_INTEGER) return fixed('int64', 2n ** 63n - 1n);
  if (name === 'int64' && item === Number.MIN_SAFE_INTEGER) return fixed('int64', -(2n ** 63n));
  return fixed(name, item as number);
}

function fixed(name: PrimitiveName, value: number | bigint | boolean): Buffer {
  const buffer = Buffer.alloc(8);
  if (name === 'int64' || name === 'bits64') return buffer.subarray(0, buffer.writeBigInt64BE(BigInt(value)));
  const number = Number(value);
  switch (name) {
    case 'bool':
    case 'int8':
      return buffer.subarray(0, buffer.writeInt8(number));
    case 'int16':
      return buffer.subarray(0, buffer.writeInt16BE(number));
    case 'uint16':
      return buffer.subarray(0, buffer.writeUInt16BE(number));
    case 'int32':
      return buffer.subarray(0, buffer.writeInt32BE(number));
    case 'uint32':
      return buffer.subarray(0, buffer.writeUInt32BE(number));
    case 'float64':
      return buffer.subarray(0, buffer.writeDoubleBE(number));
    default:
      throw new Error(`${name} has no fixed size`);
  }
}

function uvarint(value: number): Buffer {
  const bytes: number[] = [];
  let rest = BigInt(value);
  for (; rest > 127n; rest /= 128n) bytes.push(Number(rest % 128n) + 128);
  return Buffer.from([...bytes, Number(rest)]);
}

interface Source {
  readonly bytes: Buffer;
  at: number;
}

function readBytes(source: Source, length: number): Buffer {
  if (length < 0 || source.at + length > source.bytes.length) throw new Error('unexpected end of input');
  source.at += length;
  return source.bytes.subarray(source.at - length, source.at);
}

function readUvarint(source: Source): number {
  let value = 0n;
  for (let i = 0n; i < 5n; i++) {
    const byte = BigInt(readBytes(source, 1)[0]!);
    value += (byte % 128n) * 128n ** i;
    if (byte < 128n) return Number(value);
  }
  throw new Error('varint too long');
}

function decodeStruct(
  message: MessageSchema,
  struct: StructSchema,
  source: Source,
  version: number,
): StructValue {
  const value = newStruct(struct);
  const presentFields = struct.fields.filter((field) => contains(field.versions, version));
  for (const field of presentFields) {
    if (field.tag === null) value[field.name] = decodeField(message, field, source, version);
  }
  if (version < message.flexibleFrom) return value;
  const unknown: Tagged[] = [];
  for (let count = readUvarint(source); count > 0; count--) {
    const tag = readUvarint(source);
    const bytes = readBytes(source, readUvarint(source));
    const field = presentFields.find((candidate) => candidate.tag === tag);
    if (field === undefined) {
      unknown.push({ tag, bytes });
    } else {
      value[field.name] = decodeField(message, field, { bytes, at: 0 }, version);
    }
  }
  if (unknown.length > 0) value['unknownTaggedFields'] = unknown;
  return value;
}

function decodeField(message: MessageSchema, field: FieldSchema, source: Source, version: number): Value {
  const flexible = version >= message.flexibleFrom && !field.rigid;
  const nullable = contains(field.nullable, version);
  const { type } = field;
  if (type.kind === 'struct') {
    const mark = nullable ? readBytes(source, 1).readInt8() : 1;
    if (mark < 0 || (mark === 0 && field.tag !== null)) return null;
    return decodeStruct(message, type.struct, source, version);
  }
  const length = readLength(type, source, flexible);
  if (length !== undefined && length < 0) {
    if (!nullable) throw new Error(`${field.name} is null`);
    return null;
  }
  if (type.kind === 'primitive') return decodePrimitive(type.name, source, length);
  const { element } = type;
  return Array.from({ length: length! }, () => {
    if (typeof element !== 'string') return decodeStruct(message, element, source, version);
    return decodePrimitive(
      element,
      source,
      readLength({ kind: 'primitive', name: element }, source, flexible),
    );
  });
}

/** Reads the length prefix of a value. Returns undefined for fixed-size types. */
function readLength(type: FieldType, source: Source, flexible: boolean): number | undefined {
  if (type.kind === 'primitive' && !['string', 'bytes', 'records'].includes(type.name)) return undefined;
  if (flexible) return readUvarint(source) - 1;
  const short = type.kind === 'primitive' && type.name === 'string';
  return short ? readBytes(source, 2).readInt16BE() : readBytes(source, 4).readInt32BE();
}

function decodePrimitive(name: PrimitiveName, source: Source, length: number | undefined): Value {
  switch (name) {
    case 'bool':
      return readBytes(source, 1)[0] !== 0;
    case 'int8':
      return readBytes(source, 1).readInt8();
    case 'int16':
      return readBytes(source, 2).readInt16BE();
    case 'uint16':
      return readBytes(source, 2).readUInt16BE();
    case 'int32':
      return readBytes(source, 4).readInt32BE();
    case 'uint32':
      return readBytes(source, 4).readUInt32BE();
    case 'bits64':
      return readBytes(source, 8).readBigInt64BE();
    case 'float64':
      return readBytes(source, 8).readDoubleBE();
    case 'uuid':
      return readBytes(source, 16);
    case 'string':
      return readBytes(source, length!).toString();
    case 'bytes':
    case 'records':
      return readBytes(source, length!);
    default: {
      const value = Number(readBytes(source, 8).readBigInt64BE());
      if (Number.isSafeInteger(value)) return value;
      return value < 0 ? Number.MIN_SAFE_INTEGER : Number.MAX_SAFE_INTEGER;
    }
  }
}
