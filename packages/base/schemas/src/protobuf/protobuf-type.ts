// Maps Protobuf types to DataSchema. Fields keep the order of the .proto file.
//
//     message               struct, except for the types in protobuf-known-types.ts
//     enum                  string: the name, or the number if the schema does not define it
//     uint32, fixed32       int64
//     uint64, fixed64       Decimal with scale 0
//     field with presence   optional; other absent fields have their zero value
//     oneof                 optional fields, in the message or in a struct named `<oneof>_<index>`

import {
  type DescEnum,
  type DescExtension,
  type DescField,
  type DescMessage,
  type DescOneof,
  ScalarType,
} from '@bufbuild/protobuf';
import { FeatureSet_FieldPresence as Presence } from '@bufbuild/protobuf/wkt';
import { conform } from '../data/conform.ts';
import { DataError } from '../data/data-error.ts';
import { shortestFloat32 } from '../data/exact-number.ts';
import { checkDepth } from '../data/limits.ts';
import { type DataSchema, decimalSchema, type FieldSchema } from '../data/schema.ts';
import { fieldsOf, findEnumNumber, metaParameters } from './protobuf-messages.ts';
import type { RecordNesting } from '../codec/record-nesting.ts';
import { setStructRules } from '../codec/resolve-fields.ts';
import { findKnownType, type KnownType } from './protobuf-known-types.ts';

const NO_BYTES = new Uint8Array(0);

const INT32: DataSchema = { type: 'int32' };
const INT64: DataSchema = { type: 'int64' };
const UINT64 = decimalSchema(0, 20);
const STRING: DataSchema = { type: 'string' };

const SCALARS = {
  double: { type: 'double' },
  float: { type: 'float' },
  int32: INT32,
  sint32: INT32,
  sfixed32: INT32,
  uint32: INT64,
  fixed32: INT64,
  int64: INT64,
  sint64: INT64,
  sfixed64: INT64,
  uint64: UINT64,
  fixed64: UINT64,
  bool: { type: 'boolean' },
  string: STRING,
  bytes: { type: 'bytes' },
} as const satisfies Record<string, DataSchema>;

export interface ProtoScalar {
  readonly kind: 'scalar';
  /** The Protobuf scalar type. It is `int32` for an enum. */
  readonly type: keyof typeof SCALARS;
  readonly schema: DataSchema;
  readonly enumeration?: DescEnum;
}

export interface ProtoMessage {
  readonly kind: 'message';
  readonly type: DescMessage;
  readonly known: KnownType | undefined;
}

export type ProtoValue = ProtoScalar | ProtoMessage;

export interface ProtoField {
  /** The name of an extension is its full name, with a leading dot. */
  readonly name: string;
  readonly number: number;
  readonly descriptor: DescField | DescExtension;
  readonly oneof: DescOneof | undefined;
  /** False for a map. */
  readonly repeated: boolean;
  readonly packed: boolean;
  readonly required: boolean;
  /** Whether a message is encoded as a group. */
  readonly delimited: boolean;
  /** Whether the field can be null, because a reader can distinguish its absence from its zero value. */
  readonly nullable: boolean;
  /** The declared default. An enum's default is its number. */
  readonly default: unknown;
  readonly value: ProtoValue;
  /** The key type, if the field is a map. */
  readonly key: ProtoScalar | undefined;
  /**
   * The name of the struct field that represents this field's oneof when oneofs are not flattened. Undefined
   * if the field is not in a oneof.
   */
  readonly union: string | undefined;
}

export interface MessageLayout {
  readonly fields: readonly ProtoField[];
  /** The fields keyed by field number, in ascending order. */
  readonly byNumber: ReadonlyMap<number, ProtoField>;
}

const layouts = new WeakMap<DescMessage, MessageLayout>();

/** @throws DataError if two fields have the same name or number, which only an unvalidated schema can have */
export function getLayout(type: DescMessage): MessageLayout {
  let layout = layouts.get(type);
  if (layout !== undefined) return layout;
  const unions = new Map(type.oneofs.map((oneof, index) => [oneof, `${oneof.name}_${index}`]));
  const fields = fieldsOf(type).map((field) => toProtoField(field, field.oneof && unions.get(field.oneof)));
  const byNumber = new Map(
    fields.toSorted((a, b) => a.number - b.number).map((field) => [field.number, field]),
  );
  if (byNumber.size < fields.length || new Set(fields.map(({ name }) => name)).size < fields.length)
    throw new DataError(`Two fields of ${type.typeName} have the same name or number.`);
  layout = { fields, byNumber };
  layouts.set(type, layout);
  return layout;
}

function toProtoField(descriptor: DescField | DescExtension, union: string | undefined): ProtoField {
  const { fieldKind, presence } = descriptor;
  return {
    name: descriptor.kind === 'extension' ? `.${descriptor.typeName}` : descriptor.name,
    number: descriptor.number,
    descriptor,
    oneof: descriptor.oneof,
    repeated: fieldKind === 'list',
    packed: fieldKind === 'list' && descriptor.packed,
    required: presence === Presence.LEGACY_REQUIRED,
    delimited: 'delimitedEncoding' in descriptor && descriptor.delimitedEncoding,
    nullable: presence === Presence.EXPLICIT,
    default: declaredDefault(descriptor),
    value: toProtoValue(descriptor),
    key: fieldKind === 'map' ? toProtoScalar(scalarName(descriptor.mapKey), new Map()) : undefined,
    union,
  };
}

function declaredDefault(field: DescField | DescExtension): unknown {
  if (field.fieldKind === 'scalar') return field.getDefaultValue();
  // An unvalidated schema can name a value that the enum lacks.
  return field.fieldKind === 'enum' ? findEnumNumber(field.enum, field.proto.defaultValue) : undefined;
}

function scalarName(type: ScalarType): string {
  return ScalarType[type].toLowerCase();
}

export function toProtoMessage(
  type: DescMessage,
  parameters: ReadonlyMap<string, string> = new Map(),
): ProtoMessage {
  if (!/^(?:google|confluent)\./.test(type.typeName)) return { kind: 'message', type, known: undefined };
  const known = findKnownType(signatureOf(type), parameters, (name) => toProtoScalar(name, new Map()).schema);
  return { kind: 'message', type, known };
}

const signatures = new WeakMap<DescMessage, string>();

function signatureOf(type: DescMessage): string {
  if (!signatures.has(type)) {
    const fieldTypes = fieldsOf(type)
      .toSorted((a, b) => a.number - b.number)
      .map((field) => (field.message ?? field.enum)?.name ?? scalarName(field.scalar!));
    signatures.set(type, [type.typeName, ...fieldTypes].join(' '));
  }
  return signatures.get(type)!;
}

function toProtoValue(field: DescField | DescExtension): ProtoValue {
  if (field.message !== undefined) return toProtoMessage(field.message, metaParameters(field));
  if (field.enum === undefined) return toProtoScalar(scalarName(field.scalar), metaParameters(field));
  return { kind: 'scalar', type: 'int32', schema: STRING, enumeration: field.enum };
}

function toProtoScalar(name: string, parameters: ReadonlyMap<string, string>): ProtoScalar {
  const type = name as keyof typeof SCALARS;
  const narrowType = parameters.get('connect.type');
  const plain: DataSchema =
    SCALARS[type] === INT32 && (narrowType === 'int8' || narrowType === 'int16')
      ? { type: narrowType }
      : SCALARS[type];
  const logical = plain === UINT64 ? undefined : parameters.get('connect.name');
  return {
    kind: 'scalar',
    type,
    schema: logical === undefined || plain.type === 'bytes' ? plain : { ...plain, name: logical, version: 1 },
  };
}

/**
 * Returns the schema of a Protobuf scalar or message. For a repeated or map field, that is the schema of one
 * element.
 */
export function toDataSchema(
  value: ProtoValue,
  flattenUnions: boolean,
  nesting: RecordNesting,
  depth = 0,
): DataSchema {
  if (value.kind === 'scalar') return value.schema;
  if (value.known !== undefined) return value.known.schema;
  checkDepth(depth);
  if (!nesting.tryEnter(value.type)) return { type: 'json' };
  const layout = getLayout(value.type);
  nesting.countFields(layout.fields.length);
  const fields: FieldSchema[] = [];
  const unions = new Map<string, FieldSchema[]>();
  for (const field of layout.fields) {
    const schema = {
      ...fieldSchema(field, toDataSchema(field.value, flattenUnions, nesting, depth + 1)),
      field: field.name,
    };
    const union = flattenUnions ? undefined : field.union;
    if (union !== undefined && !unions.has(union)) {
      unions.set(union, []);
      fields.push({
        type: 'struct',
        name: `io.confluent.connect.protobuf.Union.${field.oneof!.name}`,
        optional: true,
        fields: unions.get(union)!,
        field: union,
      });
    }
    (union === undefined ? fields : unions.get(union)!).push(schema);
  }
  nesting.leave();
  setStructRules(fields, () => ({
    fields: new Map(
      layout.fields.map((field) => [
        field.name,
        { number: field.number, getDefault: () => absentValue(field) },
      ]),
    ),
  }));
  return { type: 'struct', name: value.type.typeName, fields };
}

/**
 * Converts a scalar from protobufjs's representation. Returns the type's zero value if `raw` is undefined.
 */
export function scalarValue({ type, schema, enumeration }: ProtoScalar, raw: unknown): unknown {
  if (enumeration !== undefined) {
    const number = (raw ?? 0) as number;
    return enumeration.value[number]?.name ?? String(number);
  }
  switch (type) {
    case 'string':
      return raw ?? '';
    case 'bool':
      return raw ?? false;
    case 'bytes': {
      const bytes = (raw ?? NO_BYTES) as Uint8Array;
      return new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length);
    }
    case 'float':
      return shortestFloat32(Number(raw ?? 0));
    case 'double':
      return Number(raw ?? 0);
    default:
      // 64-bit integers are instances of Long.
      return conform(
        schema,
        typeof raw === 'object' ? BigInt((raw as { toString(): string }).toString()) : (raw ?? 0),
      );
  }
}

function absentValue({ key, value, repeated, required, nullable, default: declared }: ProtoField): unknown {
  if (key !== undefined) return key.type === 'string' ? {} : new Map();
  if (repeated) return [];
  if (value.kind === 'message' || required || (nullable && declared === undefined)) return null;
  return scalarValue(value, declared);
}

function fieldSchema(field: ProtoField, schema: DataSchema): DataSchema {
  if (field.key !== undefined) return { type: 'map', keys: field.key.schema, values: schema };
  if (field.repeated) return { type: 'array', items: schema };
  return field.nullable ? { ...schema, optional: true } : schema;
}
