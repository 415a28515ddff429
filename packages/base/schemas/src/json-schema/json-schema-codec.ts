// Decodes and encodes JSON with a registered JSON Schema, and maps between JSON Schema and DataSchema. The
// mapping uses the `connect.*` attributes of Confluent's JsonSchemaConverter.
//
// A JSON Schema allows more than a DataSchema can describe: undeclared properties, numbers of any precision,
// and alternatives. A value without a single type gets the type `json`, and widen() adapts the DataSchema to
// each record.
//
// Invariants:
// - No property of a record and no digit of a number is dropped.
// - Values are always validated on write. On read, they are validated only if `json.fail.invalid.schema` is
//   set, as in Confluent's converter.

import { fromPayload, hasDefault } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { exactDouble, isNumeric } from '../data/exact-number.ts';
import { inferSchema } from '../data/infer-schema.ts';
import { parseJson, parseJsonBytes } from '../data/json.ts';
import { MAX_DEPTH, ValueBudget } from '../data/limits.ts';
import { getLogicalType, isDecimal, LOGICAL_TYPES } from '../data/logical-type.ts';
import { READABLE, stringifyJson } from '../data/payload.ts';
import {
  type DataSchema,
  DECIMAL,
  type FieldSchema,
  getField,
  hasStringKeys,
  isPlainObject,
  memoizeBySchema,
  type SchemaType,
} from '../data/schema.ts';
import { SchemaCache } from '../codec/schema-cache.ts';
import { adaptValue } from '../codec/adapt-value.ts';
import { readConnectAttributes, toConnectAttributes } from '../codec/connect-attributes.ts';
import { expandSchema, type RecordNesting } from '../codec/record-nesting.ts';
import type { SchemaFormat } from '../codec/codec.ts';
import { InvalidSchemaError, type SchemaSource } from '../language.ts';
import { createJsonValidator } from './json-schema-validator.ts';

const ANY: DataSchema = { type: 'json', optional: true };
const MAP_PAIRS = 'moldau.map';
/**
 * The maximum number of schema changes that widen() makes for one record. Each change copies a struct's
 * fields.
 */
const MAX_WIDENINGS = 1000;
/** Bounds the work to derive a DataSchema, because each reference to a subschema converts it again. */
const MAX_CONVERSION_STEPS = 2_000_000;

/** The scalar types, as [DataSchema type, JSON Schema `type`, Confluent's `connect.type`]. */
const SCALARS: readonly (readonly [SchemaType, string, string | undefined])[] = [
  ['boolean', 'boolean', undefined],
  ['string', 'string', undefined],
  ['bytes', 'string', 'bytes'],
  ['int64', 'integer', 'int64'],
  ['int32', 'integer', 'int32'],
  ['int16', 'integer', 'int16'],
  ['int8', 'integer', 'int8'],
  ['double', 'number', 'float64'],
  ['float', 'number', 'float32'],
];

export interface JsonSchemaOptions {
  /** Whether decimals are written as numbers instead of base64. Default: false. */
  readonly plainDecimals?: boolean;
  /** Whether null is written as the schema's default. Default: false. */
  readonly replaceNull?: boolean;
  /** Whether values are validated when they are read. Default: false. */
  readonly validateOnRead?: boolean;
}

export function jsonSchemaFormat(options: JsonSchemaOptions = {}): SchemaFormat {
  const { plainDecimals = false, replaceNull = false, validateOnRead = false } = options;
  const widened = new SchemaCache(1000);
  return {
    schemaFor: (schema) =>
      JSON.stringify({
        $schema: 'http://json-schema.org/draft-07/schema#',
        ...jsonSchemaFor(schema, plainDecimals),
      }),
    createCodec(registered) {
      const document = parseJson(registered.text);
      const references = new Map(registered.references.map(({ name, text }) => [name, parseJson(text)]));
      const { schema: declared } = expandSchema((nesting) =>
        new JsonSchemaReader(references, nesting).toDataSchema(document, document),
      );
      const validate = lazyValidator(registered);
      // If Kafka Connect did not generate the registered schema, the schema has no logical types. Dates and
      // times are then written as ISO 8601 text.
      const isGeneratedByConnect = registered.text.includes('"connect.type"');
      // stringifyJson() caches its writers by the identity of the style.
      const declaredStyle = { plainDecimals };
      const readableStyle = { ...READABLE, replaceNull };
      return {
        dataSchema: () => declared,
        read(bytes) {
          const value = parseJsonBytes(bytes);
          if (validateOnRead) validate(JSON.stringify(value), value);
          const wider = widen(declared, value);
          if (wider.type === 'json') return { schema: undefined, value };
          const schema = wider === declared ? declared : widened.get(JSON.stringify(wider), () => wider);
          return { schema, value: fromPayload(schema, value, false, new ValueBudget(bytes.length)) };
        },
        write({ schema, value }) {
          const text =
            isGeneratedByConnect && schema !== undefined
              ? stringifyJson(adaptValue(value, schema, declared, replaceNull), declared, declaredStyle)
              : stringifyJson(value, schema, readableStyle);
          validate(text);
          return Buffer.from(text);
        },
      };
    },
  };
}

type Node = Readonly<Record<string, unknown>>;

/** Derives DataSchemas from a JSON Schema and the schemas that it refers to. */
class JsonSchemaReader {
  readonly #references: ReadonlyMap<string, unknown>;
  readonly #nesting: RecordNesting;
  #steps = 0;

  constructor(references: ReadonlyMap<string, unknown>, nesting: RecordNesting) {
    this.#references = references;
    this.#nesting = nesting;
  }

  /**
   * Converts a JSON Schema node.
   *
   * @param document the schema in which `#/...` references are resolved
   */
  toDataSchema(node: unknown, document: unknown, depth = 0): DataSchema {
    if (!isPlainObject(node) || depth >= MAX_DEPTH / 2) return ANY;
    this.#countSteps(node);
    if (typeof node.$ref === 'string') {
      const [name = '', pointer = ''] = node.$ref.split('#');
      const target = name === '' ? document : this.#references.get(name);
      return this.toDataSchema(resolvePointer(target, pointer), target, depth + 1);
    }
    const alternatives = node.oneOf ?? node.anyOf;
    if (Array.isArray(alternatives) && node.properties === undefined) {
      const nonNullAlternatives = alternatives.filter((item) => !isPlainObject(item) || item.type !== 'null');
      return nonNullAlternatives.length === 1
        ? { ...this.toDataSchema(nonNullAlternatives[0], document, depth + 1), optional: true }
        : ANY;
    }
    const types = [node.type ?? (isPlainObject(node.properties) ? 'object' : [])].flat();
    const [type, secondType] = types.filter((item) => item !== 'null');
    if (secondType !== undefined) return ANY;
    const schema = this.#typed(type, node, (inner) => this.toDataSchema(inner, document, depth + 1));
    return types.includes('null') ? { ...schema, optional: true } : schema;
  }

  #countSteps({ $ref, oneOf, anyOf, type, required }: Node): void {
    for (const item of [$ref, oneOf, anyOf, type, required])
      this.#steps += typeof item === 'string' || Array.isArray(item) ? item.length : 0;
    if (++this.#steps > MAX_CONVERSION_STEPS)
      throw new DataError(`Expanding the schema's references takes more than ${MAX_CONVERSION_STEPS} steps.`);
  }

  #typed(type: unknown, node: Node, recurse: (inner: unknown) => DataSchema): DataSchema {
    const { title, items, properties, additionalProperties, 'connect.type': connectType } = node;
    if (type === 'array') {
      // This converter writes a map with non-string keys as [key, value] pairs. Confluent's converter writes
      // { key, value } objects instead, which are read as an array of structs.
      const entry = node[MAP_PAIRS] === true && isPlainObject(items) ? items.items : undefined;
      if (!Array.isArray(entry)) return { type: 'array', items: recurse(items) };
      this.#nesting.countFields(2);
      return { type: 'map', keys: recurse(entry[0]), values: recurse(entry[1]) };
    }
    if (type === 'object') {
      if (isPlainObject(properties)) return this.#struct(node, properties, recurse);
      return isPlainObject(additionalProperties)
        ? { type: 'map', keys: { type: 'string' }, values: recurse(additionalProperties) }
        : ANY;
    }
    const [scalar] =
      SCALARS.find(([, , item]) => item !== undefined && item === connectType) ??
      SCALARS.find(([, item]) => item === type) ??
      [];
    if (scalar === undefined) return ANY;
    const logical = typeof title === 'string' && (title === DECIMAL || LOGICAL_TYPES.has(title));
    return { type: scalar, ...(logical ? { name: title } : {}), ...readConnectAttributes(node) };
  }

  #struct(node: Node, properties: Node, recurse: (inner: unknown) => DataSchema): DataSchema {
    if (!this.#nesting.tryEnter(node)) return ANY;
    const required = new Set<unknown>(Array.isArray(node.required) ? node.required : []);
    const connectIndex = (property: unknown): number =>
      Number((isPlainObject(property) ? property['connect.index'] : undefined) ?? 0);
    const entries = Object.entries(properties).sort(([, a], [, b]) => connectIndex(a) - connectIndex(b));
    this.#nesting.countFields(entries.length);
    const fields = entries.map(([field, property]) => ({
      ...recurse(property),
      ...(required.has(field) ? {} : { optional: true }),
      field,
    }));
    this.#nesting.leave();
    return {
      type: 'struct',
      ...(typeof node.title === 'string' ? { name: node.title } : {}),
      ...readConnectAttributes(node),
      fields,
    };
  }
}

function resolvePointer(document: unknown, pointer: string): unknown {
  if (pointer !== '' && !pointer.startsWith('/')) return undefined;
  const steps = pointer
    .split('/')
    .slice(1)
    .map((step) => step.replaceAll('~1', '/').replaceAll('~0', '~'));
  return steps.reduce(
    (node, step) => (typeof node === 'object' && node !== null ? getField(node, step) : undefined),
    document,
  );
}

const fieldIndexes = memoizeBySchema(
  ({ fields = [] }) => new Map(fields.map(({ field }, index) => [field, index])),
);

/**
 * Returns a schema that can represent `value` exactly. That is `schema` itself if possible. Otherwise it is a
 * copy in which undeclared properties become fields, null or missing values become optional, and values that
 * do not match their declared type get the type `json`.
 *
 * @throws DataError if that takes more than MAX_WIDENINGS changes
 */
function widen(schema: DataSchema, value: unknown, changes = { count: 0 }): DataSchema {
  const countChange = (wider: DataSchema): DataSchema => {
    if (++changes.count <= MAX_WIDENINGS) return wider;
    throw new DataError(`The value differs from its JSON Schema in more than ${MAX_WIDENINGS} places.`);
  };
  if (value === null || value === undefined)
    return schema.optional === true ? schema : countChange({ ...schema, optional: true });
  if (schema.type === 'json') return schema;
  if (schema.type === 'array' && Array.isArray(value)) {
    const items = value.reduce<DataSchema>((wider, item) => widen(wider, item, changes), schema.items!);
    return items === schema.items ? schema : { ...schema, items };
  }
  if (schema.type === 'map' && hasStringKeys(schema) && isPlainObject(value)) {
    const values = Object.values(value).reduce<DataSchema>(
      (wider, item) => widen(wider, item, changes),
      schema.values!,
    );
    return values === schema.values ? schema : { ...schema, values };
  }
  if (schema.type !== 'struct' || !isPlainObject(value))
    return canRepresent(schema, value) ? schema : countChange(ANY);
  let fields: FieldSchema[] | undefined;
  const names = [
    ...requiredNames(schema).filter((name) => !Object.hasOwn(value, name)),
    ...Object.keys(value),
  ];
  for (const name of names) {
    const index = fieldIndexes(schema).get(name);
    const item = getField(value, name);
    const wider = widen(
      index === undefined ? countChange(inferSchema(item)) : schema.fields![index]!,
      item,
      changes,
    );
    if (index !== undefined && wider === schema.fields![index]) continue;
    fields ??= [...schema.fields!];
    fields[index ?? fields.length] = { ...wider, field: name };
  }
  return fields === undefined ? schema : { ...schema, fields };
}

const requiredNames = memoizeBySchema(({ fields = [] }) =>
  fields.filter(({ optional }) => optional !== true).map(({ field }) => field),
);

function canRepresent(schema: DataSchema, value: unknown): boolean {
  // Keep the logical type, so that fromPayload() rejects a malformed date or decimal. Widening to `json`
  // would lose the value's meaning.
  if (getLogicalType(schema) !== undefined && !(isDecimal(schema) && isNumeric(value))) return true;
  if (schema.type === 'double' && isNumeric(value)) return exactDouble(value) !== undefined;
  try {
    fromPayload(schema, value);
    return true;
  } catch (error) {
    if (error instanceof DataError) return false;
    throw error;
  }
}

/**
 * Returns the JSON Schema that describes the JSON encoding of values of `schema`. Absent attributes are
 * undefined, so JSON.stringify() omits them.
 */
function jsonSchemaFor(schema: DataSchema, plainDecimals: boolean): Node {
  const { name, ...metadata } = schema;
  const jsonSchema = {
    ...typeAttributes(schema, plainDecimals),
    title: name,
    description: schema.doc,
    default: hasDefault(schema) && !isDecimal(schema) ? schema.default : undefined,
    ...toConnectAttributes(metadata),
  };
  return schema.optional === true && schema.type !== 'json'
    ? { oneOf: [{ type: 'null' }, jsonSchema] }
    : jsonSchema;
}

function typeAttributes(schema: DataSchema, plainDecimals: boolean): Node {
  const recurse = (inner: DataSchema | undefined): Node => jsonSchemaFor(inner!, plainDecimals);
  const { type, fields = [] } = schema;
  switch (type) {
    case 'json':
      return {};
    case 'struct':
      return {
        type: 'object',
        properties: Object.fromEntries(
          fields.map((field, index) => [field.field, { ...recurse(field), 'connect.index': index }]),
        ),
        required: fields.filter(({ optional }) => optional !== true).map(({ field }) => field),
        additionalProperties: false,
      };
    case 'array':
      return { type: 'array', items: recurse(schema.items) };
    case 'map':
      if (hasStringKeys(schema))
        return { type: 'object', 'connect.type': 'map', additionalProperties: recurse(schema.values) };
      return {
        type: 'array',
        [MAP_PAIRS]: true,
        items: { type: 'array', items: [recurse(schema.keys), recurse(schema.values)] },
      };
    default: {
      const [, jsonType, connectType] = SCALARS.find(([item]) => item === type)!;
      return { type: plainDecimals && isDecimal(schema) ? 'number' : jsonType, 'connect.type': connectType };
    }
  }
}

/** The validator is built on the first call, because most sinks never validate. */
function lazyValidator(source: SchemaSource): ReturnType<typeof createJsonValidator> {
  let validator: ReturnType<typeof createJsonValidator> | undefined;
  return (text, parsed) => {
    try {
      validator ??= createJsonValidator(source);
    } catch (error) {
      if (!(error instanceof InvalidSchemaError)) throw error;
      throw new DataError(`The value cannot be validated. ${error.message}`, { cause: error });
    }
    validator(text, parsed);
  };
}
