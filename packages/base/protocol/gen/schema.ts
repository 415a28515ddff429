// The parsed form of a schema file. The emitters, the interpreter and the random message generator read it.
//
//   ApiSchema | RecordSchema | StandaloneSchema    one file in schemas/
//     MessageSchema                                one independently encoded message
//       StructSchema                               the root struct and all nested structs
//         FieldSchema                              in wire order, each with its version range
//
// Version ranges are inclusive and already clamped to the versions of the message. `from > to` means no
// version.

export interface VersionRange {
  readonly from: number;
  readonly to: number;
}

export type PrimitiveName =
  | 'bool'
  | 'int8'
  | 'int16'
  | 'uint16'
  | 'int32'
  | 'uint32'
  | 'int64'
  | 'bits64'
  | 'float64'
  | 'uuid'
  | 'string'
  | 'bytes'
  | 'records';

export type FieldType =
  | { readonly kind: 'primitive'; readonly name: PrimitiveName }
  | { readonly kind: 'struct'; readonly struct: StructSchema }
  | { readonly kind: 'array'; readonly element: PrimitiveName | StructSchema };

/**
 * The default value of a field. `max` in a schema becomes Number.MAX_SAFE_INTEGER, which an int64 encodes as
 * 2^63-1.
 */
export type DefaultValue =
  | number
  | bigint
  | string
  | boolean
  | null
  | { readonly make: 'zero-uuid' | 'empty-bytes' | 'empty-array' | 'new-struct' };

export interface FieldSchema {
  readonly name: string;
  readonly type: FieldType;
  readonly versions: VersionRange;
  /** The versions in which the field may be null. */
  readonly nullable: VersionRange;
  /** The tag number of a tagged field, or null for a regular field. */
  readonly tag: number | null;
  readonly default: DefaultValue;
  /** Whether a version without this field drops a non-default value instead of failing. */
  readonly ignorable: boolean;
  /**
   * Whether the field keeps its non-compact length prefix in flexible versions. Only the client ID in the
   * request header does.
   */
  readonly rigid: boolean;
}

export interface StructSchema {
  /** The name in Kafka's schema. */
  readonly name: string;
  /** The name of the TypeScript interface, which is unique within its file. */
  typeName: string;
  /** The versions in which the struct can occur. */
  readonly versions: VersionRange;
  readonly fields: FieldSchema[];
}

export interface MessageSchema {
  readonly name: string;
  /** -1 if the message does not belong to an API. */
  readonly apiKey: number;
  readonly versions: VersionRange;
  /** The first version with compact lengths and tagged fields, or Infinity if there is none. */
  readonly flexibleFrom: number;
  readonly root: StructSchema;
  /** All structs of the message. The root is last. */
  readonly structs: StructSchema[];
}

export interface ApiSchema {
  readonly kind: 'api';
  readonly name: string;
  readonly note: string;
  readonly key: number;
  readonly versions: VersionRange;
  readonly flexibleFrom: number;
  readonly listeners: readonly string[];
  readonly latestUnstable: boolean;
  readonly messages: readonly MessageSchema[];
}

interface RecordSchema {
  readonly kind: 'record';
  readonly name: string;
  readonly note: string;
  /** The record type, which is stored at the start of the key. */
  readonly type: number;
  readonly messages: readonly MessageSchema[];
}

interface StandaloneSchema {
  readonly kind: 'data' | 'header';
  readonly name: string;
  readonly note: string;
  readonly messages: readonly MessageSchema[];
}

export type SchemaFile = ApiSchema | RecordSchema | StandaloneSchema;

export const NEVER: VersionRange = { from: 0, to: -1 };

export function isEmptyRange(range: VersionRange): boolean {
  return range.from > range.to;
}

export function contains(range: VersionRange, version: number): boolean {
  return version >= range.from && version <= range.to;
}

export function intersect(a: VersionRange, b: VersionRange): VersionRange {
  const range = { from: Math.max(a.from, b.from), to: Math.min(a.to, b.to) };
  return isEmptyRange(range) ? NEVER : range;
}

export function listVersions(range: VersionRange): number[] {
  const versions: number[] = [];
  for (let version = range.from; version <= range.to; version++) versions.push(version);
  return versions;
}

/** Returns the struct type of a field or of its array elements. Returns null for primitive types. */
export function getStruct(type: FieldType): StructSchema | null {
  if (type.kind === 'struct') return type.struct;
  return type.kind === 'array' && typeof type.element !== 'string' ? type.element : null;
}
