// The model of an Avro schema, and its conversion to text. It keeps every attribute of the schema. The
// registry and all codecs use it.
//
// Invariant: without options, the text equals that of `Schema.toString()` in Apache Avro's Java library.
// docs/reference/schema-compatibility.md lists the exceptions.

import { checkDepth } from '../data/limits.ts';
import { type Json, type JsonObject, writeAvroJson } from './avro-json.ts';

export const PRIMITIVES = ['null', 'boolean', 'int', 'long', 'float', 'double', 'bytes', 'string'] as const;
const TYPE_KEYWORDS = new Set<string>([...PRIMITIVES, 'record', 'enum', 'array', 'map', 'union', 'fixed']);

interface Annotated {
  /** The attributes that the specification does not reserve, including `logicalType`. */
  readonly properties: JsonObject;
}

export interface Definition extends Annotated {
  readonly fullName: string;
  readonly name: string;
  /** Empty for the null namespace. */
  readonly namespace: string;
  readonly doc: string | undefined;
  /** Full names. If the type has a namespace, an alias in the null namespace starts with a dot. */
  readonly aliases: ReadonlySet<string>;
}

export interface Field extends Annotated {
  readonly name: string;
  readonly type: Schema;
  readonly doc: string | undefined;
  readonly default: Json | undefined;
  readonly order: string;
  readonly aliases: ReadonlySet<string>;
}

export interface RecordSchema extends Definition {
  readonly kind: 'record';
  readonly isError: boolean;
  readonly fields: Map<string, Field>;
}

export interface EnumSchema extends Definition {
  readonly kind: 'enum';
  readonly symbols: ReadonlySet<string>;
  readonly default: string | undefined;
}

export interface UnionSchema {
  readonly kind: 'union';
  readonly branches: readonly Schema[];
}

export type NamedSchema =
  | RecordSchema
  | EnumSchema
  | (Definition & { readonly kind: 'fixed'; readonly size: number });

export type Schema =
  | NamedSchema
  | UnionSchema
  | (Annotated & { readonly kind: (typeof PRIMITIVES)[number] })
  | (Annotated & { readonly kind: 'array' | 'map'; readonly element: Schema });

export function isNamed(schema: Schema): schema is NamedSchema {
  return 'fullName' in schema;
}

interface TextOptions {
  /** Returns true for a type that is defined elsewhere. The text only refers to it by name. */
  readonly isExternal?: (schema: NamedSchema) => boolean;
  /** Whether to sort aliases, custom attributes and the keys in their values. */
  readonly sorted?: boolean;
}

/**
 * Returns the text of a schema. Each named type is defined where it is first used.
 *
 * @throws DataError if the text would be nested too deeply
 */
export function toAvroText(root: Schema, { isExternal, sorted = false }: TextOptions = {}): string {
  const defined = new Set<NamedSchema>();
  const value = <T extends Json | undefined>(json: T): T => (sorted ? (sortKeys(json) as T) : json);
  const list = (names: string[]): Json | undefined => {
    if (names.length === 0) return undefined;
    return sorted ? names.toSorted() : names;
  };

  const convertField = (field: Field, namespace: string, depth: number): Json =>
    object(
      {
        name: field.name,
        type: convert(field.type, namespace, depth + 1),
        doc: field.doc,
        default: value(field.default),
        order: field.order === 'ascending' ? undefined : field.order,
        aliases: list([...field.aliases]),
      },
      value(field.properties),
    );

  const convertNamed = (schema: NamedSchema, enclosing: string, depth: number): Json => {
    if (defined.has(schema) || isExternal?.(schema)) return relativeName(schema.fullName, enclosing);
    defined.add(schema);
    const { name, namespace, doc } = schema;
    const head = { type: schema.kind, name, namespace: namespace === enclosing ? undefined : namespace, doc };
    const aliases = list(Array.from(schema.aliases, (alias) => relativeName(alias, namespace)));
    const finish = (body: Attributes): Json =>
      object({ ...head, ...body }, value(schema.properties), object({ aliases }));
    if (schema.kind === 'fixed') return finish({ size: schema.size });
    if (schema.kind === 'enum') return finish({ symbols: [...schema.symbols], default: schema.default });
    const fields = Array.from(schema.fields.values(), (field) => convertField(field, namespace, depth));
    return finish({ type: schema.isError ? 'error' : 'record', fields });
  };

  const convert = (schema: Schema, namespace: string, depth: number): Json => {
    checkDepth(depth);
    if (isNamed(schema)) return convertNamed(schema, namespace, depth);
    if (schema.kind === 'union')
      return schema.branches.map((branch) => convert(branch, namespace, depth + 1));
    const { kind: type, properties } = schema;
    if (!('element' in schema)) return properties.size === 0 ? type : object({ type }, value(properties));
    const element = convert(schema.element, namespace, depth + 1);
    return object({ type, [type === 'array' ? 'items' : 'values']: element }, value(properties));
  };

  return writeAvroJson(convert(root, '', 0));
}

type Attributes = Readonly<Record<string, Json | undefined>>;

/** Concatenates attributes, and omits those that are undefined. */
function object(attributes: Attributes, ...others: JsonObject[]): JsonObject {
  const result: JsonObject = new Map();
  for (const entries of [Object.entries(attributes), ...others])
    for (const [key, value] of entries) if (value !== undefined) result.set(key, value);
  return result;
}

function relativeName(fullName: string, namespace: string): string {
  const dot = fullName.lastIndexOf('.');
  const name = fullName.slice(dot + 1);
  return dot > 0 && fullName.slice(0, dot) === namespace && !TYPE_KEYWORDS.has(name) ? name : fullName;
}

function sortKeys(json: Json | undefined): Json | undefined {
  if (Array.isArray(json)) return json.map((item) => sortKeys(item)!);
  if (!(json instanceof Map)) return json;
  return new Map([...json.keys()].sort().map((key) => [key, sortKeys(json.get(key))!]));
}
