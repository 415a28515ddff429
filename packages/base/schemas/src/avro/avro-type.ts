// Maps the types of a parsed Avro schema to the data model, and derives the DataSchema of their values. The
// mapping is that of Confluent's AvroConverter, including its `connect.*` attributes:
//
//     union of null and one type    that type, optional
//     other union                   a struct with one optional field per branch: { string: 'x', int: null }
//     enum                          string
//     array of MapEntry records     map
//
// The mapping ignores invalid defaults and logical types. Registries hold such schemas, because older
// versions of Avro's Java library did not check them.

import { conform } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { bigIntFromBytes, fromUnscaled, isNumeric } from '../data/exact-number.ts';
import { checkDepth, MAX_DEPTH, MAX_DIGITS } from '../data/limits.ts';
import { AVRO_PREFIX, getLogicalType, getScale, isDecimal, LOGICAL_TYPES } from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import {
  type DataSchema,
  DATE,
  DECIMAL,
  decimalSchema,
  type FieldSchema,
  getField,
  isPlainObject,
  type SchemaType,
  TIME,
  TIMESTAMP,
} from '../data/schema.ts';
import { readConnectAttributes } from '../codec/connect-attributes.ts';
import type { RecordNesting } from '../codec/record-nesting.ts';
import { setStructRules, type StructRules } from '../codec/resolve-fields.ts';
import type { SchemaSource } from '../language.ts';
import { toPlainJson } from './avro-json.ts';
import { parseAvro } from './avro-parser.ts';
import type { NamedSchema, RecordSchema, Schema } from './avro-schema.ts';

const UNION_NAME = 'io.confluent.connect.avro.Union';
export const MAP_ENTRY = 'io.confluent.connect.avro.MapEntry';

/** Maps the names of Avro's logical types to the names of Kafka Connect's logical types. */
export const CONNECT_LOGICAL_TYPES: ReadonlyMap<string, string> = new Map([
  ['date', DATE],
  ['time-millis', TIME],
  ['timestamp-millis', TIMESTAMP],
]);

const PRIMITIVES = {
  boolean: 'boolean',
  int: 'int32',
  long: 'int64',
  float: 'float',
  double: 'double',
  bytes: 'bytes',
  string: 'string',
} as const satisfies Record<string, SchemaType>;

type Attributes = Readonly<Record<string, unknown>>;

export interface AvroScalar {
  readonly kind: keyof typeof PRIMITIVES | 'null' | 'enum' | 'fixed';
  readonly name: string;
  readonly schema: DataSchema;
  readonly symbols?: readonly string[];
  /** The size of a `fixed`, in bytes. */
  readonly size?: number;
  /** The maximum number of digits of a decimal. */
  readonly precision?: number;
}

export interface AvroRecord {
  readonly kind: 'record';
  readonly declaration: RecordSchema;
  readonly name: string;
  readonly attributes: Attributes;
  /**
   * The fields by name, in schema order. `default` is in Avro's JSON encoding, or undefined if the field has
   * no default.
   */
  readonly fields: Map<string, { readonly type: AvroType; readonly default: unknown; readonly doc: unknown }>;
}

interface AvroArray {
  readonly kind: 'array';
  readonly name: string;
  readonly attributes: Attributes;
  readonly items: AvroType;
}

export interface AvroMap {
  readonly kind: 'map';
  readonly name: string;
  readonly attributes: Attributes;
  readonly keys: AvroType;
  readonly values: AvroType;
}

export interface AvroUnion {
  readonly kind: 'union';
  readonly name: string;
  readonly branches: readonly AvroType[];
  /** The index of the null branch, or -1. */
  readonly nullIndex: number;
  /** The index of each non-null branch, keyed by the name of the struct field that represents the branch. */
  readonly members: ReadonlyMap<string, number>;
}

export type AvroType = AvroScalar | AvroRecord | AvroArray | AvroMap | AvroUnion;

const NULL: AvroScalar = { kind: 'null', name: 'null', schema: { type: 'string', optional: true } };

/**
 * Returns the type of a schema's values.
 *
 * @param qualifiedUnionFields in the struct that represents a union, whether the field for a named type is
 *   named after the type's full name instead of its short name
 * @throws InvalidSchemaError, or DataError if the text is not JSON
 */
export function toAvroType(source: SchemaSource, qualifiedUnionFields = false): AvroType {
  return new TypeMapper(qualifiedUnionFields).map(parseAvro(source));
}

class TypeMapper {
  readonly #named = new Map<NamedSchema, AvroType>();
  /** The records that get their fields later. A chain of references can be longer than the stack allows. */
  readonly #deferred = new Map<RecordSchema, AvroRecord>();
  readonly #qualifiedUnionFields: boolean;

  constructor(qualifiedUnionFields: boolean) {
    this.#qualifiedUnionFields = qualifiedUnionFields;
  }

  map(root: Schema): AvroType {
    const type = this.#type(root, 0);
    for (const [schema, record] of this.#deferred) this.#addFields(record, schema, 0);
    return type;
  }

  #type(schema: Schema, depth: number): AvroType {
    switch (schema.kind) {
      case 'null':
        return NULL;
      case 'union':
        return this.#union(schema.branches.map((branch) => this.#type(branch, depth + 1)));
      case 'record':
        return this.#named.get(schema) ?? this.#record(schema, depth);
      case 'enum':
      case 'fixed':
        if (!this.#named.has(schema)) this.#named.set(schema, namedScalar(schema));
        return this.#named.get(schema)!;
      case 'array':
        return arrayOrMap(attributesOf(schema), this.#type(schema.element, depth + 1));
      case 'map':
        return {
          kind: 'map',
          name: 'map',
          attributes: attributesOf(schema),
          keys: scalar('string', {}),
          values: this.#type(schema.element, depth + 1),
        };
      default:
        return scalar(schema.kind, attributesOf(schema));
    }
  }

  #record(schema: RecordSchema, depth: number): AvroRecord {
    const attributes = { ...attributesOf(schema), doc: schema.doc };
    const record: AvroRecord = {
      kind: 'record',
      declaration: schema,
      name: schema.fullName,
      attributes,
      fields: new Map(),
    };
    this.#named.set(schema, record);
    if (depth > MAX_DEPTH) this.#deferred.set(schema, record);
    else this.#addFields(record, schema, depth);
    return record;
  }

  #addFields(record: AvroRecord, { fields }: RecordSchema, depth: number): void {
    for (const { name, type, default: fallback, doc } of fields.values())
      record.fields.set(name, { type: this.#type(type, depth + 1), default: toPlainJson(fallback), doc });
  }

  #union(branches: readonly AvroType[]): AvroUnion {
    const shortName = ({ name }: AvroType): string => name.slice(name.lastIndexOf('.') + 1);
    const qualified = this.#qualifiedUnionFields || new Set(branches.map(shortName)).size < branches.length;
    const members = new Map<string, number>();
    for (const [index, branch] of branches.entries())
      if (branch !== NULL) members.set(qualified ? branch.name : shortName(branch), index);
    return { kind: 'union', name: 'union', branches, nullIndex: branches.indexOf(NULL), members };
  }
}

function attributesOf({ properties }: Exclude<Schema, { kind: 'union' }>): Attributes {
  return toPlainJson(properties) as Attributes;
}

/**
 * Returns a map type for an array of MapEntry records, and an array type otherwise. Such an array has the
 * same binary encoding as a map.
 */
function arrayOrMap(attributes: Attributes, items: AvroType): AvroType {
  if (
    items.kind === 'record' &&
    (items.name === MAP_ENTRY || items.attributes['connect.internal.type'] === 'MapEntry')
  ) {
    const [key, value, extra] = items.fields.values();
    if (key !== undefined && value !== undefined && extra === undefined)
      return { kind: 'map', name: 'array', attributes, keys: key.type, values: value.type };
  }
  return { kind: 'array', name: 'array', attributes, items };
}

function namedScalar(schema: Exclude<NamedSchema, RecordSchema>): AvroScalar {
  const { kind, fullName: name } = schema;
  const attributes = attributesOf(schema);
  if (kind === 'enum') return { ...scalar('string', attributes), kind, name, symbols: [...schema.symbols] };
  const { size } = schema;
  const uuid = attributes.logicalType === 'uuid' && size === 16;
  return { ...scalar(uuid ? 'string' : 'bytes', attributes), kind, name, size };
}

function scalar(kind: keyof typeof PRIMITIVES, attributes: Attributes): AvroScalar {
  const { logicalType, scale = 0, precision, 'connect.type': narrowType } = attributes;
  const type =
    kind === 'int' && (narrowType === 'int8' || narrowType === 'int16') ? narrowType : PRIMITIVES[kind];
  const declared: DataSchema = { type, ...readConnectAttributes(attributes) };
  const hasScale =
    isNumeric(scale) && Number.isInteger(Number(scale)) && Math.abs(Number(scale)) <= MAX_DIGITS;
  if (type === 'bytes' && logicalType === 'decimal' && hasScale) {
    const digits =
      Number.isSafeInteger(precision) && (precision as number) > 0 ? (precision as number) : undefined;
    // Confluent's converter writes precision 64 if the Connect schema has no precision. `connect.parameters`
    // takes priority over the Avro attributes, so that this 64 is not mistaken for a declared precision.
    const hasConnectParameters =
      declared.name === DECIMAL && declared.parameters?.['scale'] === String(scale);
    const schema = hasConnectParameters ? declared : decimalSchema(Number(scale), digits);
    return { kind, name: kind, schema, ...(digits === undefined ? {} : { precision: digits }) };
  }
  if (typeof logicalType !== 'string' || getLogicalType(declared) !== undefined)
    return { kind, name: kind, schema: declared };
  const name = CONNECT_LOGICAL_TYPES.get(logicalType) ?? `${AVRO_PREFIX}${logicalType}`;
  return {
    kind,
    name: kind,
    schema: LOGICAL_TYPES.get(name)?.[0] === type ? { ...declared, name, version: 1 } : declared,
  };
}

/** Returns whether a map has string keys. Such a map is represented as a plain object instead of a Map. */
export function hasAvroStringKeys({ keys }: AvroMap): boolean {
  const type = keys.kind === 'union' ? onlyBranch(keys) : keys;
  return type !== undefined && 'schema' in type && type.schema.type === 'string';
}

/** Returns the only non-null branch of a union, or undefined if there are several or none. */
export function onlyBranch({ members, branches }: AvroUnion): AvroType | undefined {
  return members.size === 1 ? branches[members.values().next().value!] : undefined;
}

/** Returns the schema of a type's values. */
export function toDataSchema(type: AvroType, nesting: RecordNesting, depth = 0): DataSchema {
  checkDepth(depth);
  const recurse = (inner: AvroType): DataSchema => toDataSchema(inner, nesting, depth + 1);
  switch (type.kind) {
    case 'array':
      return { type: 'array', items: recurse(type.items), ...readConnectAttributes(type.attributes) };
    case 'map':
      // The entries are not expanded as records, but their key and value can both nest other entries.
      if (type.name === 'array') nesting.countFields(2);
      return {
        type: 'map',
        keys: recurse(type.keys),
        values: recurse(type.values),
        ...readConnectAttributes(type.attributes),
      };
    case 'union': {
      const optional = type.nullIndex < 0 ? {} : { optional: true };
      const only = onlyBranch(type);
      if (only !== undefined) return { ...toDataSchema(only, nesting, depth), ...optional };
      if (type.members.size === 0) return NULL.schema;
      nesting.countFields(type.members.size);
      const fields = [...type.members].map(([field, index]) => ({
        ...recurse(type.branches[index]!),
        optional: true,
        field,
      }));
      return { type: 'struct', name: UNION_NAME, ...optional, fields };
    }
    case 'record': {
      if (!nesting.tryEnter(type)) return { type: 'json' };
      nesting.countFields(type.fields.size);
      const fields = [...type.fields].map(([field, item]): FieldSchema => ({
        ...recurse(item.type),
        ...(typeof item.doc === 'string' ? { doc: item.doc } : {}),
        ...defaultPayload(item.type, item.default),
        field,
      }));
      nesting.leave();
      setStructRules(fields, () => toStructRules(type));
      const { doc } = type.attributes;
      const generated = /^io\.confluent\.connect\.avro\.ConnectDefault\d*$/.test(type.name);
      return {
        type: 'struct',
        ...(generated ? {} : { name: type.name }),
        ...(typeof doc === 'string' ? { doc } : {}),
        ...readConnectAttributes(type.attributes),
        fields,
      };
    }
    default:
      return type.schema;
  }
}

function toStructRules({ declaration, fields }: AvroRecord): StructRules {
  return {
    // Avro ignores the namespace of a record.
    hasAlias: (name) => name.split('.').at(-1) === declaration.name || declaration.aliases.has(name),
    fields: new Map(
      Array.from(fields, ([name, field]) => [
        name,
        {
          aliases: declaration.fields.get(name)!.aliases,
          getDefault: () => defaultValue(field.type, field.default),
        },
      ]),
    ),
  };
}

/** Returns the `default` property for a field's DataSchema. Only the defaults of scalar fields are kept. */
function defaultPayload(type: AvroType, json: unknown): Pick<DataSchema, 'default'> {
  const only = type.kind === 'union' ? onlyBranch(type) : type;
  if (only === undefined || !('schema' in only)) return {};
  const value = defaultValue(only, json) ?? null;
  return value === null ? {} : { default: toPayload(only.schema, value) };
}

/**
 * Decodes a default from Avro's JSON encoding. For a union, the first branch that fits is used. Returns
 * undefined if the default is invalid.
 */
export function defaultValue(type: AvroType, json: unknown, depth = 0): unknown {
  if (json === undefined) return undefined;
  checkDepth(depth);
  const recurse = (inner: AvroType, item: unknown): unknown => defaultValue(inner, item, depth + 1);
  switch (type.kind) {
    case 'null':
      return json === null ? null : undefined;
    case 'array':
      return Array.isArray(json) ? json.map((item) => recurse(type.items, item)) : undefined;
    case 'map':
      if (!isPlainObject(json)) return Array.isArray(json) && json.length === 0 ? new Map() : undefined;
      return Object.fromEntries(Object.entries(json).map(([key, item]) => [key, recurse(type.values, item)]));
    case 'record':
      if (!isPlainObject(json)) return undefined;
      return Object.fromEntries(
        [...type.fields].map(([name, field]) => [name, recurse(field.type, getField(json, name))]),
      );
    case 'union':
      if (json === null) return type.nullIndex < 0 ? undefined : null;
      for (const [name, index] of type.members) {
        const value = recurse(type.branches[index]!, json);
        if (value !== undefined) return type.members.size === 1 ? value : { [name]: value };
      }
      return undefined;
    default:
      return scalarDefault(type, json);
  }
}

function scalarDefault({ schema, symbols }: AvroScalar, json: unknown): unknown {
  if (symbols?.includes(json as string) === false) return undefined;
  try {
    if (schema.type !== 'bytes' || typeof json !== 'string') return conform(schema, json);
    const bytes = new Uint8Array(Buffer.from(json, 'latin1'));
    return isDecimal(schema) ? fromUnscaled(bigIntFromBytes(bytes), getScale(schema)) : bytes;
  } catch (error) {
    if (error instanceof DataError) return undefined;
    throw error;
  }
}
