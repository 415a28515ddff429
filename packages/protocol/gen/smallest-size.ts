/** The wire sizes of the fixed-size primitives. */

import {
  contains,
  type FieldSchema,
  type MessageSchema,
  type PrimitiveName,
  type StructSchema,
  getStruct,
  type VersionRange,
  listVersions,
} from './schema.ts';

const FIXED_SIZES: Partial<Record<PrimitiveName, number>> = {
  bool: 1,
  int8: 1,
  int16: 2,
  uint16: 2,
  int32: 4,
  uint32: 4,
  int64: 8,
  bits64: 8,
  float64: 8,
  uuid: 16,
};

/**
 * Returns the minimum wire size of an array element across the flexible, or the non-flexible, versions in
 * `known`.
 *
 * Decoders reject an array length that cannot fit into the remaining bytes at this size. So the result must
 * be positive and must never exceed the size of a valid element.
 */
export function minElementSize(
  message: MessageSchema,
  element: PrimitiveName | StructSchema,
  known: VersionRange,
  flexible: boolean,
): number {
  const sizes = listVersions(known)
    .filter((version) => version >= message.flexibleFrom === flexible)
    .map((version) =>
      typeof element === 'string' ? primitiveSize(element, flexible) : structSize(message, element, version),
    );
  const smallest = Math.min(...sizes);
  if (smallest === 0)
    throw new Error(`${message.name}: cannot bound an array whose elements may be 0 bytes long`);
  return smallest;
}

function primitiveSize(name: PrimitiveName, flexible: boolean): number {
  return FIXED_SIZES[name] ?? (flexible ? 1 : name === 'string' ? 2 : 4);
}

function structSize(message: MessageSchema, struct: StructSchema, version: number): number {
  const flexible = version >= message.flexibleFrom;
  let size = flexible ? 1 : 0;
  for (const field of struct.fields) {
    if (field.tag === null && contains(field.versions, version))
      size += fieldSize(message, field, version, flexible);
  }
  return size;
}

function fieldSize(message: MessageSchema, field: FieldSchema, version: number, flexible: boolean): number {
  if (field.type.kind === 'array') return flexible ? 1 : 4;
  if (field.type.kind === 'primitive') return primitiveSize(field.type.name, flexible && !field.rigid);
  return contains(field.nullable, version) ? 1 : structSize(message, getStruct(field.type)!, version);
}
