// Avro, between its values and data as connectors have it. Unions with null are optional fields; other unions are objects with a field for each type, as in
// Confluent's converter: { string: 'x', int: null }.

import avsc from 'avsc';
import { AVRO_LONG } from '../../data/avro-long.ts';
import {
  bigIntFromBytes,
  bigIntToBytes,
  ExactNumber,
  fromUnscaled,
  shortestFloat32,
  toUnscaled,
} from '../../data/exact-number.ts';
import { DATE, type Data, type DataSchema, DECIMAL, TIME, TIMESTAMP } from '../../data/schema.ts';
import { avroSchemaFor } from './avro-schema.ts';
import type { Codec, SchemaFormat } from './registry-converter.ts';
import type { RegisteredSchema } from './schema-registry.ts';

type AvroSchema = string | readonly AvroSchema[] | AvroObject;
interface AvroObject {
  readonly type: AvroSchema;
  readonly name?: string;
  readonly namespace?: string;
  readonly doc?: string;
  readonly logicalType?: string;
  readonly scale?: number;
  readonly fields?: readonly {
    readonly name: string;
    readonly type: AvroSchema;
    readonly default?: unknown;
  }[];
  readonly items?: AvroSchema;
  readonly values?: AvroSchema;
  readonly [attribute: string]: unknown;
}

/** How one type's values are read and written. */
interface Shape {
  readonly schema: DataSchema;
  /** Of a branch of a union, as avsc names it. */
  readonly branch: string;
  readonly read: (value: unknown) => unknown;
  readonly write: (value: unknown) => unknown;
}

export const avroFormat: SchemaFormat = {
  codecOf: (schema) => avroCodec(schema),
  schemaFor: (schema) => JSON.stringify(avroSchemaFor(schema)),
};

function avroCodec({ text, references }: RegisteredSchema): Codec {
  const names = new Map<string, AvroObject>();
  const registry: Record<string, avsc.Type> = { long: AVRO_LONG };
  const parse = (schema: string): { readonly json: AvroSchema; readonly type: avsc.Type } => {
    const json = JSON.parse(schema) as AvroSchema;
    return { json, type: avsc.Type.forSchema(json as avsc.Schema, { registry, wrapUnions: 'always' }) };
  };
  for (const reference of references) shapeOf(parse(reference.text).json, names, '');
  const { json, type } = parse(text);
  const shape = shapeOf(json, names, '');
  return {
    read: (bytes): Data => ({ schema: shape.schema, value: shape.read(type.fromBuffer(Buffer.from(bytes))) }),
    write: ({ value }) => {
      const written = shape.write(value);
      type.isValid(written, {
        errorHook(path, found: unknown, wanted) {
          throw new TypeError(
            `its field "${path.filter((name) => name !== wanted.branchName).join('.')}" has to be ${wanted.branchName ?? 'another type'}, and is ${JSON.stringify(found) ?? 'missing'}`,
          );
        },
      });
      return type.toBuffer(written);
    },
  };
}

const same = (value: unknown): unknown => value;

function shapeOf(schema: AvroSchema, names: Map<string, AvroObject>, namespace: string): Shape {
  if (Array.isArray(schema)) return unionShape(schema as readonly AvroSchema[], names, namespace);
  if (typeof schema === 'string') {
    const named = names.get(fullName(schema, namespace)) ?? names.get(schema);
    return named === undefined ? plainShape(schema, {}) : shapeOf(named, names, namespace);
  }
  const object = schema as AvroObject;
  if (typeof object.type !== 'string') return shapeOf(object.type, names, namespace);
  const branch =
    object.name === undefined ? object.type : fullName(object.name, object.namespace ?? namespace);
  if (object.name !== undefined) names.set(branch, object);
  switch (object.type) {
    case 'record':
    case 'error':
      return recordShape(object, branch, names);
    case 'array': {
      const items = shapeOf(object.items!, names, namespace);
      const each = (convert: Shape['read']) => (value: unknown) =>
        Array.isArray(value) ? value.map(convert) : value;
      return {
        branch,
        schema: { type: 'array', items: items.schema },
        read: each(items.read),
        write: each(items.write),
      };
    }
    case 'map': {
      const values = shapeOf(object.values!, names, namespace);
      const each = (convert: Shape['read']) => (value: unknown) =>
        typeof value === 'object' && value !== null
          ? Object.fromEntries(Object.entries(value).map(([key, one]) => [key, convert(one)]))
          : value;
      return {
        branch,
        schema: { type: 'map', keys: { type: 'string' }, values: values.schema },
        read: each(values.read),
        write: each(values.write),
      };
    }
    default:
      return { ...plainShape(object.type, object), branch };
  }
}

function fullName(name: string, namespace: string): string {
  return name.includes('.') || namespace === '' ? name : `${namespace}.${name}`;
}

function recordShape(object: AvroObject, branch: string, names: Map<string, AvroObject>): Shape {
  const namespace = branch.slice(0, Math.max(0, branch.lastIndexOf('.')));
  if (names.get(`open ${branch}`) !== undefined)
    throw new TypeError(`its schema has ${branch} in itself, which has no end`);
  names.set(`open ${branch}`, object);
  const fields = object.fields!.map((field) => ({ ...field, shape: shapeOf(field.type, names, namespace) }));
  names.delete(`open ${branch}`);
  const known = new Set(fields.map(({ name }) => name));
  return {
    branch,
    schema: {
      type: 'struct',
      name: branch,
      ...(object.doc === undefined ? {} : { doc: object.doc }),
      fields: fields.map(({ name, shape, default: value }) => ({
        ...shape.schema,
        field: name,
        ...(value === undefined || value === null ? {} : { default: value }),
      })),
    },
    read: (value) =>
      Object.fromEntries(
        fields.map(({ name, shape }) => [name, shape.read((value as Record<string, unknown>)[name])]),
      ),
    write(value) {
      if (typeof value !== 'object' || value === null) return value;
      const unknown = Object.keys(value).find((name) => !known.has(name));
      // Avro would leave it out without a word.
      if (unknown !== undefined)
        throw new TypeError(`it has a field "${unknown}", and its schema ${branch} has none`);
      return Object.fromEntries(
        fields.flatMap(({ name, shape, default: missing }) => {
          const given = (value as Record<string, unknown>)[name];
          return given === undefined && missing !== undefined ? [] : [[name, shape.write(given)]];
        }),
      );
    },
  };
}

function unionShape(
  branches: readonly AvroSchema[],
  names: Map<string, AvroObject>,
  namespace: string,
): Shape {
  const shapes = branches.filter((each) => each !== 'null').map((each) => shapeOf(each, names, namespace));
  const optional = shapes.length < branches.length;
  const wrapped = (shape: Shape, value: unknown): unknown => ({ [shape.branch]: shape.write(value) });
  const [only] = shapes;
  if (shapes.length === 1 && only !== undefined)
    return {
      branch: '',
      schema: optional ? { ...only.schema, optional } : only.schema,
      read: (value) => (value === null ? null : only.read((value as Record<string, unknown>)[only.branch])),
      write: (value) => (value === null || value === undefined ? null : wrapped(only, value)),
    };
  const fieldOf = (shape: Shape): string => shape.branch.slice(shape.branch.lastIndexOf('.') + 1);
  return {
    branch: '',
    schema: {
      type: 'struct',
      name: 'io.confluent.connect.avro.Union',
      ...(optional ? { optional } : {}),
      fields: shapes.map((shape) => ({ ...shape.schema, optional: true, field: fieldOf(shape) })),
    },
    read(value) {
      if (value === null) return null;
      const all = value as Record<string, unknown>;
      return Object.fromEntries(
        shapes.map((shape) => [fieldOf(shape), shape.branch in all ? shape.read(all[shape.branch]) : null]),
      );
    },
    write(value) {
      if (value === null || value === undefined) return null;
      const shape = shapes.find(
        (each) => ((value as Record<string, unknown>)[fieldOf(each)] ?? null) !== null,
      );
      return shape === undefined ? value : wrapped(shape, (value as Record<string, unknown>)[fieldOf(shape)]);
    },
  };
}

/** Times by their logical types, with the ms of their unit. Those in microseconds stay numbers: a Date has no room for them. */
const TIMES: Readonly<Record<string, readonly [name: string, unit: number]>> = {
  'timestamp-millis': [TIMESTAMP, 1],
  'time-millis': [TIME, 1],
  date: [DATE, 86_400_000],
};
const TYPES: Readonly<Record<string, DataSchema['type']>> = {
  int: 'int32',
  long: 'int64',
  float: 'float',
  double: 'double',
  boolean: 'boolean',
  string: 'string',
  enum: 'string',
  bytes: 'bytes',
  fixed: 'bytes',
  null: 'string',
};

function plainShape(type: string, { logicalType = '', scale = 0 }: Partial<AvroObject>): Shape {
  const schema: DataSchema = { type: TYPES[type] ?? 'string' };
  const time = TIMES[logicalType];
  if (time !== undefined) {
    const [name, unit] = time;
    return {
      branch: type,
      schema: { ...schema, name, version: 1 },
      read: (value) => new Date(Number(value) * unit),
      write: (value) => (value instanceof Date ? Math.floor(value.getTime() / unit) : value),
    };
  }
  if (logicalType === 'decimal')
    return {
      branch: type,
      schema: { type: 'bytes', name: DECIMAL, version: 1, parameters: { scale: String(scale) } },
      read: (value) => fromUnscaled(bigIntFromBytes(value as Uint8Array), scale),
      write: (value) =>
        typeof value === 'number' || value instanceof ExactNumber
          ? bigIntToBytes(toUnscaled(value, scale))
          : value,
    };
  if (type === 'float')
    return { branch: type, schema, read: (value) => shortestFloat32(value as number), write: same };
  if (schema.type !== 'bytes') return { branch: type, schema, read: same, write: same };
  return {
    branch: type,
    schema,
    read: same,
    write: (value) => (value instanceof Uint8Array ? Buffer.from(value) : value),
  };
}
