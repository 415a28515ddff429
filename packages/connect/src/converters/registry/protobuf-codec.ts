// Protobuf: a schema is the text of a .proto file, and in front of each message stands which of the file's it is:
//
//     [1, 0]   the first message inside the second one, as a count and numbers; a single 0 for the first message of the file
//
// Messages are objects; enums are their names, longs are whole, Timestamps are Dates. Fields of a `oneof` are optional fields.

import protobuf from 'protobufjs';
import { ExactNumber, shortestFloat32, fromBigInt } from '../../data/exact-number.ts';
import { type Data, type DataSchema, TIMESTAMP } from '../../data/schema.ts';
import { protoFor } from './proto-text.ts';
import type { Codec, SchemaFormat } from './registry-converter.ts';
import type { RegisteredSchema } from './schema-registry.ts';

export const protobufFormat: SchemaFormat = { codecOf: protobufCodec, schemaFor: protoFor };

interface Shape {
  readonly schema: DataSchema;
  readonly read: (value: unknown) => unknown;
  readonly write: (value: unknown) => unknown;
}

const WELL_KNOWN_TIME = '.google.protobuf.Timestamp';
/** Fields that were not written have their defaults, as everywhere with Protobuf. */
const AS_OBJECT = { longs: String, enums: String, defaults: true } as const;

function protobufCodec({ text, references }: RegisteredSchema): Codec {
  const root = new protobuf.Root();
  const parse = (source: string): protobuf.IParserResult => protobuf.parse(source, root, { keepCase: true });
  for (const file of [...references.map((each) => each.text), text])
    for (const name of parse(file).imports ?? []) {
      const known = protobuf.common.get(name);
      if (known?.nested !== undefined) root.addJSON(known.nested);
    }
  root.resolveAll();
  // By itself: in `root` there are the messages of other files, too.
  const own = protobuf.parse(text, new protobuf.Root(), { keepCase: true });
  const messages = messagesOf(own.package === undefined ? own.root : own.root.lookup(own.package)!);
  const shapes = new Map<string, { readonly type: protobuf.Type; readonly shape: Shape }>();
  const at = (indexes: readonly number[]): { readonly type: protobuf.Type; readonly shape: Shape } => {
    const key = indexes.join();
    const known = shapes.get(key);
    if (known !== undefined) return known;
    let found: protobuf.Type | undefined;
    for (const index of indexes) found = (found === undefined ? messages : messagesOf(found))[index];
    if (found === undefined) throw new TypeError(`its schema has no message ${key}`);
    const type = root.lookupType(found.fullName);
    const made = { type, shape: messageShape(type, []) };
    shapes.set(key, made);
    return made;
  };
  return {
    read(bytes): Data {
      const reader = protobuf.Reader.create(bytes);
      const { type, shape } = at(readIndexes(reader));
      const message = type.toObject(type.decode(reader), AS_OBJECT);
      return { schema: shape.schema, value: shape.read(message) };
    },
    write({ value }) {
      const { type, shape } = at([0]);
      const message = shape.write(value) as Record<string, unknown>;
      const wrong = type.verify(message);
      if (wrong !== null) throw new TypeError(wrong);
      // The first message of the file.
      return Buffer.concat([new Uint8Array(1), type.encode(type.fromObject(message)).finish()]);
    },
  };
}

function messagesOf(parent: protobuf.ReflectionObject): readonly protobuf.Type[] {
  return parent instanceof protobuf.Namespace
    ? parent.nestedArray.filter((each): each is protobuf.Type => each instanceof protobuf.Type)
    : [];
}

function readIndexes(reader: protobuf.Reader): readonly number[] {
  const count = reader.sint32();
  return count === 0 ? [0] : Array.from({ length: count }, () => reader.sint32());
}

const TYPES: Readonly<Record<string, DataSchema['type']>> = {
  double: 'double',
  float: 'float',
  int32: 'int32',
  sint32: 'int32',
  sfixed32: 'int32',
  uint32: 'int64',
  fixed32: 'int64',
  int64: 'int64',
  sint64: 'int64',
  sfixed64: 'int64',
  uint64: 'int64',
  fixed64: 'int64',
  bool: 'boolean',
  string: 'string',
  bytes: 'bytes',
};
const LONG = /64$/;

/** `above`: the messages around it. */
function messageShape(type: protobuf.Type, above: readonly protobuf.Type[]): Shape {
  if (type.fullName === WELL_KNOWN_TIME)
    return {
      schema: { type: 'int64', name: TIMESTAMP, version: 1 },
      read(value) {
        const { seconds, nanos } = value as { readonly seconds: string; readonly nanos: number };
        return new Date(Number(seconds) * 1000 + Math.floor(nanos / 1_000_000));
      },
      write(value) {
        if (!(value instanceof Date)) return value;
        const seconds = Math.floor(value.getTime() / 1000);
        return { seconds, nanos: (value.getTime() - seconds * 1000) * 1_000_000 };
      },
    };
  if (above.includes(type))
    throw new TypeError(`its schema has ${type.fullName.slice(1)} in itself, which has no end`);
  const fields = type.fieldsArray.map((field) => ({
    name: field.name,
    shape: fieldShape(field, [...above, type]),
  }));
  const known = new Set(fields.map(({ name }) => name));
  return {
    schema: {
      type: 'struct',
      name: type.fullName.slice(1),
      fields: fields.map(({ name, shape }) => ({ ...shape.schema, field: name })),
    },
    read: (value) =>
      Object.fromEntries(
        fields.map(({ name, shape }) => {
          const given = (value as Record<string, unknown>)[name] ?? null;
          return [name, given === null ? null : shape.read(given)];
        }),
      ),
    write(value) {
      if (typeof value !== 'object' || value === null) return value;
      const unknown = Object.keys(value).find((name) => !known.has(name));
      // Protobuf would leave it out without a word.
      if (unknown !== undefined)
        throw new TypeError(`it has a field "${unknown}", and its schema ${type.name} has none`);
      return Object.fromEntries(
        fields.flatMap(({ name, shape }) => {
          const given = (value as Record<string, unknown>)[name] ?? null;
          return given === null ? [] : [[name, shape.write(given)]];
        }),
      );
    },
  };
}

function fieldShape(field: protobuf.Field, above: readonly protobuf.Type[]): Shape {
  field.resolve();
  const one = valueShape(field, above);
  if (field instanceof protobuf.MapField) {
    const each = (convert: Shape['read']) => (value: unknown) =>
      Object.fromEntries(Object.entries(value as object).map(([key, item]) => [key, convert(item)]));
    return {
      schema: { type: 'map', keys: { type: 'string' }, values: one.schema },
      read: each(one.read),
      write: each(one.write),
    };
  }
  if (field.repeated) {
    const each = (convert: Shape['read']) => (value: unknown) =>
      Array.isArray(value) ? value.map(convert) : value;
    return { schema: { type: 'array', items: one.schema }, read: each(one.read), write: each(one.write) };
  }
  const mayMiss = field.partOf !== null || field.resolvedType instanceof protobuf.Type;
  return mayMiss ? { ...one, schema: { ...one.schema, optional: true } } : one;
}

function valueShape({ resolvedType, type }: protobuf.Field, above: readonly protobuf.Type[]): Shape {
  if (resolvedType instanceof protobuf.Type) return messageShape(resolvedType, above);
  if (resolvedType instanceof protobuf.Enum) {
    const { values } = resolvedType;
    return {
      schema: { type: 'string' },
      read: String,
      write: (value) => values[value as string] ?? value,
    };
  }
  return {
    schema: { type: TYPES[type]! },
    read: LONG.test(type)
      ? (value) => fromBigInt(BigInt(value as string))
      : (value) => (type === 'float' ? shortestFloat32(value as number) : value),
    write: (value) => (value instanceof ExactNumber ? halvesOf(BigInt(value.digits)) : value),
  };
}

/** How protobufjs takes what no number can hold. */
function halvesOf(value: bigint): object {
  const half = (bits: bigint): number => Number(BigInt.asIntN(32, bits));
  return { low: half(value), high: half(value >> 32n), unsigned: value > 2n ** 63n };
}
