// Maps between JSON Schema and DataSchema, with the `connect.*` attributes of Confluent's
// JsonSchemaConverter.
//
// A JSON Schema allows more than a DataSchema can describe: undeclared properties, numbers of any precision,
// and alternatives. A value without a single type becomes `json`, and widen() adapts the schema to each
// record.
// Invariants: no property and no digit of a record is dropped.

import { fromPayload, hasDefault } from '../../data/conform.ts';
import { DataError } from '../../data/data-error.ts';
import { exactDouble, isNumeric } from '../../data/exact-number.ts';
import { inferSchema } from '../../data/infer-schema.ts';
import { MAX_DEPTH } from '../../data/limits.ts';
import { isDecimal, LOGICAL_TYPES, getLogicalType } from '../../data/logical-type.ts';
import {
  type DataSchema,
  DECIMAL,
  type FieldSchema,
  getField,
  hasStringKeys,
  isPlainObject,
  memoizeBySchema,
  type SchemaType,
} from '../../data/schema.ts';
import { connectAttributes, toConnectAttributes } from './connect-attributes.ts';
import type { RecordNesting } from './record-nesting.ts';

type Node = Readonly<Record<string, unknown>>;

const ANY: DataSchema = { type: 'json', optional: true };
const MAP_PAIRS = 'moldau.map';
/** Each change copies a struct's fields, so their number per record is bounded. */
const MAX_WIDENINGS = 1000;

/** JSON Schema's `type` and Confluent's `connect.type`, by schema type. */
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

/** Derives DataSchemas from a JSON Schema and the schemas that it refers to. */
export class JsonSchemaReader {
  readonly #references: ReadonlyMap<string, unknown>;
  readonly #nesting: RecordNesting;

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
    if (typeof node.$ref === 'string') {
      const [name = '', pointer = ''] = node.$ref.split('#');
      const target = name === '' ? document : this.#references.get(name);
      return this.toDataSchema(resolvePointer(target, pointer), target, depth + 1);
    }
    const alternatives = node.oneOf ?? node.anyOf;
    if (Array.isArray(alternatives) && node.properties === undefined) {
      const others = alternatives.filter((item) => !isPlainObject(item) || item.type !== 'null');
      return others.length === 1 ? { ...this.toDataSchema(others[0], document, depth + 1), optional: true } : ANY;
    }
    const types = [node.type ?? (isPlainObject(node.properties) ? 'object' : [])].flat();
    const [type, another] = types.filter((item) => item !== 'null');
    if (another !== undefined) return ANY;
    const schema = this.#typed(type, node, (inner) => this.toDataSchema(inner, document, depth + 1));
    return types.includes('null') ? { ...schema, optional: true } : schema;
  }

  #typed(type: unknown, node: Node, recurse: (inner: unknown) => DataSchema): DataSchema {
    const { title, items, properties, additionalProperties, 'connect.type': connectType } = node;
    if (type === 'array') {
      // Maps with non-string keys are [key, value] pairs. Confluent's converter writes { key, value } objects
      // instead, which are read as an array of structs.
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
    return { type: scalar, ...(logical ? { name: title } : {}), ...connectAttributes(node) };
  }

  #struct(node: Node, properties: Node, recurse: (inner: unknown) => DataSchema): DataSchema {
    if (!this.#nesting.enter(node)) return ANY;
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
      ...connectAttributes(node),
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
 * Returns a schema that holds `value` exactly: `schema` itself if possible, else a copy in which undeclared
 * properties are added and values of another type are `json`.
 *
 * @throws DataError if that takes more than MAX_WIDENINGS changes
 */
export function widen(schema: DataSchema, value: unknown, changes = { count: 0 }): DataSchema {
  const changed = (wider: DataSchema): DataSchema => {
    if (++changes.count <= MAX_WIDENINGS) return wider;
    throw new DataError(`The value differs from its JSON Schema in more than ${MAX_WIDENINGS} places.`);
  };
  if (value === null || value === undefined)
    return schema.optional === true ? schema : changed({ ...schema, optional: true });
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
  if (schema.type !== 'struct' || !isPlainObject(value)) return holds(schema, value) ? schema : changed(ANY);
  let fields: FieldSchema[] | undefined;
  const names = [
    ...requiredNames(schema).filter((name) => !Object.hasOwn(value, name)),
    ...Object.keys(value),
  ];
  for (const name of names) {
    const index = fieldIndexes(schema).get(name);
    const item = getField(value, name);
    const wider = widen(
      index === undefined ? changed(inferSchema(item)) : schema.fields![index]!,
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

function holds(schema: DataSchema, value: unknown): boolean {
  // A malformed date or decimal is an error in fromPayload(). As `json`, it would lose its meaning.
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

/** Returns the JSON Schema of the payloads of `schema`. Undefined attributes disappear in JSON.stringify. */
export function jsonSchemaFor(schema: DataSchema, plainDecimals: boolean): Node {
  const { name, ...metadata } = schema;
  const described = {
    ...typeAttributes(schema, plainDecimals),
    title: name,
    description: schema.doc,
    default: hasDefault(schema) && !isDecimal(schema) ? schema.default : undefined,
    ...toConnectAttributes(metadata),
  };
  return schema.optional === true && schema.type !== 'json'
    ? { oneOf: [{ type: 'null' }, described] }
    : described;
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
