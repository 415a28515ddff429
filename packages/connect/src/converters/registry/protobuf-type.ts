// Maps Protobuf messages to the data model:
//
//     message                       struct; see protobuf-known-types.ts for the exceptions
//     enum                          string: the name, or the number if the schema does not define it
//     uint32, fixed32               int64
//     uint64, fixed64               Decimal with scale 0
//     field with presence           optional. Other absent fields have their zero value
//     oneof                         optional fields, either in the message or in a struct named `<oneof>_<index>`
//
// Invariants: fields are in the order of the .proto file.

import protobuf from 'protobufjs';
import { checkDepth } from '../../data/limits.ts';
import { type DataSchema, decimalSchema, type FieldSchema, isPlainObject } from '../../data/schema.ts';
import { originalName } from './protobuf-imports.ts';
import { type KnownType, findKnownType } from './protobuf-known-types.ts';
import type { RecordNesting } from './record-nesting.ts';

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
  /** `int32` for an enum. */
  readonly type: keyof typeof SCALARS;
  readonly schema: DataSchema;
  readonly enumeration?: protobuf.Enum;
}

export interface ProtoMessage {
  readonly kind: 'message';
  readonly type: protobuf.Type;
  readonly known: KnownType | undefined;
}

export type ProtoValue = ProtoScalar | ProtoMessage;

export interface ProtoField {
  readonly name: string;
  readonly source: protobuf.Field;
  readonly value: ProtoValue;
  /** The key type, if the field is a map. */
  readonly key: ProtoScalar | undefined;
  /** The name of the struct that holds the field if oneofs are not flattened. */
  readonly union: string | undefined;
}

export interface MessageLayout {
  readonly fields: readonly ProtoField[];
  /** In the order of the field numbers. */
  readonly byNumber: ReadonlyMap<number, ProtoField>;
}

const layouts = new WeakMap<protobuf.Type, MessageLayout>();

export function getLayout(type: protobuf.Type): MessageLayout {
  let layout = layouts.get(type);
  if (layout !== undefined) return layout;
  const oneofs = type.oneofsArray.filter((oneof) => !oneof.isProto3Optional);
  const fields = type.fieldsArray.map((source): ProtoField => {
    const index = source.partOf === null ? -1 : oneofs.indexOf(source.partOf);
    return {
      name: originalName(source.name),
      source,
      value: toProtoValue(source),
      key: source instanceof protobuf.MapField ? toProtoScalar(source.keyType, new Map()) : undefined,
      union: index < 0 ? undefined : `${source.partOf!.name}_${index}`,
    };
  });
  const sorted = fields.toSorted((a, b) => a.source.id - b.source.id);
  layout = { fields, byNumber: new Map(sorted.map((field) => [field.source.id, field])) };
  layouts.set(type, layout);
  return layout;
}

export function toProtoMessage(
  type: protobuf.Type,
  parameters: ReadonlyMap<string, string> = new Map(),
): ProtoMessage {
  const fieldTypes = type.fieldsArray.toSorted((a, b) => a.id - b.id).map((field) => field.type);
  const known = findKnownType(
    [type.fullName, ...fieldTypes].join(' '),
    parameters,
    (name) => toProtoScalar(name, new Map()).schema,
  );
  return { kind: 'message', type, known };
}

function toProtoValue(field: protobuf.Field): ProtoValue {
  const { resolvedType } = field;
  if (resolvedType instanceof protobuf.Type) return toProtoMessage(resolvedType, metaParameters(field));
  if (resolvedType === null) return toProtoScalar(field.type, metaParameters(field));
  return { kind: 'scalar', type: 'int32', schema: STRING, enumeration: resolvedType };
}

function toProtoScalar(name: string, parameters: ReadonlyMap<string, string>): ProtoScalar {
  const type = name as keyof typeof SCALARS;
  const narrow = parameters.get('connect.type');
  const plain: DataSchema =
    SCALARS[type] === INT32 && (narrow === 'int8' || narrow === 'int16') ? { type: narrow } : SCALARS[type];
  const logical = plain === UINT64 ? undefined : parameters.get('connect.name');
  return {
    kind: 'scalar',
    type,
    schema: logical === undefined || plain.type === 'bytes' ? plain : { ...plain, name: logical, version: 1 },
  };
}

/** Reads `[(confluent.field_meta) = { params: [{ key: "scale", value: "2" }] }]`, in either option syntax. */
function metaParameters({ parsedOptions }: protobuf.Field): ReadonlyMap<string, string> {
  const entries = (parsedOptions ?? []).flatMap((option): unknown => {
    const meta: unknown = option['(confluent.field_meta)'] ?? option['(.confluent.field_meta)'];
    return isPlainObject(meta) ? meta.params : [];
  });
  return new Map(entries.filter(isPlainObject).map(({ key, value }) => [String(key), String(value)]));
}

/** Returns the schema of one value of a field. */
export function toDataSchema(
  value: ProtoValue,
  flattenUnions: boolean,
  nesting: RecordNesting,
  depth = 0,
): DataSchema {
  if (value.kind === 'scalar') return value.schema;
  if (value.known !== undefined) return value.known.schema;
  checkDepth(depth);
  if (!nesting.enter(value.type)) return { type: 'json' };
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
        name: `io.confluent.connect.protobuf.Union.${field.source.partOf!.name}`,
        optional: true,
        fields: unions.get(union)!,
        field: union,
      });
    }
    (union === undefined ? fields : unions.get(union)!).push(schema);
  }
  nesting.leave();
  return { type: 'struct', name: value.type.fullName.slice(1), fields };
}

function fieldSchema(field: ProtoField, schema: DataSchema): DataSchema {
  if (field.key !== undefined) return { type: 'map', keys: field.key.schema, values: schema };
  if (field.source.repeated) return { type: 'array', items: schema };
  return isNullable(field) ? { ...schema, optional: true } : schema;
}

/** Returns whether a reader can tell that a singular field is absent. */
export function isNullable({ source, value }: ProtoField): boolean {
  if (source.repeated || source.map || source.required) return false;
  return value.kind === 'message' || source.partOf !== null || source.hasPresence;
}
