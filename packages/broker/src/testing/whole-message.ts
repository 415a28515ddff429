// Completes partial messages with their schema defaults, for any API, without naming its generated builders.
import assert from 'node:assert/strict';
import { loadGeneratedCodecs } from '../../../protocol/gen/generated-codecs.ts';
import { interpretDefault, type StructValue } from '../../../protocol/gen/interpreter.ts';
import { getStruct, type StructSchema } from '../../../protocol/gen/schema.ts';

const roots: ReadonlyMap<string, StructSchema> = new Map(
  (await loadGeneratedCodecs()).map(({ message }) => [message.name, message.root]),
);

/**
 * Builds the message called `name` (such as `FetchRequest`) from the given fields. Throws on an unknown
 * field.
 */
export function buildMessage(name: string, fields: Readonly<Record<string, unknown>>): StructValue {
  const root = roots.get(name);
  assert(root !== undefined, `unknown message ${name}`);
  return buildStruct(root, fields);
}

function buildStruct(struct: StructSchema, fields: Readonly<Record<string, unknown>>): StructValue {
  const unknown = Object.keys(fields).filter((key) => !struct.fields.some((field) => field.name === key));
  assert.deepEqual(unknown, [], `unknown fields in ${struct.name}`);
  const value: StructValue = {};
  for (const field of struct.fields) {
    const item = fields[field.name];
    if (item === undefined) {
      value[field.name] = interpretDefault(field);
      continue;
    }
    const nested = getStruct(field.type);
    if (nested === null || item === null) value[field.name] = item;
    else if (Array.isArray(item))
      value[field.name] = item.map((element) => buildStruct(nested, element as Record<string, unknown>));
    else value[field.name] = buildStruct(nested, item as Record<string, unknown>);
  }
  return value;
}

/** Returns every error code in a response, at any depth. */
export function errorCodesIn(value: unknown): number[] {
  if (Array.isArray(value)) return value.flatMap(errorCodesIn);
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    /^(errorCode|partitionErrorCode|topicConfigErrorCode)$/.test(key) ? [item as number] : errorCodesIn(item),
  );
}
