// Maps Protobuf types to DataSchema. Fields keep the order of the .proto file.
//
//     message               struct, except for the known types below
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
import { DataError } from '../data/data-error.ts';
import {
  bigIntFromBytes,
  bigIntToBytes,
  decimalParts,
  fromBigInt,
  fromUnscaled,
  isNumeric,
  toBigInt,
} from '../data/exact-number.ts';
import { floorDiv, formatDate, NANOS_PER_DAY, NANOS_PER_SECOND, parseDate } from '../data/iso-time.ts';
import { checkDepth } from '../data/limits.ts';
import {
  decimalValue,
  PROTOBUF_TIMESTAMP,
  temporalCount,
  temporalValue,
  VARIABLE_SCALE_DECIMAL,
} from '../data/logical-type.ts';
import { toPayload } from '../data/payload.ts';
import { type DataSchema, DATE, decimalSchema, type FieldSchema, isPlainObject } from '../data/schema.ts';
import { fieldsOf, metaParameters } from './protobuf-messages.ts';
import type { RecordNesting } from '../codec/record-nesting.ts';

// In this module, a "known type" is a Protobuf message type that is converted to a single value:
//
//     google.protobuf.Timestamp                  RFC 3339 text with up to 9 fraction digits
//     google.protobuf.Int32Value etc.            the optional scalar
//     google.protobuf.Struct, Value, ListValue   json
//     google.type.Date, TimeOfDay                Date, and nanoseconds since midnight
//     confluent.type.Decimal                     Decimal, or VariableScaleDecimal if no scale is declared
//
// Invariant: out-of-range fields in a known type cause a DataError. They are never normalized.

export interface KnownType {
  readonly schema: DataSchema;
  /** Converts the message's field values, given in field number order, to a single value. */
  decode(fields: readonly unknown[]): unknown;
  /** The inverse of decode(). */
  encode(value: unknown): readonly unknown[];
}

/** The range of a Timestamp in epoch seconds: 0001-01-01T00:00:00 to 9999-12-31T23:59:59. */
const MIN_SECONDS = -62_135_596_800n;
const MAX_SECONDS = 253_402_300_799n;

const JSON_VALUE: DataSchema = { type: 'json', optional: true };

function checkInRange(valid: boolean, type: string, fields: readonly unknown[]): void {
  if (!valid) throw new DataError(`The ${type} (${fields.map(String).join(', ')}) is out of range.`);
}

const timestamp: KnownType = {
  schema: { type: 'string', name: PROTOBUF_TIMESTAMP },
  decode(fields) {
    const [seconds = 0n, nanos = 0n] = fields.map(toBigInt);
    checkInRange(
      seconds >= MIN_SECONDS && seconds <= MAX_SECONDS && nanos >= 0n && nanos < NANOS_PER_SECOND,
      PROTOBUF_TIMESTAMP,
      fields,
    );
    return temporalValue(this.schema, seconds * NANOS_PER_SECOND + nanos);
  },
  encode(value) {
    const nanos = temporalCount(this.schema, value);
    const seconds = floorDiv(nanos, NANOS_PER_SECOND);
    checkInRange(seconds >= MIN_SECONDS && seconds <= MAX_SECONDS, PROTOBUF_TIMESTAMP, [value]);
    return [seconds, nanos - seconds * NANOS_PER_SECOND];
  },
};

const date: KnownType = {
  schema: { type: 'int32', name: DATE, version: 1 },
  decode(fields) {
    // A field of 0 marks a partial date, such as a birthday without a year. A Date cannot represent a partial
    // date.
    checkInRange(!fields.includes(0), 'google.type.Date', fields);
    const text = fields.map((part, index) => String(part).padStart(index === 0 ? 4 : 2, '0')).join('-');
    return temporalValue(this.schema, parseDate(text));
  },
  encode(value) {
    const text = formatDate(temporalCount(this.schema, value));
    checkInRange(/^(?!0000)\d/.test(text), 'google.type.Date', [text]);
    return text.split('-').map(Number);
  },
};

const timeOfDay: KnownType = {
  schema: { type: 'int64', name: 'google.type.TimeOfDay' },
  decode(fields) {
    const [hours = 0n, minutes = 0n, seconds = 0n, nanos = 0n] = fields.map(toBigInt);
    const total = ((hours * 60n + minutes) * 60n + seconds) * NANOS_PER_SECOND + nanos;
    const valid = minutes < 60n && seconds < 60n && nanos < NANOS_PER_SECOND && total <= NANOS_PER_DAY;
    checkInRange(valid && fields.every((part) => (part as number) >= 0), 'google.type.TimeOfDay', fields);
    return fromBigInt(total);
  },
  encode(value) {
    const nanos = toBigInt(value);
    checkInRange(nanos >= 0n && nanos <= NANOS_PER_DAY, 'google.type.TimeOfDay', [value]);
    const seconds = nanos / NANOS_PER_SECOND;
    return [seconds / 3600n, (seconds / 60n) % 60n, seconds % 60n, nanos % NANOS_PER_SECOND];
  },
};

const jsonValue: KnownType = {
  schema: JSON_VALUE,
  decode: ([, ...kinds]) => toPayload(undefined, kinds.find((kind) => kind !== null) ?? null),
  encode(value) {
    const kinds = [
      value === null,
      isNumeric(value),
      typeof value === 'string',
      typeof value === 'boolean',
      isPlainObject(value),
      Array.isArray(value),
    ];
    return kinds.map((matches) => (matches ? (value ?? 'NULL_VALUE') : undefined));
  },
};

function wrapper(schema: DataSchema): KnownType {
  return { schema, decode: ([value]) => value, encode: (value) => [value] };
}

function decimal(parameters: ReadonlyMap<string, string>): KnownType {
  const precision = parameters.has('precision') ? Number(parameters.get('precision')) : undefined;
  const hasFixedScale = parameters.has('scale');
  const schema: DataSchema = hasFixedScale
    ? decimalSchema(Number(parameters.get('scale')), precision)
    : {
        type: 'struct',
        name: VARIABLE_SCALE_DECIMAL,
        version: 1,
        fields: [
          { field: 'scale', type: 'int32' },
          { field: 'value', type: 'bytes' },
        ],
      };
  return {
    schema,
    decode([bytes, , scale]) {
      const value = (bytes as Uint8Array).length === 0 ? Uint8Array.of(0) : (bytes as Uint8Array);
      const number = fromUnscaled(bigIntFromBytes(value), scale as number);
      return hasFixedScale ? decimalValue(schema, number) : { scale, value };
    },
    encode(value) {
      const { unscaled, scale } = decimalParts(
        hasFixedScale || !isNumeric(value) ? decimalValue(schema, value) : value,
      );
      // The second field is the precision. Confluent's reader rounds the value to that many digits, unless
      // the precision is 0.
      return [bigIntToBytes(unscaled), String(unscaled).replace('-', '').length, scale];
    },
  };
}

/**
 * Returns the conversion for a known type, or undefined for an ordinary message.
 *
 * @param signature the message's full name, and the types of its fields in the order of their numbers
 * @param parameters the `confluent.field_meta` parameters of the field that has this type
 * @param scalarSchema returns the schema of a Protobuf scalar type
 */
function findKnownType(
  signature: string,
  parameters: ReadonlyMap<string, string>,
  scalarSchema: (type: string) => DataSchema,
): KnownType | undefined {
  switch (signature) {
    case 'google.protobuf.Timestamp int64 int32':
      return timestamp;
    case 'google.type.Date int32 int32 int32':
      return date;
    case 'google.type.TimeOfDay int32 int32 int32 int32':
      return timeOfDay;
    case 'confluent.type.Decimal bytes uint32 int32':
      return decimal(parameters);
    case 'google.protobuf.Value NullValue double string bool Struct ListValue':
      return jsonValue;
    case 'google.protobuf.Struct Value':
    case 'google.protobuf.ListValue Value':
      return wrapper(JSON_VALUE);
    default: {
      const [, scalar] =
        /^google\.protobuf\.(?:Double|Float|U?Int\d\d|Bool|String|Bytes)Value ([a-z\d]+)$/.exec(signature) ??
        [];
      return scalar === undefined ? undefined : wrapper(scalarSchema(scalar));
    }
  }
}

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
  return field.fieldKind === 'enum'
    ? field.enum.values.find(({ name }) => name === field.proto.defaultValue)?.number
    : undefined;
}

function scalarName(type: ScalarType): string {
  return ScalarType[type].toLowerCase();
}

export function toProtoMessage(
  type: DescMessage,
  parameters: ReadonlyMap<string, string> = new Map(),
): ProtoMessage {
  if (!/^(?:google|confluent)\./.test(type.typeName)) return { kind: 'message', type, known: undefined };
  const fieldTypes = fieldsOf(type)
    .toSorted((a, b) => a.number - b.number)
    .map((field) => (field.message ?? field.enum)?.name ?? scalarName(field.scalar!));
  const known = findKnownType(
    [type.typeName, ...fieldTypes].join(' '),
    parameters,
    (name) => toProtoScalar(name, new Map()).schema,
  );
  return { kind: 'message', type, known };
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
  return { type: 'struct', name: value.type.typeName, fields };
}

function fieldSchema(field: ProtoField, schema: DataSchema): DataSchema {
  if (field.key !== undefined) return { type: 'map', keys: field.key.schema, values: schema };
  if (field.repeated) return { type: 'array', items: schema };
  return field.nullable ? { ...schema, optional: true } : schema;
}
