// Generates the Avro schema for a DataSchema, as Confluent's AvroConverter does. It is the inverse of the
// mapping in avro-type.ts.

import { getDefault, hasDefault } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { AVRO_PREFIX, getLogicalType, JSON_TEXT } from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import type { DataSchema, FieldSchema, SchemaType } from '../data/schema.ts';
import { toConnectAttributes } from '../codec/connect-attributes.ts';
import { CONNECT_LOGICAL_TYPES, MAP_ENTRY } from './avro-type.ts';

const TYPES: Readonly<Partial<Record<SchemaType, string>>> = {
  int8: 'int',
  int16: 'int',
  int32: 'int',
  int64: 'long',
};
const DEFAULT_NAME = 'io.confluent.connect.avro.ConnectDefault';
/**
 * The precision of a decimal that declares none. Avro requires a precision, and Confluent's converter uses
 * this one.
 */
const DEFAULT_PRECISION = 64;
const NAME = /^[A-Za-z_]\w*$/;
const RESERVED_NAME = /^(?:null|boolean|int|long|float|double|bytes|string|record|enum|array|map|fixed)$/;

/**
 * Returns the JSON of an Avro schema.
 *
 * @param includeConnectAttributes whether to add the `connect.*` attributes (`connect.meta.data`)
 * @throws DataError if a field name is not valid in Avro
 */
export function avroSchemaFor(schema: DataSchema, includeConnectAttributes = true): unknown {
  return new AvroSchemaBuilder(includeConnectAttributes).buildType(schema);
}

class AvroSchemaBuilder {
  readonly #includeConnectAttributes: boolean;
  /**
   * The definitions of the Avro record types that have been built so far, by name. Avro allows each name to
   * be defined only once.
   */
  readonly #records = new Map<string, string>();

  constructor(includeConnectAttributes: boolean) {
    this.#includeConnectAttributes = includeConnectAttributes;
  }

  buildType(schema: DataSchema): unknown {
    const type = this.#buildRequiredType(schema);
    if (schema.optional !== true) return type;
    // Before Avro 1.12, a default must match the first branch of its union.
    return defaultJson(schema) === undefined ? ['null', type] : [type, 'null'];
  }

  #buildRequiredType(schema: DataSchema): unknown {
    const { type, keys, values } = schema;
    if (type === 'json') return this.#buildRequiredType({ type: 'string', name: JSON_TEXT, version: 1 });
    const attributes = this.#includeConnectAttributes ? toConnectAttributes(schema) : {};
    if (type === 'struct') return this.#record(schema, schema.name ?? DEFAULT_NAME, attributes);
    if (type === 'array') return { type, items: this.buildType(schema.items!), ...attributes };
    if (type === 'map') {
      const native = keys!.type === 'string' && keys!.optional !== true && keys!.name === undefined;
      if (native) return { type, values: this.buildType(values!), ...attributes };
      const entry: DataSchema = {
        type: 'struct',
        fields: [
          { ...keys!, field: 'key' },
          { ...values!, field: 'value' },
        ],
      };
      return {
        type: 'array',
        items: this.#record(entry, MAP_ENTRY, { 'connect.internal.type': 'MapEntry' }),
        ...attributes,
      };
    }
    const narrowType = type === 'int8' || type === 'int16' ? { 'connect.type': type } : {};
    const avroType = {
      type: TYPES[type] ?? type,
      ...narrowType,
      ...logicalAttributes(schema),
      ...attributes,
    };
    return Object.values(avroType).filter((item) => item !== undefined).length === 1
      ? avroType.type
      : avroType;
  }

  #record(schema: DataSchema, preferredName: string, attributes: Record<string, unknown>): unknown {
    const definition = JSON.stringify([schema.fields, attributes]);
    const base = preferredName.split('.').map(toValidName).join('.');
    let name = base;
    for (let suffix = 2; this.#records.has(name); suffix++) {
      if (this.#records.get(name) === definition) return name;
      name = `${base}${suffix}`;
    }
    this.#records.set(name, definition);
    const dot = name.lastIndexOf('.');
    return {
      type: 'record',
      name: name.slice(dot + 1),
      // The empty namespace must be explicit, or a nested record would inherit its parent's namespace.
      namespace: dot < 0 && this.#records.size === 1 ? undefined : name.slice(0, Math.max(0, dot)),
      doc: schema.doc,
      fields: schema.fields!.map((field) => this.#field(field)),
      ...attributes,
    };
  }

  #field(field: FieldSchema): unknown {
    if (!NAME.test(field.field))
      throw new DataError('Avro does not allow this field name. Rename it with the ReplaceField transform.', {
        path: [field.field],
      });
    const fallback = defaultJson(field) ?? (field.optional === true ? null : undefined);
    return { name: field.field, type: this.buildType(field), doc: field.doc, default: fallback };
  }
}

/**
 * Converts one part of a dotted name to a valid Avro name. The original name is preserved in `connect.name`.
 */
function toValidName(part: string): string {
  const name = part.replaceAll(/\W/g, '_');
  return NAME.test(name) && !RESERVED_NAME.test(name) ? name : `_${name}`;
}

function logicalAttributes(schema: DataSchema): Record<string, unknown> {
  const logical = getLogicalType(schema);
  if (logical === undefined) return {};
  if (logical.kind === 'decimal') {
    const { scale = 0, precision = DEFAULT_PRECISION } = logical;
    // Avro's decimal has no negative scale, so only the Connect attributes can describe one.
    if (scale < 0) return toConnectAttributes(schema);
    return { logicalType: 'decimal', precision: Math.max(precision, scale), scale };
  }
  if (schema.name!.startsWith(AVRO_PREFIX)) return { logicalType: schema.name!.slice(AVRO_PREFIX.length) };
  return { logicalType: CONNECT_LOGICAL_TYPES.entries().find(([, name]) => name === schema.name)?.[0] };
}

/**
 * Returns the schema's default in Avro's JSON encoding. Returns undefined if the schema has no default or is
 * not a scalar.
 */
function defaultJson(schema: DataSchema): unknown {
  if (!hasDefault(schema) || ['array', 'map', 'struct', 'json'].includes(schema.type)) return undefined;
  const payload = toPayload(schema, getDefault(schema));

  return schema.type === 'bytes' ? Buffer.from(payload as string, 'base64').toString('latin1') : payload;
}
