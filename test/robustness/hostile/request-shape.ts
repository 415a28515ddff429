// Builds requests from their schema. One chosen array gets any number of elements, and every other array gets
// one.
import {
  contains,
  type FieldSchema,
  getStruct,
  interpretDefault,
  type MessageSchema,
  type StructSchema,
  type StructValue,
  type Value,
} from '@moldau/protocol/test-support';
import type { ApiCodecs } from '../fuzz/random-request.ts';

/** Dot-separated field names from the root, such as `topics.partitions`. */
export type FieldPath = string;

/** Returns the value for a field of an element, or undefined for the schema's default. */
export type ValueProvider = (path: FieldPath, field: FieldSchema, index: number) => Value;

export function listArrays(message: MessageSchema, version: number): FieldPath[] {
  return listFields(message, version)
    .filter(({ field }) => field.type.kind === 'array')
    .map(({ path }) => path);
}

/** Returns every field of the version, at any depth. */
export function listFields(
  message: MessageSchema,
  version: number,
): { readonly path: FieldPath; readonly field: FieldSchema }[] {
  const collect = (
    struct: StructSchema,
    prefix: string,
  ): { readonly path: FieldPath; readonly field: FieldSchema }[] =>
    struct.fields
      .filter((field) => contains(field.versions, version))
      .flatMap((field) => {
        const path = `${prefix}${field.name}`;
        const inner = getStruct(field.type);
        return [{ path, field }, ...(inner === null ? [] : collect(inner, `${path}.`))];
      });
  return collect(message.root, '');
}

/**
 * Builds a message with `count` elements in the array at `target`. Other arrays have one element, unless
 * `getValue` provides them.
 */
export function buildMessage(
  message: MessageSchema,
  version: number,
  target: FieldPath | undefined,
  count: number,
  getValue: ValueProvider,
): StructValue {
  const shapeStruct = (struct: StructSchema, prefix: string, index: number): StructValue => {
    const value: StructValue = {};
    for (const field of struct.fields) {
      value[field.name] = contains(field.versions, version)
        ? shapeField(field, `${prefix}${field.name}`, index)
        : interpretDefault(field);
    }
    return value;
  };
  const shapeField = (field: FieldSchema, path: FieldPath, index: number): Value => {
    const { type } = field;
    const provided = path === target ? undefined : getValue(path, field, index);
    if (provided !== undefined) return provided;
    if (type.kind === 'primitive') return interpretDefault(field);
    if (type.kind === 'struct') return shapeStruct(type.struct, `${path}.`, index);
    const { element } = type;
    const length = path === target ? count : 1;
    return Array.from({ length }, (_, at) => {
      // A single element inherits its parent's index, so that n topics with one partition each refer to n
      // different partitions.
      const number = length === 1 ? index : at;
      if (typeof element !== 'string') return shapeStruct(element, `${path}.`, number);
      const fitting = element === 'int16' ? number % 2 ** 15 : number;
      return (
        getValue(`${path}.`, field, number) ?? (element === 'string' ? `${field.name}-${number}` : fitting)
      );
    });
  };
  return shapeStruct(message.root, '', 0);
}

/** Returns Kafka's name of the API, such as `Fetch`. */
export function apiName({ request }: ApiCodecs): string {
  return request.message.name.replace(/Request$/, '');
}

/** Orders cases round-robin by API, so that even a short run covers every API. */
export function interleaveByApi<T extends { readonly api: ApiCodecs }>(cases: readonly T[]): T[] {
  const counts = new Map<ApiCodecs, number>();
  const ranked = cases.map((item) => {
    const rank = counts.get(item.api) ?? 0;
    counts.set(item.api, rank + 1);
    return { item, rank };
  });
  return ranked.toSorted((a, b) => a.rank - b.rank).map(({ item }) => item);
}
